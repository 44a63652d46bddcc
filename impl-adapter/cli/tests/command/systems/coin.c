/* Uses the library as Antithesis's SDKs do. It tosses a coin after the set-up, and reports the side. */
#include <dlfcn.h>
#include <stdint.h>
#include <stdio.h>
#include <unistd.h>

int main(void) {
    void *library = dlopen("/usr/lib/libvoidstar.so", RTLD_NOW);
    uint64_t (*draw)(void) = dlsym(library, "fuzz_get_random");
    void (*report)(const char *, size_t) = dlsym(library, "fuzz_json_data");
    char text[200];
    usleep(15000);
    const char *side = draw() % 2 ? "heads" : "tails";
    report(text, sprintf(text, "{\"antithesis_assert\":{\"assert_type\":\"reachability\",\"message\":\"%s\"}}", side));
    pause();
}
