// A node whose argument says how it and its workers end. Workers start after one second.
#include <fcntl.h>
#include <netinet/in.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#define PANIC "panic: close of closed channel\n\ngoroutine 1 [running]:\nmain.flush()\n\t/a.go:9 +0x1d\n"
#define REPORT "a.c:8:30: runtime error: division by zero\n"

static const char *mode;

static int is(const char *name) { return !strcmp(mode, name); }

static void fail(const char *text, int status) {
    write(2, text, strlen(text));
    _exit(status);
}

static void on_stop(int signal) {
    if (is("stop-panics")) fail(PANIC, 2);
    if (is("stop-fails")) fail("cannot flush the index\n", 1);
    if (is("stop-143")) fail(PANIC, 143);
    if (is("stop-130")) fail("interrupted\n", 130);
    fail("terminating on request\n", 1);
}

static void work(void) {
    if (is("worker-panics-in-file")) dup2(open("log", O_WRONLY | O_CREAT, 0600), 2);
    if (is("worker-fails")) fail("the queue is corrupt\n", 3);
    if (is("worker-is-silent")) _exit(255);
    if (is("worker-is-asked")) signal(SIGTERM, on_stop);
    if (is("worker-is-asked") || is("worker-is-killed")) pause();
    if (is("helper-fails")) execlp("ls", "ls", "/missing", NULL);
    if (is("report-in-file") || is("report-in-data")) {
        char name[32];
        sprintf(name, "reports.%d", is("report-in-file") ? getpid() : 0);
        write(open(name, O_WRONLY | O_CREAT, 0600), REPORT, strlen(REPORT));
        _exit(0);
    }
    fail(PANIC, 2);
}

int main(int count, char **arguments) {
    mode = arguments[1];
    if (is("probe")) fail(PANIC, 2);
    if (!strncmp(mode, "stop-", 5)) {
        if (!is("stop-default")) signal(SIGTERM, on_stop);
        pause();
    }
    if (is("second-start-fails")) {
        if (access("started", F_OK) == 0 && open("failed", O_CREAT | O_EXCL, 0600) >= 0) fail("bad index\n", 1);
        creat("started", 0600);
        struct sockaddr_in address = {AF_INET, htons(7)};
        int server = socket(AF_INET, SOCK_STREAM, 0);
        bind(server, (struct sockaddr *)&address, sizeof address);
        listen(server, 1);
        for (;;) write(accept(server, NULL, NULL), "\1\2\n", 3);
    }
    if (!strncmp(mode, "main-", 5)) {
        if (access("ended", F_OK) == 0) pause();
        sleep(is("main-fails-late") ? 20 : 1);
        creat("ended", 0600);
        sync();
        fail(is("main-panics") ? PANIC : "two versions have one number\n", 2);
    }
    sleep(1);
    int worker = fork();
    if (!worker) work();
    usleep(100000);
    kill(worker, is("worker-is-killed") ? SIGKILL : SIGTERM);
    wait(NULL);
    pause();
}
