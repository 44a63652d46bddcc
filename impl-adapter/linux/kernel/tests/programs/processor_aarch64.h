/* The parts of processor.c that need the instructions of arm64. */

/* Runs two instructions for each iteration. */
#define COUNT_DOWN(iterations) __asm__ volatile("1: subs %0, %0, 1; b.ne 1b" : "+r"((long){iterations}) : : "cc")

/* A constant that looks like `rndr`. */
static const unsigned lookalike = 0xd53b2400;

static void random_numbers(void) {
    unsigned long one, two, has_succeeded;
    __asm__ volatile("cmp xzr, xzr; mrs %0, s3_3_c2_c4_0; cset %1, ne" : "=r"(one), "=r"(has_succeeded) : : "cc");
    __asm__ volatile("mrs %0, s3_3_c2_c4_1" : "=r"(two) : : "cc");
    printf("%lu %x\n%lx\n", has_succeeded, *(const volatile unsigned *)&lookalike, one ^ two);
}

static double counter(void) {
    unsigned long count, frequency;
    __asm__ volatile("mrs %0, cntvct_el0; mrs %1, cntfrq_el0" : "=r"(count), "=r"(frequency));
    return count / (double)frequency;
}

static unsigned long touch_with_vector(char *page, unsigned long value) {
    __asm__ volatile("fmov d0, %0; b 1f; 1: strb wzr, [%1]; b 2f; 2: fmov %0, d0" : "+&r"(value) : "r"(page) : "v0", "memory");
    return value;
}

/* Passes its byte through loads of constants, the registers for jumps, and exclusive accesses. */
static void fill(char *place, long byte, long length) {
    static _Alignas(16) long pair[2];
    __asm__ volatile("ldr x16, 3f; ldr d0, 3f; fmov x17, d0; ldrsw x0, 4f; add x16, x16, x17; add x16, x16, x0\n"
                     "1: ldaxr x17, [%1]; add x17, x17, x16; stlxr w0, x17, [%1]; cbnz w0, 1b\n"
                     "2: ldxp x16, x17, [%1]; add x17, x17, x16; stxp w0, x16, x17, [%1]; cbnz w0, 2b\n"
                     "add %0, %0, x17; b 5f; 3: .quad 5; 4: .word -3; 5:"
                     : "+r"(byte) : "r"(pair) : "x0", "x16", "x17", "v0", "memory");
    memset(place, byte, length);
}

static void write_function(unsigned char *code, int result) {
    /* mov w0, result; ret */
    memcpy(code, (unsigned[]){0x52800000 | result << 5, 0xd65f03c0}, 8);
    __builtin___clear_cache(code, code + 8);
}
