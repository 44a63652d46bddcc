// A thread in a child process ticks once a second, and sends a datagram to n2. After its fifth tick, it follows a
// pointer that `read` has overwritten in the third. A handler turns the crash into an exit.
#include <arpa/inet.h>
#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <sys/wait.h>
#include <unistd.h>

int twice(int number);
__thread int own;
int ticks, constant, *pointer = &ticks;

void overwrite(void) {
    int ends[2];
    if (pipe(ends) || write(ends[1], "\0\0\0\0\0\0\0", 8) != 8 || read(ends[0], &pointer, 8) != 8) _exit(2);
}

void tick(double half) {
    ticks++;
    own = twice(ticks);
    constant = 7;
    dprintf(2, "tick %d\n", ticks);
    struct sockaddr_in peer = {AF_INET, htons(4000), {inet_addr("198.18.0.2")}};
    sendto(socket(AF_INET, SOCK_DGRAM, 0), "tick", 4, 0, (void *)&peer, sizeof peer);
    if (ticks == 3) overwrite();
    errno = 42;
}

void *work(void *unused) {
    while (ticks < 5) sleep(1), tick(ticks / 2.0);
    *pointer = 1;
    return unused;
}

void leave(int signal) { _exit(signal); }

int main(void) {
    if (fork()) return wait(NULL), 1;
    dprintf(2, "starting\n");
    signal(SIGSEGV, leave);
    pthread_t thread;
    pthread_create(&thread, NULL, work, NULL);
    return pthread_join(thread, NULL);
}
