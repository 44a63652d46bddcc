// A key-value store that keeps each value in a file of its own.
#include "service.h"

static void get(const struct request *request, const char *key) {
    FILE *file = fopen(key, "r");
    if (!file) {
        respond_text(request, errno == ENOENT ? 404 : 500, "");
        return;
    }
    static char value[MAX_BODY];
    size_t length = fread(value, 1, sizeof value, file);
    require(!ferror(file), "read a value");
    fclose(file);
    respond(request, 200, value, length);
}

static void put(const struct request *request, const char *key) {
    bool stored = replace_file(key, request->body, request->length);
    respond_text(request, stored ? 200 : 500, "");
}

static void delete(const struct request *request, const char *key) {
    if (unlink(key) != 0 && errno != ENOENT) {
        respond_text(request, 500, "");
        return;
    }
    // The bug: a delete writes no data, so it seems to need no sync.
    if (!bug_enabled()) sync_directory();
    respond_text(request, 200, "");
}

static void handle(const struct request *request) {
    char key[64];
    if (sscanf(request->path, "/kv/%63[a-z0-9]", key) != 1) {
        respond_text(request, 400, "invalid key");
    } else if (strcmp(request->method, "GET") == 0) {
        get(request, key);
    } else if (strcmp(request->method, "PUT") == 0) {
        put(request, key);
    } else if (strcmp(request->method, "DELETE") == 0) {
        delete(request, key);
    } else {
        respond_text(request, 405, "");
    }
}

int main(int argc, char **argv) {
    require(argc == 3, "usage: server HOST PORT");
    // The previous process may have crashed before it synced its last change.
    sync_directory();
    serve(argv[1], argv[2], handle);
}
