// Holds each kind of state that a snapshot must keep. Each byte of the input changes all of it, and prints it.
#define _GNU_SOURCE
#include <fcntl.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/random.h>
#include <sys/shm.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

static int files[7], requests[2], replies[2];
static long *pages[6];
static sem_t asked, answered;

static long *map(int flags, int file) {
    return mmap(NULL, 4096, PROT_READ | PROT_WRITE, flags, file, 0);
}

static void *thread(void *unused) {
    for (;;) sem_wait(&asked), ++*pages[0], sem_post(&answered);
}

static int start_child(void) {
    int child = fork();
    for (char byte; child == 0 && read(requests[0], &byte, 1) == 1; write(replies[1], "", 1))
        for (int index = 0; index < 6; index++) dprintf(1, "child %ld\n", *pages[index] += byte);
    return child;
}

static void show(struct stat *status) {
    dprintf(1, "%lu %o %lu %ld %ld\n", status->st_ino, status->st_mode, status->st_nlink,
            status->st_size, status->st_mtim.tv_nsec);
}

int main(int count, char **arguments) {
    mkdir("folder", 0700), mkdir("closed", 0700), mkfifo("closed/fifo", 0600), chmod("closed", 0500);
    char *names[] = {"folder/log", "constant", "removed", "/schism/tmp/file", "mapped"};
    for (int index = 0; index < 5; index++)
        files[index] = open(names[index], O_RDWR | O_CREAT | (index ? 0 : O_APPEND), index == 1 ? 0400 : 0644);
    files[5] = memfd_create("memory", 0);
    files[6] = open(".", O_RDWR | O_TMPFILE, 0600);
    link("folder/log", "link"), symlink("folder/log", "symlink"), unlink("removed");
    int folder = open("folder", O_RDONLY), outside = open(arguments[0], O_RDONLY);
    for (int index = 4; index < 6; index++) ftruncate(files[index], 1 << 30), lseek(files[index], 99, SEEK_SET);
    pages[0] = map(MAP_PRIVATE | MAP_ANONYMOUS, -1);
    pages[1] = map(MAP_PRIVATE | MAP_ANONYMOUS, -1);
    madvise(pages[1], 4096, MADV_WIPEONFORK);
    pages[2] = map(MAP_SHARED | MAP_ANONYMOUS, -1);
    pages[3] = shmat(shmget(IPC_PRIVATE, 4096, 0600), NULL, 0);
    pages[4] = map(MAP_SHARED, files[4]);
    pages[5] = map(MAP_SHARED, files[5]);
    // With an argument, it has a mapping that prevents snapshots.
    long *view = count > 1 ? map(MAP_PRIVATE, files[4]) : pages[4];
    pipe(requests), pipe(replies);
    int child = start_child();
    pthread_t other;
    sem_init(&asked, 0, 0), sem_init(&answered, 0, 0), pthread_create(&other, NULL, thread, NULL);

    for (char byte; read(0, &byte, 1) == 1;) {
        char text[64] = "";
        struct stat status;
        if (byte == 'q') return 7;
        if (byte == 'p') {
            char *page = mmap(NULL, 4096, PROT_READ, MAP_SHARED, files[4], getpagesize());
            mprotect(page, 4096, PROT_WRITE), sprintf(page, "ZZZZ"), mprotect(page, 4096, PROT_READ);
        }
        if (byte == 'x') {
            kill(child, SIGKILL), wait(NULL), child = start_child();
            unlink("mapped"), unlink("link"), rename("folder", "moved"), close(files[3]);
            sprintf(text, "/proc/self/fd/%d", files[6]);
            dprintf(1, "%d\n", linkat(AT_FDCWD, text, folder, "new", AT_SYMLINK_FOLLOW));
            files[3] = open("other", O_RDWR | O_CREAT, 0600);
        }
        write(requests[1], &byte, 1), read(replies[0], text, 1);
        sem_post(&asked), sem_wait(&answered);
        for (int index = 0; index < 6; index++) dprintf(1, "parent %ld\n", *pages[index] += byte);
        for (int index = 0; index < 7; index++) {
            write(files[index], &byte, 1), fsync(files[index]), fstat(files[index], &status), show(&status);
            write(1, text, pread(files[index], text, 8, index == 4 || index == 5 ? 99 : 0));
        }
        char *others[] = {"link", "symlink", "closed", "closed/fifo", "."};
        for (int index = 0; index < 5; index++) lstat(others[index], &status) || (show(&status), 0);
        fsync(folder), getrandom(text, 4, 0), read(outside, text + 4, 4);
        dprintf(1, "%lx %ld\n", *(long *)text, *view);
    }
}
