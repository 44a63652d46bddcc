// A store of registers over HTTP. `crashing_store PORT MODE`: a write of 7 triggers the behaviour that MODE names.
#include <arpa/inet.h>
#include <assert.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <setjmp.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

static const char *mode;
static int *volatile missing;
static void (*volatile callback)(void);
static volatile int counter = INT_MAX;
static sigjmp_buf recovery;

static int is(const char *name) { return !strcmp(mode, name); }

static void update_index(void) { *missing = 1; }
static void update_cache(void) { missing[1] = 2; }
static void check_order(void) { assert(counter == 0); }
static int descend(int depth) { return counter ? descend(depth + 1) + 1 : depth; }
static void *count(void *unused) { counter--; return unused; }
static void forget(void) { for (int round = 0; round < 9; round++) missing = malloc(8); }

static void on_crash(int number) {
    if (is("recovers")) siglongjmp(recovery, 1);
    dprintf(2, "the server has crashed\n");
    if (is("handler-exits")) _exit(1);
    if (is("handler-aborts")) abort();
    signal(number, SIG_DFL);
    raise(number);
}

static void on_stop(int number) {
    if (is("stop")) check_order();
    if (!is("deaf")) exit(0);
}

static void trigger(void) {
    if (!strncmp(mode, "handler", 7)) signal(SIGSEGV, on_crash), update_index();
    if (is("index")) update_index();
    if (is("cache")) update_cache();
    if (is("assert")) signal(SIGABRT, on_crash), check_order();
    if (is("callback")) callback();
    if (is("recursion")) descend(0);
    if (is("child") && !fork()) update_index();
    if (is("recovers") && !fork()) {
        signal(SIGSEGV, on_crash);
        if (!sigsetjmp(recovery, 1)) update_index();
        _exit(1);
    }
    wait(NULL);
    if (is("line")) dprintf(2, "BUG: entry 7 has no term\n");
    if (is("overflow")) counter++;
    if (is("freed")) missing = malloc(8), free(missing), update_index();
    if (is("leak")) forget();
    if (is("race")) {
        pthread_t thread;
        pthread_create(&thread, NULL, count, NULL);
        counter--;
        pthread_join(thread, NULL);
    }
}

static void serve(FILE *client, int file) {
    char line[300], value[32] = "";
    size_t length = 0;
    long key;
    if (!fgets(line, sizeof line, client) || sscanf(line, "%*s /k%ld", &key) != 1) return;
    while (fgets(line, sizeof line, client) && line[0] != '\r')
        if (!strncasecmp(line, "content-length:", 15)) length = atol(line + 15);
    if (length >= sizeof value || fread(value, 1, length, client) != length) return;
    off_t place = key % 997 * sizeof value;
    ssize_t done = length ? pwrite(file, value, sizeof value, place) : pread(file, value, sizeof value, place);
    if (length && atol(value) == 7) trigger();
    if (done < 0) return;
    dprintf(fileno(client), "HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: %zu\r\n\r\n%s", strlen(value), value);
}

int main(int count, char **words) {
    mode = words[2];
    dprintf(2, "INFO critical sections are checked by AddressSanitizer: maybe\n");
    signal(SIGPIPE, SIG_IGN);
    signal(SIGTERM, on_stop);
    int file = open("data", O_RDWR | O_CREAT, 0644), server = socket(AF_INET, SOCK_STREAM, 0), on = 1;
    struct sockaddr_in address = {AF_INET, htons(atoi(words[1])), {htonl(INADDR_LOOPBACK)}};
    setsockopt(server, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    if (bind(server, (void *)&address, sizeof address) || listen(server, 64)) return 1;
    for (;;) {
        FILE *client = fdopen(accept(server, NULL, NULL), "r");
        serve(client, file);
        fclose(client);
    }
}
