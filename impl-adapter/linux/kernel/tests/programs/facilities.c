// Like probe.c, for socket options, semaphores, asynchronous file access, inotify, epoll, locks and blocked calls.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/aio_abi.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/file.h>
#include <sys/inotify.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/sem.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/timerfd.h>
#include <sys/uio.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#define SHOW(call) show(#call, (long)(call))

static void show(const char *text, long result) {
    printf("%s = %ld %s\n", text, result, result == -1 ? strerror(errno) : "");
}

static int status_of(pid_t child) {
    int status = -2;
    return waitpid(child, &status, 0) == child ? status : -1;
}

// Returns the value that the option has afterwards.
static int set_option(int socket, int level, int name, int value) {
    socklen_t size = sizeof value;
    if (setsockopt(socket, level, name, &value, size) != 0) return -1;
    value = -2;
    return getsockopt(socket, level, name, &value, &size) == 0 ? value : -1;
}

static void options(void) {
    int tcp = socket(AF_INET, SOCK_STREAM, 0);
    char name[16] = "";
    SHOW(set_option(tcp, IPPROTO_TCP, TCP_FASTOPEN_CONNECT, 0));
    SHOW(set_option(tcp, IPPROTO_TCP, TCP_SYNCNT, 3));
    SHOW(set_option(tcp, IPPROTO_TCP, TCP_SYNCNT, 0));
    SHOW(set_option(tcp, IPPROTO_TCP, TCP_LINGER2, 5));
    SHOW(set_option(tcp, IPPROTO_TCP, TCP_THIN_LINEAR_TIMEOUTS, 1));
    SHOW(set_option(tcp, SOL_SOCKET, SO_OOBINLINE, 1));
    SHOW(set_option(tcp, SOL_SOCKET, SO_MAX_PACING_RATE, 1000));
    SHOW(set_option(tcp, SOL_SOCKET, SO_RCVLOWAT, 1));
    SHOW(set_option(tcp, SOL_SOCKET, SO_TIMESTAMP, 0));
    SHOW(set_option(tcp, SOL_SOCKET, SO_TYPE, 1));
    SHOW(set_option(tcp, SOL_SOCKET, 999, 1));
    SHOW(setsockopt(tcp, IPPROTO_TCP, TCP_CONGESTION, "none", 4));
    SHOW(setsockopt(tcp, IPPROTO_TCP, TCP_CONGESTION, "reno", 4));
    SHOW(getsockopt(tcp, IPPROTO_TCP, TCP_CONGESTION, name, &(socklen_t){sizeof name}));
    puts(name);
    int udp = socket(AF_INET6, SOCK_DGRAM, 0);
    SHOW(setsockopt(udp, IPPROTO_IPV6, IPV6_MTU, &(int){1280}, sizeof(int)));
    SHOW(setsockopt(udp, IPPROTO_IPV6, IPV6_MTU, &(int){0}, sizeof(int)));
    SHOW(setsockopt(udp, IPPROTO_IPV6, IPV6_MTU, &(int){1279}, sizeof(int)));
    SHOW(setsockopt(udp, IPPROTO_IPV6, IPV6_MTU, &(int){-1}, sizeof(int)));
    SHOW(setsockopt(udp, IPPROTO_IPV6, IPV6_MTU, name, 1));
}

// An address without a port gets one.
static int bound_socket(int kind, struct sockaddr_in *address, int shares_port) {
    int new = socket(AF_INET, kind, 0);
    set_option(new, SOL_SOCKET, SO_REUSEPORT, shares_port);
    if (bind(new, (void *)address, sizeof *address) != 0) return -1;
    getsockname(new, (void *)address, &(socklen_t){sizeof *address});
    if (kind == SOCK_STREAM) listen(new, 100);
    return new;
}

static struct sockaddr_in loopback(void) {
    return (struct sockaddr_in){AF_INET, 0, {htonl(INADDR_LOOPBACK)}};
}

static int is_readable(int descriptor, int milliseconds) {
    return poll(&(struct pollfd){descriptor, POLLIN}, 1, milliseconds);
}

static void shared_ports(void) {
    for (int kind = SOCK_STREAM; kind <= SOCK_DGRAM; kind++) {
        struct sockaddr_in address = loopback();
        int one = bound_socket(kind, &address, 1), two = bound_socket(kind, &address, 1);
        for (int count = 0; count < 40; count++) {
            int client = socket(AF_INET, kind, 0);
            connect(client, (void *)&address, sizeof address);
            write(client, "a", 1);
        }
        SHOW(is_readable(one, 10000) + is_readable(two, 10000));
    }
}

static int change(int set, int index, int amount, int flags) {
    return semop(set, &(struct sembuf){index, amount, flags}, 1);
}

static void await_waiter(int set, int index, int command) {
    while (semctl(set, index, command) != 1) usleep(1000);
}

static void semaphores(void) {
    int set = semget(IPC_PRIVATE, 2, 0600);
    unsigned short values[2] = {1, 0};
    struct semid_ds description;
    SHOW(semget(IPC_PRIVATE, 0, 0600));
    SHOW(semctl(set, 0, SETALL, values));
    SHOW(semctl(set, 0, IPC_STAT, &description) + description.sem_nsems + description.sem_otime);
    SHOW(semop(set, (struct sembuf[]){{0, -1, 0}, {1, -1, IPC_NOWAIT}}, 2));
    SHOW(semctl(set, 0, GETVAL));
    SHOW(semtimedop(set, &(struct sembuf){1, -1, 0}, 1, &(struct timespec){0, 1000000}));
    SHOW(change(set, 2, 1, 0));
    SHOW(change(set, 0, 32767, 0));
    SHOW(semctl(set, 0, SETVAL, -1));

    // The child must see the zero, although the value is back before it runs.
    pid_t child = fork();
    if (child == 0) _exit(change(set, 0, 0, 0) + change(set, 1, 5, SEM_UNDO) + change(set, 1, 2, 0));
    await_waiter(set, 0, GETZCNT);
    SHOW(semctl(set, 0, GETNCNT));
    SHOW(change(set, 0, -1, 0) + change(set, 0, 1, 0));
    SHOW(status_of(child));
    SHOW(semctl(set, 0, GETALL, values) + 10 * values[0] + values[1]);
    SHOW(semctl(set, 1, GETPID) == child);

    child = fork();
    if (child == 0) _exit(change(set, 1, -3, 0) == -1 ? errno : 0);
    await_waiter(set, 1, GETNCNT);
    SHOW(semctl(set, 0, IPC_RMID));
    SHOW(WEXITSTATUS(status_of(child)) == EIDRM);
    SHOW(change(set, 0, 1, 0));
}

static aio_context_t context;

// Returns the result of the request's completion.
static long carry_out(struct iocb request) {
    struct io_event event;
    request.aio_data = 77;
    if (syscall(SYS_io_submit, context, 1, &(struct iocb *){&request}) != 1) return -1;
    if (syscall(SYS_io_getevents, context, 1, 1, &event, NULL) != 1) return -1;
    return event.data == 77 && event.obj == (long)&request ? event.res : -1000;
}

#define REQUEST(command, file, buffer, length, ...) \
    carry_out((struct iocb){.aio_lio_opcode = IOCB_CMD_##command, .aio_fildes = file, .aio_buf = (long)(buffer), \
                            .aio_nbytes = length, __VA_ARGS__})

static void asynchronous(void) {
    int file = open("file", O_RDWR | O_CREAT, 0600), counter = eventfd(0, 0);
    char text[16] = "";
    struct iovec parts[] = {{"ab", 2}, {"cd", 2}};
    struct io_event event;
    eventfd_t count;
    SHOW(syscall(SYS_io_setup, 0, &context));
    SHOW(syscall(SYS_io_setup, 4, &context));
    SHOW(syscall(SYS_io_setup, 4, &context));
    SHOW(REQUEST(PWRITE, file, "hello", 5, .aio_rw_flags = RWF_DSYNC));
    SHOW(REQUEST(PWRITEV, file, parts, 2, .aio_offset = 4));
    SHOW(REQUEST(FDSYNC, file, NULL, 0, .aio_flags = IOCB_FLAG_RESFD, .aio_resfd = counter));
    SHOW(eventfd_read(counter, &count) + count);
    SHOW(REQUEST(PREAD, file, text, 15, .aio_offset = 1));
    puts(text);
    SHOW(REQUEST(PWRITE, open("file", O_RDONLY), "a", 1));
    SHOW(REQUEST(PREAD, 99, text, 1));
    SHOW(REQUEST(PREAD, file, text, 1, .aio_offset = -1));
    SHOW(REQUEST(NOOP, file, text, 1));
    SHOW(syscall(SYS_io_getevents, context, 1, 1, &event, &(struct timespec){0, 1000000}));
    SHOW(syscall(SYS_io_destroy, context));
    SHOW(REQUEST(FSYNC, file, NULL, 0));
}

// Prints the events of a call. Cookies differ between runs.
#define WATCH(call) (SHOW((call) >= 0), print_events(watcher))

static void print_events(int watcher) {
    _Alignas(struct inotify_event) char bytes[4096];
    long size = read(watcher, bytes, sizeof bytes);
    for (char *next = bytes; next < bytes + size;) {
        struct inotify_event *event = (void *)next;
        printf("  %d %#x %d %u %s\n", event->wd, event->mask, event->cookie != 0, event->len, event->len ? event->name : "");
        next += sizeof *event + event->len;
    }
}

static void watches(void) {
    int watcher = inotify_init1(IN_NONBLOCK), file, size;
    char byte;
    mkdir("top", 0700);
    SHOW(inotify_add_watch(watcher, "top", IN_ALL_EVENTS));
    SHOW(inotify_add_watch(watcher, "missing", IN_ALL_EVENTS));
    SHOW(inotify_add_watch(watcher, "top", IN_ALL_EVENTS | IN_MASK_CREATE));
    SHOW(read(watcher, &byte, 1));
    WATCH(file = open("top/a", O_RDWR | O_CREAT | O_TRUNC, 0600));
    SHOW(write(file, "a", 1) + write(file, "b", 1) + is_readable(watcher, 0));
    SHOW(ioctl(watcher, FIONREAD, &size) + size);
    WATCH(read(watcher, &byte, 1));
    SHOW(inotify_add_watch(watcher, "top/a", IN_ALL_EVENTS | IN_ONLYDIR));
    SHOW(inotify_add_watch(watcher, "top/a", IN_ALL_EVENTS));
    WATCH(pread(file, &byte, 1, 0));
    WATCH(fchmod(file, 0644));
    WATCH(truncate("top/a", 1));
    WATCH(link("top/a", "top/a name of some length"));
    WATCH(unlink("top/a name of some length"));
    WATCH(rename("top/a", "top/b"));
    WATCH(unlink("top/b"));
    WATCH(close(file));
    WATCH(close(creat("top/c", 0600)) + close(creat("top/d", 0600)));
    SHOW(inotify_add_watch(watcher, "top/d", IN_ALL_EVENTS));
    WATCH(rename("top/c", "top/d"));
    WATCH(mkdir("top/inner", 0700) + symlink("d", "top/link"));
    SHOW(inotify_add_watch(watcher, "top/inner", IN_DELETE_SELF));
    WATCH(rmdir("top/inner"));
    SHOW(inotify_add_watch(watcher, "top/link", IN_OPEN | IN_ONESHOT));
    WATCH(close(open("top/d", O_RDONLY)));
    WATCH(inotify_rm_watch(watcher, 1));
    SHOW(inotify_rm_watch(watcher, 1));
}

// Waits until a process or a thread blocks.
static void await_sleep(pid_t id) {
    for (char path[64], state = 'R'; state != 'S'; usleep(20000)) {
        sprintf(path, "/proc/%d/stat", id);
        FILE *status = fopen(path, "r");
        if (!status) sprintf(path, "/proc/self/task/%d/stat", id), status = fopen(path, "r");
        fscanf(status, "%*d %*s %c", &state);
        fclose(status);
    }
}

static _Atomic pid_t reader_id;

static void *read_byte(void *descriptor) {
    char byte;
    reader_id = gettid();
    return (void *)read((long)descriptor, &byte, 1);
}

static void blocked_calls(void) {
    int ends[2];
    pthread_t reader;
    void *count;
    pipe(ends);
    signal(SIGPIPE, SIG_IGN);
    pthread_create(&reader, NULL, read_byte, (void *)(long)ends[0]);
    while (!reader_id) usleep(1000);
    await_sleep(reader_id);
    SHOW(close(ends[0]));
    SHOW(write(ends[1], "a", 1));
    SHOW(pthread_join(reader, &count) + (long)count);
    SHOW(write(ends[1], "a", 1));

    pid_t child = fork();
    if (child == 0) _exit(epoll_wait(epoll_create(1), &(struct epoll_event){}, 1, 20000) == -1 ? errno : 0);
    await_sleep(child);
    kill(child, SIGSTOP);
    waitpid(child, NULL, WUNTRACED);
    kill(child, SIGCONT);
    SHOW(WEXITSTATUS(status_of(child)) == EINTR);

    pthread_mutex_t *lock = mmap(NULL, 4096, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    pthread_mutexattr_t kind;
    pthread_mutexattr_init(&kind);
    pthread_mutexattr_setpshared(&kind, PTHREAD_PROCESS_SHARED);
    pthread_mutexattr_setrobust(&kind, PTHREAD_MUTEX_ROBUST);
    pthread_mutex_init(lock, &kind);
    if ((child = fork()) == 0) pthread_mutex_lock(lock), execlp("true", "true", NULL);
    SHOW(status_of(child));
    SHOW(pthread_mutex_trylock(lock) == EOWNERDEAD);
}

static int watch(int epoll, int operation, int descriptor, int events) {
    return epoll_ctl(epoll, operation, descriptor, &(struct epoll_event){events, {.fd = descriptor}});
}

// The events of the first descriptor that is ready, or 0.
static int next_events(int epoll) {
    struct epoll_event event;
    return epoll_wait(epoll, &event, 1, 0) == 1 ? event.events : 0;
}

static void epoll(void) {
    int ends[2], inner = epoll_create(1), outer = epoll_create(1);
    char byte;
    pipe(ends);
    SHOW(watch(inner, EPOLL_CTL_MOD, ends[0], EPOLLIN));
    SHOW(watch(inner, EPOLL_CTL_ADD, ends[0], EPOLLIN));
    SHOW(watch(inner, EPOLL_CTL_ADD, ends[0], EPOLLIN));
    SHOW(watch(inner, EPOLL_CTL_ADD, creat("file", 0600), EPOLLIN));
    SHOW(watch(outer, EPOLL_CTL_ADD, inner, EPOLLIN));
    SHOW(watch(inner, EPOLL_CTL_ADD, outer, EPOLLIN));
    SHOW(next_events(outer));
    write(ends[1], "ab", 2);
    SHOW(next_events(outer));
    int modes[] = {0, EPOLLET, EPOLLONESHOT};
    for (int index = 0; index < 3; index++) {
        SHOW(watch(inner, EPOLL_CTL_MOD, ends[0], EPOLLIN | modes[index]));
        SHOW(next_events(inner));
        SHOW(next_events(inner));
        write(ends[1], "c", 1);
        SHOW(next_events(inner));
    }
    // A watch lasts as long as any descriptor of its file.
    int copy = dup(ends[0]);
    watch(inner, EPOLL_CTL_MOD, ends[0], EPOLLIN);
    close(ends[0]);
    close(ends[1]);
    SHOW(next_events(inner));
    SHOW(watch(inner, EPOLL_CTL_DEL, copy, 0));
    for (int count = 0; count < 5; count++) read(copy, &byte, 1);
    SHOW(next_events(inner));
    close(copy);
    SHOW(next_events(inner));
}

static int lock_range(int file, int command, int kind, int start, int length) {
    return fcntl(file, command, &(struct flock){kind, SEEK_SET, start, length});
}

// Prints the lock that keeps this open file from writing at a position.
static void show_holder(int file, int start) {
    struct flock found = {F_WRLCK, SEEK_SET, start, 1};
    fcntl(file, F_OFD_GETLK, &found);
    if (found.l_type == F_UNLCK) printf("at %d: free\n", start);
    else printf("at %d: kind %d, %ld + %ld\n", start, found.l_type, found.l_start, found.l_len);
}

static void locks(void) {
    int file = open("file", O_RDWR | O_CREAT, 0600), other = open("file", O_RDWR);
    SHOW(lock_range(file, F_SETLK, F_WRLCK, 10, 10));
    SHOW(lock_range(file, F_SETLK, F_WRLCK, 20, 10));
    show_holder(other, 10);
    SHOW(lock_range(file, F_SETLK, F_UNLCK, 14, 2));
    SHOW(lock_range(file, F_SETLK, F_RDLCK, 25, 0));
    for (int start = 9; start < 30; start += 5) show_holder(other, start);
    SHOW(lock_range(other, F_OFD_SETLK, F_RDLCK, 25, 1));
    SHOW(lock_range(other, F_OFD_SETLK, F_RDLCK, 24, 1));
    SHOW(lock_range(file, F_SETLK, F_WRLCK, -1, 1));
    // Closing any descriptor frees the locks of the process, but not those of other open files.
    close(open("file", O_RDONLY));
    show_holder(other, 10);
    show_holder(file, 25);

    SHOW(flock(file, LOCK_EX));
    SHOW(flock(other, LOCK_SH | LOCK_NB));
    int copy = dup(file);
    close(file);
    SHOW(flock(other, LOCK_SH | LOCK_NB));
    close(copy);
    SHOW(flock(other, LOCK_SH | LOCK_NB));

    // Two processes wait for each other. The second one gets an error.
    lock_range(other, F_SETLK, F_WRLCK, 0, 1);
    pid_t child = fork();
    if (child == 0) _exit(lock_range(other, F_SETLK, F_WRLCK, 1, 1) + lock_range(other, F_SETLKW, F_WRLCK, 0, 1));
    await_sleep(child);
    SHOW(lock_range(other, F_SETLKW, F_WRLCK, 1, 1));
    lock_range(other, F_SETLK, F_UNLCK, 0, 1);
    SHOW(status_of(child));
}

// The remaining parts depend on the file system or move the clock, so the test knows their results.

static void allocation(void) {
    int file = open("file", O_RDWR | O_CREAT, 0600);
    int modes[] = {FALLOC_FL_ZERO_RANGE | FALLOC_FL_KEEP_SIZE, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
                   FALLOC_FL_PUNCH_HOLE, FALLOC_FL_KEEP_SIZE, 0, FALLOC_FL_ZERO_RANGE};
    for (int index = 0; index < 6; index++) {
        char text[9] = "";
        ftruncate(file, 0);
        pwrite(file, "abcd", 4, 0);
        int result = fallocate(file, modes[index], 2, 4), length = pread(file, text, 8, 0);
        for (int at = 0; at < length; at++) text[at] = text[at] ? text[at] : '0';
        printf("%d %s\n", result, text);
    }
}

static void direct_write(void) {
    static _Alignas(512) char block[512] = "direct";
    struct iocb request = {.aio_lio_opcode = IOCB_CMD_PWRITE, .aio_buf = (long)block, .aio_nbytes = 512,
                           .aio_fildes = open("file", O_WRONLY | O_CREAT | O_DIRECT, 0600), .aio_rw_flags = RWF_DSYNC};
    struct io_event event;
    syscall(SYS_io_setup, 1, &context);
    syscall(SYS_io_submit, context, 1, &(struct iocb *){&request});
    long done = syscall(SYS_io_getevents, context, 0, 1, &event, NULL);
    printf("submitted, %ld done\n", done);
    if (done == 0) syscall(SYS_io_getevents, context, 1, 1, &event, NULL);
    printf("wrote %lld\n", event.res);
}

static long uptime(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec;
}

// The test moves the wall clock ahead by 50 s while these wait for 60 s.
static void wall_timeouts(void) {
    const char *names[] = {"relative sleep", "absolute sleep", "condition", "timer"};
    for (int kind = 0; kind < 4; kind++) {
        if (fork() != 0) continue;
        struct timespec end = {time(NULL) + 60, 500000000};
        pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
        pthread_cond_t condition = PTHREAD_COND_INITIALIZER;
        long start = uptime(), timer = timerfd_create(CLOCK_REALTIME, 0), count;
        timerfd_settime(timer, TFD_TIMER_ABSTIME, &(struct itimerspec){.it_value = end}, NULL);
        if (kind == 0) clock_nanosleep(CLOCK_REALTIME, 0, &(struct timespec){60}, NULL);
        if (kind == 1) clock_nanosleep(CLOCK_REALTIME, TIMER_ABSTIME, &end, NULL);
        if (kind == 2) pthread_mutex_lock(&lock), pthread_cond_timedwait(&condition, &lock, &end);
        if (kind == 3) read(timer, &count, 8);
        printf("%s: %ld s\n", names[kind], uptime() - start);
        exit(0);
    }
    while (wait(NULL) > 0) {}
}

static volatile sig_atomic_t io_signals;
static void count_io_signal(int signal) { io_signals++; }

static void io_signals_of(int reader, int writer) {
    int on = 1, off = 0;
    char byte;
    io_signals = 0;
    SHOW(ioctl(reader, FIOASYNC, &on));
    SHOW(fcntl(reader, F_GETFL) & O_ASYNC);
    write(writer, "a", 1), SHOW(io_signals);
    SHOW(fcntl(reader, F_SETOWN, getpid()));
    SHOW(fcntl(reader, F_GETOWN) == getpid());
    SHOW(fcntl(reader, F_GETSIG));
    write(writer, "b", 1), SHOW(io_signals);
    read(reader, &byte, 1), SHOW(io_signals);
    ioctl(reader, FIOASYNC, &off), write(writer, "c", 1), SHOW(io_signals);
    fcntl(reader, F_SETFL, O_ASYNC), close(writer), SHOW(io_signals);
}

static void input_signals(void) {
    int ends[2], on = 1;
    signal(SIGIO, count_io_signal);
    socketpair(AF_UNIX, SOCK_STREAM, 0, ends), io_signals_of(ends[0], ends[1]);
    pipe(ends), io_signals_of(ends[0], ends[1]);
    SHOW(ioctl(open("file", O_CREAT | O_RDWR, 0600), FIOASYNC, &on));
}

// Unlike a FIFO, a pipe without a name is opened at once if its other side is closed.
static void reopened_pipes(void) {
    int ends[2];
    char path[32], text[8];
    pipe(ends), write(ends[1], "abc", 3), close(ends[1]);
    sprintf(path, "/dev/fd/%d", ends[0]);
    struct pollfd reader = {open(path, O_RDONLY), POLLIN};
    SHOW(read(reader.fd, text, sizeof text));
    poll(&reader, 1, 0), SHOW(reader.revents);
    pipe(ends), close(ends[0]);
    sprintf(path, "/dev/fd/%d", ends[1]);
    SHOW(open(path, O_WRONLY) > 0);
    SHOW(open(path, O_WRONLY | O_NONBLOCK) > 0);
}

static void full_pipe(void) {
    static char bytes[1 << 21];
    int ends[2];
    pipe2(ends, O_NONBLOCK);
    SHOW(write(ends[1], bytes, sizeof bytes));
    SHOW(write(ends[1], bytes, 1));
    SHOW(read(ends[0], bytes, sizeof bytes));
    SHOW(read(ends[0], bytes, 1));
    SHOW(write(ends[1], bytes, 1));
}

static void show_cause(int signal, siginfo_t *info, void *context) {
    printf("signal %d, code %d, address %p\n", signal, info->si_code, info->si_addr);
}

// Runs a child whose alternate stack is read-only, with these flags for its handler of SIGSEGV.
static int signal_without_stack(int flags, int blocked) {
    pid_t child = fork();
    if (child != 0) return status_of(child) & ~WCOREFLAG;
    void *stack = mmap(NULL, 1 << 16, PROT_READ, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    sigaltstack(&(stack_t){.ss_sp = stack, .ss_size = 1 << 16}, NULL);
    sigaction(SIGHUP, &(struct sigaction){.sa_sigaction = show_cause, .sa_flags = SA_SIGINFO | SA_ONSTACK}, NULL);
    sigaction(SIGSEGV, &(struct sigaction){.sa_sigaction = show_cause, .sa_flags = SA_SIGINFO | flags}, NULL);
    sigset_t mask;
    sigemptyset(&mask), sigaddset(&mask, SIGHUP), sigprocmask(SIG_BLOCK, &mask, NULL);
    raise(SIGHUP);
    sigemptyset(&mask), sigaddset(&mask, blocked), sigsuspend(&mask);
    sigprocmask(SIG_BLOCK, NULL, &mask);
    SHOW(sigismember(&mask, SIGHUP));
    _exit(0);
}

static int return_without_frame(void (*handler)(int)) {
    static char stack[1 << 16];
    pid_t child = fork();
    if (child != 0) return status_of(child) & ~WCOREFLAG;
    sigaltstack(&(stack_t){.ss_sp = stack, .ss_size = sizeof stack}, NULL);
    sigaction(SIGSEGV, &(struct sigaction){.sa_handler = handler, .sa_flags = SA_ONSTACK}, NULL);
#ifdef __aarch64__
    __asm__ volatile("mov x8, %0; mov x0, 4096; mov sp, x0; svc 0; udf 0" : : "i"(SYS_rt_sigreturn));
#else
    __asm__ volatile("mov $4096, %%rsp; syscall; ud2" : : "a"(SYS_rt_sigreturn));
#endif
    __builtin_unreachable();
}

static void bad_addresses(void) {
    char long_name[300] = "";
    memset(long_name, 'a', sizeof long_name - 1);
    SHOW(syscall(SYS_memfd_create, NULL, 0));
    SHOW(syscall(SYS_memfd_create, long_name, 0));
    SHOW(signal_without_stack(0, SIGUSR1));
    SHOW(signal_without_stack(0, SIGSEGV));
    SHOW(signal_without_stack(SA_ONSTACK, SIGUSR1));
    SHOW(return_without_frame(_exit));
    SHOW(return_without_frame(SIG_DFL));
}

// Asks for features that a real Linux may deny.
static void denied(void) {
    char attributes[128] = "";
    SHOW(syscall(SYS_perf_event_open, attributes, 0, -1, -1, 0));
    SHOW(syscall(SYS_landlock_create_ruleset, NULL, 0, 1));
    SHOW(syscall(SYS_clone, CLONE_NEWUSER | SIGCHLD, 0, 0, 0, 0));
    SHOW(open("/etc/schism-clock", O_RDWR | O_CREAT, 0600));
    SHOW(chmod("/usr/bin/env", 0755));
}

int main(int count, char **arguments) {
    struct { const char *name; void (*run)(void); } parts[] = {
        {"options", options}, {"shared-ports", shared_ports}, {"semaphores", semaphores}, {"asynchronous", asynchronous},
        {"watches", watches}, {"blocked-calls", blocked_calls}, {"epoll", epoll}, {"locks", locks},
        {"allocation", allocation}, {"direct-write", direct_write}, {"wall-timeouts", wall_timeouts},
        {"input-signals", input_signals}, {"reopened-pipes", reopened_pipes}, {"full-pipe", full_pipe},
        {"bad-addresses", bad_addresses}, {"denied", denied}};
    setvbuf(stdout, NULL, _IOLBF, 0);
    for (size_t index = 0; count > 1 && index < sizeof parts / sizeof *parts; index++) {
        if (strcmp(arguments[1], parts[index].name) == 0) {
            parts[index].run();
            return 0;
        }
    }
    return 2;
}
