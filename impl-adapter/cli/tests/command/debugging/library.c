// A library with a thread-local variable.
__thread int in_library;

int twice(int number) {
    in_library = number;
    return 2 * number;
}
