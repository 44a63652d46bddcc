// Hands out unique IDs. It reserves them in blocks, so that most requests need no disk write.
// A restart skips the unused rest of a block.
#include "service.h"

enum { BLOCK_SIZE = 1000 };

static long next_id = 1;
static long limit = 1; // The first ID that is not reserved.

static void reserve_block(void) {
    char text[24];
    int length = snprintf(text, sizeof text, "%ld\n", limit + BLOCK_SIZE);
    require(replace_file("limit", text, length), "store the limit");
    limit += BLOCK_SIZE;
}

static void recover(void) {
    sync_directory();
    FILE *file = fopen("limit", "r");
    if (!file) {
        require(errno == ENOENT, "open the limit");
        return;
    }
    require(fscanf(file, "%ld", &next_id) == 1, "read the limit");
    fclose(file);
    // The bug: recovery opens a new block, but does not store the reservation.
    limit = bug_enabled() ? next_id + BLOCK_SIZE : next_id;
}

static void handle(const struct request *request) {
    if (strcmp(request->method, "POST") != 0 || strcmp(request->path, "/ids") != 0) {
        respond_text(request, 404, "");
        return;
    }
    if (next_id == limit) reserve_block();
    char id[24];
    snprintf(id, sizeof id, "%ld", next_id++);
    respond_text(request, 200, id);
}

int main(int argc, char **argv) {
    require(argc == 3, "usage: server HOST PORT");
    recover();
    serve(argv[1], argv[2], handle);
}
