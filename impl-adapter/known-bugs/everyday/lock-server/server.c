// A server for one durable lock. Each new holder gets a higher fencing token.
#include "service.h"

struct lock {
    long holder;
    long token;
};

enum { NO_HOLDER = -1 };

static struct lock lock = {.holder = NO_HOLDER};

// Changes the lock. If the disk fails, this refuses the request and returns false.
static bool commit(const struct request *request, struct lock next) {
    // The bug: the state in memory changes first, and is not rolled back after an error.
    if (bug_enabled()) lock = next;
    if (!replace_file("lock", &next, sizeof next)) {
        respond_text(request, 503, "cannot store the lock");
        return false;
    }
    lock = next;
    return true;
}

static void acquire(const struct request *request, long owner) {
    if (lock.holder != NO_HOLDER) {
        respond_text(request, 200, "false");
    } else if (commit(request, (struct lock){owner, lock.token + 1})) {
        char token[24];
        snprintf(token, sizeof token, "%ld", lock.token);
        respond_text(request, 200, token);
    }
}

// Releasing a lock that the owner does not hold has no effect.
static void release(const struct request *request, long owner) {
    if (lock.holder != owner || commit(request, (struct lock){NO_HOLDER, lock.token})) {
        respond_text(request, 200, "null");
    }
}

static void handle(const struct request *request) {
    const char *field = strstr(request->body, "\"owner\":");
    long owner;
    if (!field || sscanf(field, "\"owner\": %ld", &owner) != 1 || owner < 0) {
        respond_text(request, 400, "invalid owner");
    } else if (strcmp(request->path, "/acquire") == 0) {
        acquire(request, owner);
    } else if (strcmp(request->path, "/release") == 0) {
        release(request, owner);
    } else {
        respond_text(request, 400, "unknown operation");
    }
}

int main(int argc, char **argv) {
    require(argc == 3, "usage: server HOST PORT");
    sync_directory();
    int fd = open("lock", O_RDONLY);
    require(fd >= 0 || errno == ENOENT, "open the lock");
    if (fd >= 0) {
        require(read(fd, &lock, sizeof lock) == sizeof lock, "read the lock");
        close(fd);
    }
    serve(argv[1], argv[2], handle);
}
