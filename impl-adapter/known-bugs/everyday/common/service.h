// A single-threaded HTTP server and file helpers for the systems in C.
// The server handles one request per connection.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

enum { MAX_BODY = 4 << 20 };

struct request {
    int socket;
    char method[8];
    char path[128];
    char *body; // Ends with a zero byte, which `length` does not count.
    size_t length;
};

static inline bool bug_enabled(void) {
    const char *value = getenv("BUG");
    return value && strcmp(value, "1") == 0;
}

// Exits with the message for `errno` unless `ok` is true.
static inline void require(bool ok, const char *operation) {
    if (!ok) {
        perror(operation);
        exit(1);
    }
}

static inline bool write_all(int fd, const void *data, size_t length) {
    for (size_t done = 0; done < length;) {
        ssize_t count = write(fd, (const char *)data + done, length - done);
        if (count < 0 && errno != EINTR) return false;
        if (count > 0) done += count;
    }
    return true;
}

// Makes the entries of the working directory durable, or exits.
static inline void sync_directory(void) {
    int fd = open(".", O_RDONLY | O_DIRECTORY);
    require(fd >= 0 && fsync(fd) == 0, "sync the directory");
    close(fd);
}

// Replaces a file atomically and durably. If it returns false, the file is unchanged.
static inline bool replace_file(const char *name, const void *data, size_t length) {
    int fd = open(".new", O_WRONLY | O_CREAT | O_TRUNC, 0644);
    if (fd < 0) return false;
    bool written = write_all(fd, data, length) && fsync(fd) == 0;
    close(fd);
    if (!written || rename(".new", name) != 0) return false;
    sync_directory();
    return true;
}

// Ignores write errors: the client may have given up.
static inline void respond(const struct request *request, int status, const void *body, size_t length) {
    char head[128];
    int size = snprintf(head, sizeof head, "HTTP/1.1 %d -\r\nContent-Length: %zu\r\nConnection: close\r\n\r\n",
                        status, length);
    if (write_all(request->socket, head, size)) write_all(request->socket, body, length);
}

static inline void respond_text(const struct request *request, int status, const char *text) {
    respond(request, status, text, strlen(text));
}

// Returns false if the request is malformed or incomplete.
static inline bool read_request(FILE *stream, struct request *request) {
    char line[1024];
    if (!fgets(line, sizeof line, stream)) return false;
    if (sscanf(line, "%7s %127s", request->method, request->path) != 2) return false;
    do {
        if (!fgets(line, sizeof line, stream)) return false;
        if (strncasecmp(line, "content-length:", 15) == 0) request->length = strtoul(line + 15, NULL, 10);
    } while (strcmp(line, "\r\n") != 0);
    if (request->length > MAX_BODY) return false;
    request->body = calloc(request->length + 1, 1);
    return request->body && fread(request->body, 1, request->length, stream) == request->length;
}

static inline _Noreturn void serve(const char *host, const char *port, void (*handle)(const struct request *)) {
    signal(SIGPIPE, SIG_IGN);
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(atoi(port))};
    require(inet_pton(AF_INET, host, &address.sin_addr) == 1, "parse the host");
    int listener = socket(AF_INET, SOCK_STREAM, 0), on = 1;
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    require(bind(listener, (struct sockaddr *)&address, sizeof address) == 0, "bind");
    require(listen(listener, 128) == 0, "listen");
    for (;;) {
        struct request request = {.socket = accept(listener, NULL, NULL)};
        if (request.socket < 0) continue;
        struct timeval timeout = {.tv_sec = 1};
        setsockopt(request.socket, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout);
        setsockopt(request.socket, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout);
        FILE *stream = fdopen(request.socket, "r");
        require(stream, "fdopen");
        if (read_request(stream, &request)) handle(&request);
        free(request.body);
        fclose(stream);
    }
}
