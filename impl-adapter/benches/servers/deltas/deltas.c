/* A key-value server that does so little work that its cases show the cost of Schism itself. It has a thread for each
 * HTTP connection. Each second, the keys that changed go into an incremental snapshot, and the journal is emptied. */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <dirent.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static struct item {
    char *key, *value;
    int is_dirty;
} items[4096];
static int item_count, journal, directory, last_delta;
static long journal_size;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

static void die(const char *what) {
    perror(what);
    exit(1);
}

static struct item *find(const char *key) {
    for (int i = 0; i < item_count; i++)
        if (!strcmp(items[i].key, key)) return &items[i];
    items[item_count] = (struct item){strdup(key), strdup(""), 0};
    return &items[item_count++];
}

static void set(const char *key, const char *value, int is_dirty) {
    struct item *item = find(key);
    free(item->value);
    item->value = strdup(value);
    item->is_dirty = is_dirty;
}

/* Applies the whole lines of a file, and returns their length. */
static long load(const char *name, int is_dirty) {
    FILE *file = fopen(name, "r");
    char *line = NULL, *space;
    size_t room;
    long length, total = 0;
    if (!file) die(name);
    while ((length = getline(&line, &room, file)) > 0 && line[length - 1] == '\n' && (space = strchr(line, ' '))) {
        line[length - 1] = *space = 0;
        total += length;
        set(line, space + 1, is_dirty);
    }
    free(line);
    fclose(file);
    return total;
}

/* Returns whether it has failed. */
static int put(const char *key, const char *value) {
    char *record;
    int length = asprintf(&record, "%s %s\n", key, value);
    int failed = write(journal, record, length) != length || fsync(journal);
    free(record);
    if (!failed) {
        journal_size += length;
        set(key, value, 1);
    } else if (ftruncate(journal, journal_size)) {
        die("truncate");
    }
    return failed;
}

static void write_delta(void) {
    int has_changed = 0;
    for (int i = 0; i < item_count; i++) has_changed |= items[i].is_dirty;
    FILE *file = has_changed ? fopen("next.tmp", "w") : NULL;
    if (!file) return;
    for (int i = 0; i < item_count; i++)
        if (items[i].is_dirty) fprintf(file, "%s %s\n", items[i].key, items[i].value);
    int failed = fflush(file) || ferror(file) || fsync(fileno(file));
    char name[32];
    sprintf(name, "delta-%08d", ++last_delta);
    if (fclose(file) || failed || rename("next.tmp", name) || fsync(directory)) {
        perror("snapshot");
        return;
    }
    for (int i = 0; i < item_count; i++) items[i].is_dirty = 0;
    journal_size = 0;
    if (ftruncate(journal, 0) || fsync(journal)) die("truncate");
}

static void *write_deltas(void *unused) {
    for (;;) {
        sleep(1);
        pthread_mutex_lock(&lock);
        write_delta();
        pthread_mutex_unlock(&lock);
    }
}

static void *serve_connection(void *connection) {
    FILE *input = fdopen((long)connection, "r");
    char line[512], method[8], key[128];
    while (fgets(line, sizeof line, input) && sscanf(line, "%7s /kv/%127s", method, key) == 2) {
        size_t size = 0;
        while (fgets(line, sizeof line, input) && *line != '\r')
            if (!strncasecmp(line, "content-length:", 15)) size = atol(line + 15);
        char *body = calloc(size + 1, 1);
        if (*line != '\r' || fread(body, 1, size, input) != size) {
            free(body);
            break;
        }
        pthread_mutex_lock(&lock);
        int status = *method == 'P' && put(key, body) ? 500 : 200;
        char *value = strdup(*method == 'G' ? find(key)->value : "");
        pthread_mutex_unlock(&lock);
        dprintf((long)connection, "HTTP/1.1 %d -\r\nContent-Length: %zu\r\n\r\n%s", status, strlen(value), value);
        free(body);
        free(value);
    }
    fclose(input);
    return NULL;
}

static int is_delta(const struct dirent *entry) { return !strncmp(entry->d_name, "delta-", 6); }

static void recover(void) {
    struct dirent **names;
    directory = open(".", O_RDONLY);
    int count = scandir(".", &names, is_delta, alphasort);
    for (int i = 0; i < count; i++) {
        load(names[i]->d_name, 0);
        last_delta = atoi(names[i]->d_name + 6);
    }
    journal = open("journal", O_CREAT | O_WRONLY | O_APPEND, 0644);
    if (journal < 0) die("journal");
    journal_size = load("journal", 1);
    if (ftruncate(journal, journal_size) || fsync(journal) || fsync(directory)) die("recover");
}

/* The arguments are the host and the port. */
int main(int count, char **arguments) {
    pthread_t thread;
    recover();
    pthread_create(&thread, NULL, write_deltas, NULL);
    struct sockaddr_in address = {AF_INET, htons(atoi(arguments[2])), {inet_addr(arguments[1])}};
    int listener = socket(AF_INET, SOCK_STREAM, 0), on = 1;
    signal(SIGPIPE, SIG_IGN);
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    if (bind(listener, (void *)&address, sizeof address) || listen(listener, 64)) die("listen");
    for (;;) {
        long connection = accept(listener, NULL, NULL);
        if (connection >= 0 && !pthread_create(&thread, NULL, serve_connection, (void *)connection)) pthread_detach(thread);
    }
}
