// A node without clients that notices each pause, and then reacts as its argument says.
#define _GNU_SOURCE
#include <fcntl.h>
#include <netinet/in.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

static const char *mode;
static pthread_mutex_t locks[2] = {PTHREAD_MUTEX_INITIALIZER, PTHREAD_MUTEX_INITIALIZER};
static int sockets[1000], count, inbox;
static void *volatile memory;

static int is(const char *name) { return strcmp(mode, name) == 0; }
static void spawn(void *(*work)(void *), long argument) {
    pthread_t thread;
    pthread_create(&thread, NULL, work, (void *)argument);
    pthread_detach(thread);
}

static void *sleep_for_ever(void *unused) { for (;;) pause(); }
static void *poll_for_ever(void *unused) { for (;;) poll(NULL, 0, 0); }
static void *spin_for_ever(void *unused) { for (;;) {} }
static void *watch_clock(void *unused) { for (;;) time(NULL); }
static void *delay_precisely(void *unused) {
    for (time_t end = time(NULL) + 5; time(NULL) < end;) {}
    return NULL;
}
static void *keep_lock(void *stays) {
    pthread_mutex_lock(&locks[0]);
    return stays ? sleep_for_ever(NULL) : NULL;
}
static void *lock_both(void *first) {
    pthread_mutex_lock(&locks[first != NULL]);
    usleep(1000);
    pthread_mutex_lock(&locks[first == NULL]);
    pthread_mutex_unlock(&locks[0]);
    pthread_mutex_unlock(&locks[1]);
    return NULL;
}

static void open_socket(void) { sockets[count++ % 1000] = socket(AF_INET, SOCK_STREAM, 0); }

static void react(void) {
    if (is("sockets") || is("expires") || (is("pool") && count < 10)) open_socket();
    if (is("loaded") && recv(inbox, (char[1]){0}, 1, MSG_PEEK | MSG_DONTWAIT) > 0) open_socket();
    if (is("threads")) spawn(sleep_for_ever, 0);
    if (is("memory")) memory = malloc(1 << 20);
    if (is("files")) close(mkstemp((char[]){"transfer-XXXXXX"}));
    if (is("logs")) close(mkstemp((char[]){"log.XXXXXX"}));
    if (is("polls")) spawn(poll_for_ever, 0);
    if (is("spins")) spawn(spin_for_ever, 0);
    if (is("delays")) spawn(delay_precisely, 0);
    if (is("watches")) spawn(watch_clock, 0);
    if (is("abandons") || is("holds")) spawn(keep_lock, is("holds")), usleep(1000), spawn(lock_both, 0);
    if (is("deadlocks")) spawn(lock_both, 0), spawn(lock_both, 1);
}

int main(int words, char **word) {
    mode = word[1];
    if (is("holds")) signal(SIGTERM, SIG_IGN);
    if (is("loaded")) {
        struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(7000)};
        inbox = socket(AF_INET, SOCK_DGRAM, 0);
        if (bind(inbox, (struct sockaddr *)&address, sizeof address) != 0) return 1;
    }
    close(creat("up", 0600));
    for (time_t paused = time(NULL);;) {
        time_t before = time(NULL);
        usleep(900000);
        if (time(NULL) - before > 1) paused = time(NULL), react();
        if (is("grows")) memory = malloc(1 << 20);
        while (is("expires") && count > 0 && time(NULL) - paused > 200) close(sockets[--count]);
    }
}
