// A library whose write copies a table, changes the copy, and publishes it.
// BUG=no-lock takes no lock. BUG=logs releases the lock for a log line.
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { SLOTS = 997 };
static volatile long table[SLOTS];
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

long table_get(long key) { return table[key < SLOTS ? key : 0]; }

void table_put(long key, long value) {
    int has_lock = strcmp(getenv("BUG"), "no-lock"), logs = !strcmp(getenv("BUG"), "logs");
    long copy[SLOTS];
    if (has_lock) pthread_mutex_lock(&lock);
    for (int i = 0; i < SLOTS; i++) copy[i] = table[i];
    if (logs) pthread_mutex_unlock(&lock);
    if (has_lock) dprintf(2, "copied the table for key %ld\n", key);
    if (logs) pthread_mutex_lock(&lock);
    copy[key < SLOTS ? key : 0] = value;
    for (int i = 0; i < SLOTS; i++) table[i] = copy[i];
    if (has_lock) pthread_mutex_unlock(&lock);
}
