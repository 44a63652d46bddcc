/* A single store over HTTP. Usage: store PORT MODE
 *
 * With most modes, each key has a file: the store writes and syncs `new`, renames it, and then syncs
 *   folder        the folder, which is correct
 *   nothing
 *   other-file    an unchanged file
 *   other-folder  the parent of the folder
 *   other-data    a file to which it has appended
 *   own-data      the data of the renamed file
 * late     renames `new`, syncs an unchanged file, and only then the data and the folder
 * records  has a log of records of 32 bytes, so that none crosses a sector. It refuses a part of a record.
 */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

struct record { char key[16], value[16]; };
static const char *mode;
static int log_file;

static int is(const char *name) { return !strcmp(mode, name); }

static void need(int holds, const char *what) {
    if (!holds) fprintf(stderr, "fatal: %s\n", what), exit(1);
}

static void sync_path(const char *path) {
    int file = open(path, O_RDONLY);
    need(!fsync(file) && !close(file), "fsync");
}

static void append(const struct record *record) {
    need(write(log_file, record, sizeof *record) == sizeof *record && !fsync(log_file), "append");
}

static void put(const struct record *record) {
    if (is("records")) return append(record);
    int file = open("new", O_WRONLY | O_CREAT | O_TRUNC, 0600);
    need(write(file, record, sizeof *record) == sizeof *record, "write");
    need((is("late") || !fsync(file)) && !rename("new", record->key), "rename");
    if (is("other-file") || is("late")) sync_path("log");
    if (is("other-folder")) sync_path("..");
    if (is("other-data")) append(&(struct record){0});
    if (is("own-data") || is("late")) need(!fdatasync(file), "fdatasync");
    if (is("folder") || is("late")) sync_path(".");
    close(file);
}

static void get(struct record *wanted) {
    struct record found;
    int file = open(is("records") ? "log" : wanted->key, O_RDONLY);
    while (read(file, &found, sizeof found) > 0)
        if (!strcmp(found.key, wanted->key)) *wanted = found;
    close(file);
}

static void serve(int peer) {
    char request[1024], *body, *length;
    long have = 0, size;
    do {
        long got = read(peer, request + have, sizeof request - 1 - have);
        if (got <= 0) return;
        request[have += got] = 0;
        body = strstr(request, "\r\n\r\n"), length = strcasestr(request, "content-length:");
        size = length ? atol(length + 15) : 0;
    } while (!body || request + have < body + 4 + size);
    struct record record = {0};
    sscanf(request, "%*s /%15s", record.key);
    sscanf(body + 4, "%15s", record.value);
    request[0] == 'P' ? put(&record) : get(&record);
    size = sprintf(request, "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: %zu\r\n\r\n%s",
                   strlen(record.value), record.value);
    send(peer, request, size, MSG_NOSIGNAL);
}

int main(int count, char **words) {
    need(count == 3, "usage: store PORT MODE");
    mode = words[2];
    mkdir("keys", 0700);
    need(!chdir("keys"), "chdir");
    log_file = open("log", O_RDWR | O_CREAT | O_APPEND, 0600);
    need(lseek(log_file, 0, SEEK_END) % sizeof(struct record) == 0, "the log ends inside a record");
    sync_path("log"), sync_path("."), sync_path("..");
    struct sockaddr_in address = {AF_INET, htons(atoi(words[1])), {htonl(INADDR_LOOPBACK)}};
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int));
    need(!bind(listener, (void *)&address, sizeof address) && !listen(listener, 128), "listen");
    for (;;) {
        int peer = accept(listener, 0, 0);
        serve(peer), close(peer);
    }
}
