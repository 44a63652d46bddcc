// An HTTP store with a file of values and an index. Usage: watched_store PORT BUG SLOTS
//
// unsynced  syncs the index before the values
// large     cannot recover a value above 4 kB
// race      lets readers see a key without its value, between two locks
// stale     shows only the first value of a key
// checked   has no bug, but compares its code with its file when it starts
// rechecked does that only when it starts again
// distant   syncs a header together with the page that it points to, far away in the same file
// deaths    cannot start again, with one message for an even number of records, and another for an odd one
// It forgets all but the first SLOTS records when it starts, unless that number is 0.
#include <arpa/inet.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

struct record { long key, offset, size; };

static const char *bug;
static int values, index_file;
static struct record latest[64];
static pthread_mutex_t table = PTHREAD_MUTEX_INITIALIZER, disk = PTHREAD_MUTEX_INITIALIZER;

static int has(const char *name) { return strcmp(bug, name) == 0; }

static void publish(struct record record) {
    pthread_mutex_lock(&table);
    latest[record.key] = record;
    pthread_mutex_unlock(&table);
}

static long far_page(long number) { return (100 + 7 * number) * 4096; }

static void write_distant_pages(long number) {
    int file = open("pages", O_WRONLY);
    if (pwrite(file, "x", 1, far_page(number % 100)) != 1 || pwrite(file, &number, sizeof number, 0) < 0) abort();
    fsync(file);
    close(file);
}

static void check_distant_pages(void) {
    int file = open("pages", O_RDWR | O_CREAT, 0600);
    long number = 0;
    char mark = 0;
    if (ftruncate(file, far_page(100)) != 0 || pread(file, &number, sizeof number, 0) < 0) abort();
    if (number > 0 && (pread(file, &mark, 1, far_page(number % 100)) != 1 || mark != 'x')) abort();
}

static void put(long key, const char *body, long size) {
    pthread_mutex_lock(&disk);
    struct record record = {key, lseek(values, 0, SEEK_END), size};
    if (write(values, body, size) != size) abort();
    if (!has("unsynced")) fsync(values);
    if (write(index_file, &record, sizeof record) != sizeof record) abort();
    fsync(index_file);
    fsync(values);
    if (has("distant")) write_distant_pages(lseek(index_file, 0, SEEK_END) / sizeof record);
    if (has("race")) publish((struct record){key, 0, 0});
    if (!has("stale") || latest[key].size == 0) publish(record);
    pthread_mutex_unlock(&disk);
}

static void recover(long slots) {
    struct record record;
    long count = 0;
    for (; read(index_file, &record, sizeof record) == sizeof record; count++) {
        if (record.offset + record.size > lseek(values, 0, SEEK_END)) abort();
        if (has("large") && record.size > 4096) abort();
        if (slots == 0 || count < slots) publish(record);
    }
    if (has("distant")) check_distant_pages();
    if (has("deaths") && count > 0) {
        fprintf(stderr, count % 2 ? "fatal: record %ld has no partner\n" : "fatal: %ld records are too even\n", count);
        exit(1);
    }
    if (ftruncate(index_file, count * sizeof record) != 0) abort();
    sync();
}

static void *serve(void *argument) {
    int socket = (long)argument;
    FILE *input = fdopen(socket, "r");
    char method[8], line[256];
    long key, size;
    while (fgets(line, sizeof line, input) && sscanf(line, "%7s /k%ld", method, &key) == 2) {
        // The set-up uses a key above all others.
        key = key < 63 ? key : 63;
        for (size = 0; fgets(line, sizeof line, input) && line[0] != '\r';) sscanf(line, "content-length: %ld", &size);
        char *body = malloc(1 << 20);
        struct record found = {0};
        if (method[0] == 'P') {
            if (fread(body, 1, size, input) != (size_t)size) break;
            put(key, body, size);
        } else {
            pthread_mutex_lock(&table);
            found = latest[key];
            pthread_mutex_unlock(&table);
            if (pread(values, body, found.size, found.offset) != found.size) abort();
        }
        dprintf(socket, "HTTP/1.1 200 OK\r\ncontent-length: %ld\r\n\r\n%.*s", found.size, (int)found.size, body);
        free(body);
    }
    fclose(input);
    return NULL;
}

extern char __executable_start[], _start[], etext[];

static void check_code(const char *program) {
    if (!has("checked") && !(has("rechecked") && access("values", F_OK) == 0)) return;
    static char code[1 << 16];
    long size = pread(open(program, O_RDONLY), code, etext - _start, _start - __executable_start);
    if (size <= 0 || memcmp(code, _start, size) != 0) abort();
}

// No client asks for these.
void export_begin(void) { puts("begin"); }
void export_end(void) { puts("end"); }

int main(int count, char **arguments) {
    signal(SIGPIPE, SIG_IGN);
    bug = arguments[2];
    check_code(arguments[0]);
    values = open("values", O_RDWR | O_CREAT, 0600);
    index_file = open("index", O_RDWR | O_CREAT | O_APPEND, 0600);
    recover(atol(arguments[3]));
    struct sockaddr_in address = {AF_INET, htons(atoi(arguments[1])), {htonl(INADDR_LOOPBACK)}};
    int listener = socket(AF_INET, SOCK_STREAM, 0), on = 1;
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    if (count != 4 || bind(listener, (void *)&address, sizeof address) || listen(listener, 128)) return 1;
    for (pthread_t thread;; pthread_detach(thread)) {
        pthread_create(&thread, NULL, serve, (void *)(long)accept(listener, NULL, NULL));
    }
}
