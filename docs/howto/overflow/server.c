// server PORT: a key-value store over HTTP, with one thread for each connection. It has a buffer overflow.
#include <arpa/inet.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { KEYS = 1024, RECENT = 4 };

static long values[KEYS];
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct {
    int next;
    long recent[RECENT];
    long *values;
} store = {.values = values};

static void remember(long value) {
    if (store.next > RECENT) store.next = 0;
    store.recent[store.next++] = value;
}

static long apply(unsigned key, const char *body) {
    pthread_mutex_lock(&lock);
    long value = store.values[key % KEYS];
    if (*body) {
        value = store.values[key % KEYS] = atol(body);
        remember(value);
    }
    pthread_mutex_unlock(&lock);
    return value;
}

static void *serve(void *connection) {
    char line[512], body[32] = "";
    unsigned key = 0, length = 0;
    while (fgets(line, sizeof line, connection) && line[0] != '\r') {
        sscanf(line, "%*s /k%u", &key);
        if (strncasecmp(line, "content-length:", 15) == 0) length = atoi(line + 15);
    }
    if (length < sizeof body && fread(body, 1, length, connection) == length) {
        // A key without a value has an empty response.
        int size = sprintf(line, "HTTP/1.0 200 OK\r\n\r\n%.0ld", apply(key, body));
        send(fileno(connection), line, size, MSG_NOSIGNAL);
    }
    fclose(connection);
    return NULL;
}

int main(int count, char **arguments) {
    if (count != 2) return 2;
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    struct sockaddr_in address = {AF_INET, htons(atoi(arguments[1])), {htonl(INADDR_LOOPBACK)}};
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int));
    if (bind(listener, (struct sockaddr *)&address, sizeof address) || listen(listener, 16)) return 1;
    for (;;) {
        pthread_t thread;
        FILE *connection = fdopen(accept(listener, NULL, NULL), "r");
        if (connection && pthread_create(&thread, NULL, serve, connection) == 0) pthread_detach(thread);
    }
}
