// Maps and locks `file`, lets a child be the first to change it, and prints what both then see.

#define _GNU_SOURCE
#include <fcntl.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

static int lock(int file, int command, short kind, off_t byte) {
    struct flock request = {.l_type = kind, .l_start = byte, .l_len = 1};
    return fcntl(file, command, &request);
}

int main(void) {
    int reader = open("file", O_RDONLY);
    char *view = mmap(NULL, 3, PROT_READ, MAP_SHARED, reader, 0);
    printf("before %.3s\n", view);
    lock(reader, F_SETLK, F_RDLCK, 0);
    lock(reader, F_OFD_SETLK, F_RDLCK, 1);
    fflush(stdout);
    if (fork() == 0) {
        int writer = open("file", O_WRONLY);
        for (int byte = 0; byte < 3; byte++) {
            printf("lock %d\n", lock(writer, F_SETLK, F_WRLCK, byte));
        }
        write(writer, "new", 3);
        printf("child %.3s\n", view);
        return 0;
    }
    wait(NULL);
    printf("parent %.3s\n", view);
    printf("writable %d\n", mprotect(view, 3, PROT_READ | PROT_WRITE));
}
