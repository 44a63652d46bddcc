/* The parts of processor.c that need the instructions of x86-64. */

/* Runs two instructions for each iteration. */
#define COUNT_DOWN(iterations) __asm__ volatile("1: dec %0; jnz 1b" : "+r"((long){iterations}))

static void random_numbers(void) {
    unsigned long wide = 0, half = -1, word = -1, other;
    unsigned char has_carry;
    __asm__ volatile("rdrand %0; setc %1" : "=r"(wide), "=q"(has_carry));
    __asm__ volatile("rdseed %k0" : "+r"(half));
    __asm__ volatile("mov %0, %%r9; rdrand %%r9w; mov %%r9, %0" : "+r"(word) : : "r9");
    /* These are the bytes of `rdrand`, inside another instruction. */
    __asm__ volatile("mov $0xf0c70f, %0" : "=r"(other));
    printf("%d %lx %lx %lx\n%lx\n", has_carry, half >> 32, word >> 16, other, wide ^ half ^ word);
}

static double counter(void) { return __builtin_ia32_rdtsc() / 1e9; }

static unsigned long touch_with_vector(char *page, unsigned long value) {
    __asm__ volatile("movq %0, %%xmm0; jmp 1f; 1: incb (%1); jmp 2f; 2: movq %%xmm0, %0" : "+&r"(value) : "r"(page) : "xmm0", "memory");
    return value;
}

static void fill(char *place, long byte, long length) {
    __asm__ volatile("rep stosb" : "+D"(place), "+c"(length) : "a"(byte) : "memory");
}

static void write_function(unsigned char *code, int result) {
    /* mov eax, result; ret */
    memcpy(code, (unsigned char[]){0xb8, result, 0, 0, 0, 0xc3}, 6);
}
