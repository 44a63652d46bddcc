/* Uses the processor in ways that need no system call. The first argument names a part. */
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

#ifdef __aarch64__
#include "processor_aarch64.h"
#else
#include "processor_x86_64.h"
#endif

static volatile long is_done, rounds;

static void *end_later(void *unused) {
    usleep(30000);
    is_done = 1;
    return unused;
}

void count_until_done(void) {
    while (!is_done) rounds++;
}

static double now(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return time.tv_sec + time.tv_nsec / 1e9;
}

/* A round has about 18,000 instructions, which take 6 us. */
static void work_for_a_while(void) {
    for (double start = now(); now() - start < 0.02; rounds++)
        COUNT_DOWN(9000);
    printf("%ld\n", rounds);
}

static double cpu_time(void) { return clock() / 1e6; }

/* Prints the number of rounds of 100 us that fit into 5 ms on this clock. */
static void measure_speed(double (*read)(void)) {
    int done = 0;
    for (double start = read(); read() - start < 0.005; done++)
        COUNT_DOWN(150000);
    printf("%d\n", done);
}

static int compare(const void *one, const void *other) { return *(int *)one - *(int *)other; }

/* It has whole pages of each size. */
static _Alignas(1 << 16) char page[1 << 16];

static void unprotect(int unused) { mprotect(page, sizeof page, PROT_READ | PROT_WRITE); }

/* Keeps a value in a vector register while a block without vector instructions faults. */
static unsigned long keep_across_fault(unsigned long value) {
    signal(SIGSEGV, unprotect);
    mprotect(page, sizeof page, PROT_NONE);
    return touch_with_vector(page, value);
}

/* Has indirect calls, globals, repetitions, faults, vectors and x87 in its rounds. Prints their result, and their time. */
static void work_in_many_ways(void) {
    static int numbers[40];
    static char text[600];
    unsigned long hash = 0;
    double start = now();
    for (; rounds < 3000; rounds++) {
        fill(text, rounds, rounds % 600);
        for (int index = 0; index < 40; index++) numbers[index] = (hash >> index) % 999;
        qsort(numbers, 40, sizeof(int), compare);
        snprintf(text, 50, "%f %Lf", numbers[7] / 3.0, numbers[9] / 7.0L);
        hash = keep_across_fault(hash) * 31 + text[4] + text[13] + text[300] + strlen(text) + (now() > 0);
    }
    printf("%lx\n%.0f\n", hash, (now() - start) * 1e6);
}

/* Triples a loop until it takes this time, and prints its iterations. Each has two instructions. */
static void time_itself(double (*clock)(void), double seconds, int makes_calls) {
    long iterations = makes_calls ? 729 : 1;
    double start;
    do {
        long left = iterations *= 3;
        if (makes_calls) getppid();
        start = clock();
        COUNT_DOWN(left);
    } while (clock() - start < seconds);
    printf("%ld\n", iterations);
}

/* Estimates the missing iterations from the time so far, as the .NET runtime does, and prints all of them. */
static void extrapolate(void) {
    long done = 0, next = 300;
    double start = now(), elapsed;
    do {
        done += next;
        COUNT_DOWN(next);
        elapsed = now() - start;
        next = done * (10e-6 - elapsed) / elapsed + 4;
    } while (elapsed < 10e-6);
    printf("%ld\n", done);
}

/* Keeps changing two functions while it watches the clock. Only the page of the first is writable while it runs. */
static void rewrite_code(void) {
    static __thread int wrong;
    const int code = PROT_READ | PROT_EXEC, size = getpagesize();
    unsigned char *pages = mmap(NULL, 2 * size, code | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    for (int round = 0; round < 6000; round++) {
        unsigned char *page = pages + round / 3000 * size;
        now();
        for (int value = 0; value < 3; value++) {
            if (page != pages) mprotect(page, size, PROT_READ | PROT_WRITE);
            write_function(page, value);
            if (page != pages) mprotect(page, size, code);
            wrong += ((int (*volatile)(void))page)() != value;
        }
    }
    printf("%d wrong results\n", wrong);
}

int main(int count, char **words) {
    if (!strcmp(words[1], "timed-50us")) time_itself(now, 50e-6, 0);
    if (!strcmp(words[1], "timed-between-calls")) time_itself(now, 50e-6, 1);
    if (!strcmp(words[1], "timed-100ms")) time_itself(now, 0.1, 0);
    if (!strcmp(words[1], "timed-by-counter")) time_itself(counter, 50e-6, 0);
    if (!strcmp(words[1], "extrapolates")) extrapolate();
    if (!strcmp(words[1], "benchmark")) measure_speed(now);
    if (!strcmp(words[1], "cpu-benchmark")) measure_speed(cpu_time);
    if (!strcmp(words[1], "counter-benchmark")) measure_speed(counter);
    if (!strcmp(words[1], "varied")) work_in_many_ways();
    if (!strcmp(words[1], "rewrites")) rewrite_code();
    pthread_t thread;
    if (!strcmp(words[1], "random")) random_numbers();
    if (!strcmp(words[1], "timed")) work_for_a_while();
    if (!strcmp(words[1], "endless")) count_until_done();
    if (!strcmp(words[1], "waits")) {
        pthread_create(&thread, NULL, end_later, NULL);
        count_until_done();
        printf("%ld\n", rounds);
    }
    for (int index = 0; !strcmp(words[1], "grows") && index < 2048; index++) {
        memset(malloc(1 << 16), 1, 1 << 16);
        for (int calls = 0; calls < 16; calls++) getppid();
    }
    return 0;
}
