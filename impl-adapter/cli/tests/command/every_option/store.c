// A store over HTTP with a file for each key. Usage: store PORT DEFECT, or `store maelstrom`
//
// forgets    deletes its keys when it starts
// unsynced   does not sync the names of its files
// stale      keeps only the first value of a key
// cuts       stores only 900 bytes of a value
// drops      stores nothing under the keys of `writers`
// slow       takes a second for a put of the search
// expires    deletes its keys if it was frozen for 20 s
// pretends   returns 1 for each key of the set-up, as if it followed a leader
// jams       answers nobody in its second life
// compacts   has its keys only in memory for a while, if it gets `GET /compact`
// dies       ends at the start of its second life, and of each later one
//
// The Maelstrom node keeps only the last broadcast, runs no transaction, and refuses every other echo.
// The store listens at $HOST, or on loopback. It ends after `GET /leave`.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <fcntl.h>
#include <glob.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

static char request[1 << 21], value[1 << 21];
static const char *defect;

static int has(const char *name) { return strcmp(defect, name) == 0; }

static void forget(void) {
    glob_t found;
    if (glob("k*", 0, NULL, &found) != 0) return;
    for (size_t index = 0; index < found.gl_pathc; index++) unlink(found.gl_pathv[index]);
    globfree(&found);
}

static void put(const char *key, const char *body, long size) {
    // The keys of the set-up begin at a million, and those of `writers` at a billion.
    long number = atol(key + 1);
    if (has("slow") && number > 0 && number < 1000000) sleep(1);
    if ((has("drops") && number >= 1000000000) || (has("stale") && number < 1000000 && access(key, F_OK) == 0)) return;
    if (has("cuts") && size > 900) size = 900;
    int file = open("new", O_WRONLY | O_CREAT | O_TRUNC, 0600), folder = open(".", O_RDONLY);
    if (write(file, body, size) != size || fsync(file) || rename("new", key)) abort();
    if (!has("unsynced")) fsync(folder);
    close(file), close(folder);
}

static long get(const char *key) {
    if (strcmp(key, "metrics") == 0) return sprintf(value, "backlog 7\n");
    if (has("pretends") && atol(key + 1) > 1000000) return sprintf(value, "1");
    int file = open(key, O_RDONLY);
    long size = file < 0 ? 0 : read(file, value, sizeof value);
    close(file);
    return size;
}

// Writes each key anew, which takes a while.
static void compact(void) {
    glob_t found;
    if (glob("k*", 0, NULL, &found) != 0) return;
    for (size_t index = 0; index < found.gl_pathc; index++) {
        long size = get(found.gl_pathv[index]);
        if (has("compacts")) unlink(found.gl_pathv[index]);
        usleep(100000 / found.gl_pathc);
        put(found.gl_pathv[index], value, size);
    }
    globfree(&found);
}

static void serve(int peer) {
    char key[32], *body, *length;
    long have = 0, size;
    do {
        long got = read(peer, request + have, sizeof request - 1 - have);
        if (got <= 0) return;
        request[have += got] = 0;
        body = strstr(request, "\r\n\r\n"), length = strcasestr(request, "content-length:");
        size = length ? atol(length + 15) : 0;
    } while (!body || request + have < body + 4 + size);
    sscanf(request, "%*s /%31s", key);
    if (request[0] == 'P') put(key, body + 4, size);
    if (strcmp(key, "compact") == 0) compact();
    size = request[0] == 'P' ? 0 : get(key);
    const char *format = "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: %ld\r\n\r\n%.*s";
    send(peer, request, sprintf(request, format, size, (int)size, value), MSG_NOSIGNAL);
    if (strcmp(key, "leave") == 0) exit(0);
}

// Copies the value of a field in `request`, up to a byte that `format` excludes.
static void field(const char *name, const char *format, char *to) {
    const char *start = strstr(request, name);
    if (start) sscanf(start + strlen(name), format, to);
}

static int be_maelstrom_node(void) {
    char last[32] = "";
    for (int echoes = 0; fgets(request, sizeof request, stdin); fflush(stdout)) {
        char from[32], to[32], type[32], id[32], echo[256] = "null", steps[1024] = "[";
        field("\"src\":", "%31[^,}]", from), field("\"dest\":", "%31[^,}]", to), field("\"msg_id\":", "%31[^,}]", id);
        field("\"type\":\"", "%31[^\"]", type), field("\"echo\":", "%255[^,}]", echo), field("\"message\":", "%31[^,}]", last);
        const char *txn = strstr(request, "\"txn\":[[");
        if (txn) sprintf(steps, "%.*s", (int)(strstr(txn, "]]") - txn) - 5, txn + 6);
        int refuses = strcmp(type, "echo") == 0 && echoes++ % 2;
        printf("{\"src\":%s,\"dest\":%s,\"body\":{\"in_reply_to\":%s,", to, from, id);
        if (refuses) printf("\"type\":\"error\",\"code\":11}}\n");
        else printf("\"type\":\"%s_ok\",\"messages\":[%s],\"echo\":%s,\"txn\":%s]}}\n", type, last, echo, steps);
    }
    return 0;
}

int main(int count, char **words) {
    if (count != 3) return be_maelstrom_node();
    defect = words[2];
    int has_lived = access("lived", F_OK) == 0;
    close(open("lived", O_WRONLY | O_CREAT, 0600));
    if (has("forgets")) forget();
    if (has("dies") && has_lived) return 1;
    sync();
    struct sockaddr_in address = {AF_INET, htons(atoi(words[1])), {htonl(INADDR_LOOPBACK)}};
    if (getenv("HOST")) inet_aton(getenv("HOST"), &address.sin_addr);
    int listener = socket(AF_INET, SOCK_STREAM, 0), on = 1;
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    if (bind(listener, (void *)&address, sizeof address) || listen(listener, 128)) return 1;
    for (;;) {
        time_t before = time(NULL);
        int is_asked = poll(&(struct pollfd){listener, POLLIN}, 1, has("expires") ? 1000 : -1) > 0;
        if (has("expires") && time(NULL) - before > 20) forget();
        int peer = is_asked ? accept(listener, NULL, NULL) : -1;
        if (peer >= 0 && !(has("jams") && has_lived)) serve(peer);
        close(peer);
    }
}
