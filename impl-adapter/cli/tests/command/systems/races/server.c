// Serves the library of table.c, with a thread for each connection.
#include <arpa/inet.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

long table_get(long key);
void table_put(long key, long value);

static void *serve(void *link) {
    FILE *in = fdopen((long)link, "r");
    char line[300], method[10], body[32];
    for (long key; fgets(line, sizeof line, in) && sscanf(line, "%9s /kv/k%ld", method, &key) == 2;) {
        size_t length = 0;
        while (fgets(line, sizeof line, in) && line[0] != '\r')
            if (!strncasecmp(line, "content-length:", 15)) length = atol(line + 15);
        if (length >= sizeof body || fread(body, 1, length, in) != length) break;
        body[length] = 0;
        if (method[0] == 'P') table_put(key, atol(body) + 1);
        long value = table_get(key);
        dprintf(fileno(in), "HTTP/1.1 %d X\r\ncontent-length: %d\r\n\r\n%s", value || method[0] == 'P' ? 200 : 404,
                sprintf(body, "%ld", value - 1), body);
    }
    fclose(in);
    return 0;
}

int main(int count, char **words) {
    signal(SIGPIPE, SIG_IGN);
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    struct sockaddr_in at = {AF_INET, htons(atoi(words[1])), {htonl(INADDR_LOOPBACK)}};
    if (bind(listener, (void *)&at, sizeof at) || listen(listener, 128)) return 1;
    for (pthread_t thread;; pthread_detach(thread)) pthread_create(&thread, 0, serve, (void *)(long)accept(listener, 0, 0));
}
