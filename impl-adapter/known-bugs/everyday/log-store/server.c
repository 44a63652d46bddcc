// A key-value store with an append-only data file and an index in memory, as in Bitcask.
#include "service.h"

struct header {
    uint32_t checksum; // Covers the rest of the header, and the value.
    uint32_t length;
    char key[32];
};

struct entry {
    struct header header;
    off_t value_offset;
    struct entry *next;
};

static struct entry *entries;
static int data_file;
static char buffer[MAX_BODY];

// FNV-1a.
static uint32_t checksum(const struct header *header, const char *value) {
    uint32_t hash = 2166136261u ^ header->length;
    for (size_t i = 0; i < sizeof header->key; i++) hash = (hash ^ (uint8_t)header->key[i]) * 16777619u;
    for (size_t i = 0; i < header->length; i++) hash = (hash ^ (uint8_t)value[i]) * 16777619u;
    return hash;
}

static struct entry *find(const char *key) {
    struct entry *entry = entries;
    while (entry && strcmp(entry->header.key, key) != 0) entry = entry->next;
    return entry;
}

static void index_record(const struct header *header, off_t offset) {
    struct entry *entry = find(header->key);
    if (!entry) {
        require((entry = malloc(sizeof *entry)), "malloc");
        entry->next = entries;
        entries = entry;
    }
    entry->header = *header;
    entry->value_offset = offset + sizeof *header;
}

// Rebuilds the index. Only the last record can be incomplete, and it was never acknowledged.
static void recover(void) {
    off_t offset = 0;
    struct header header;
    while (pread(data_file, &header, sizeof header, offset) == sizeof header && header.length <= MAX_BODY) {
        if (pread(data_file, buffer, header.length, offset + sizeof header) != header.length) break;
        if (checksum(&header, buffer) != header.checksum) break;
        index_record(&header, offset);
        offset += sizeof header + header.length;
    }
    // The bug: the incomplete record stays, and hides all later records from the next recovery.
    if (!bug_enabled()) require(ftruncate(data_file, offset) == 0, "truncate");
    require(fsync(data_file) == 0, "sync");
    sync_directory();
}

static void handle(const struct request *request) {
    struct header header = {.length = request->length};
    if (sscanf(request->path, "/kv/%31[a-z0-9]", header.key) != 1) {
        respond_text(request, 400, "invalid key");
    } else if (strcmp(request->method, "PUT") == 0) {
        header.checksum = checksum(&header, request->body);
        off_t offset = lseek(data_file, 0, SEEK_END);
        require(write_all(data_file, &header, sizeof header), "write a header");
        require(write_all(data_file, request->body, request->length), "write a value");
        require(fdatasync(data_file) == 0, "sync");
        index_record(&header, offset);
        respond_text(request, 200, "");
    } else if (strcmp(request->method, "GET") == 0) {
        struct entry *entry = find(header.key);
        ssize_t length = entry ? entry->header.length : 0;
        if (entry) require(pread(data_file, buffer, length, entry->value_offset) == length, "read");
        respond(request, entry ? 200 : 404, buffer, length);
    } else {
        respond_text(request, 405, "");
    }
}

int main(int argc, char **argv) {
    require(argc == 3, "usage: server HOST PORT");
    data_file = open("data.log", O_RDWR | O_CREAT | O_APPEND, 0644);
    require(data_file >= 0, "open data.log");
    recover();
    serve(argv[1], argv[2], handle);
}
