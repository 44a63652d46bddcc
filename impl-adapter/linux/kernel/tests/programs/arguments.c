// Like probe.c, for invalid arguments, limits, the settings of threads, `splice` and `openat2`.
// The results are the same for root and for other users.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/errqueue.h>
#include <linux/futex.h>
#include <linux/openat2.h>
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
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/shm.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/timerfd.h>
#include <sys/uio.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#define SHOW(call) show(#call, (long)(call))
#define UNKNOWN 0x10000000

static char buffer[1 << 16];

static void show(const char *text, long result) {
    printf("%s = %ld %s\n", text, result, result == -1 ? strerror(errno) : "");
}

static struct sockaddr_in bind_any_port(int socket) {
    struct sockaddr_in address = {AF_INET, 0, {htonl(INADDR_LOOPBACK)}};
    bind(socket, (void *)&address, sizeof address);
    getsockname(socket, (void *)&address, &(socklen_t){sizeof address});
    return address;
}

static void invalid_for_files(void) {
    int file = open("file", O_RDWR | O_CREAT, 0600), path = open("file", O_PATH), ends[2];
    struct stat status;
    pipe(ends);
    SHOW(fstatat(AT_FDCWD, "file", &status, UNKNOWN));
    SHOW(linkat(AT_FDCWD, "file", AT_FDCWD, "other", 1));
    SHOW(fchmod(path, 0644));
    SHOW(mmap(NULL, 1, PROT_READ, MAP_PRIVATE, path, 0));
    SHOW(mmap(NULL, 1, PROT_READ, MAP_SHARED_VALIDATE | 0x400, file, 0));
    SHOW(mmap(NULL, 1, PROT_WRITE, MAP_SHARED, open("/dev/zero", O_RDONLY), 0));
    SHOW(posix_fadvise(file, 0, 0, 99));
    SHOW(sync_file_range(file, -1, 1, 0));
    SHOW(fallocate(file, 0, LONG_MAX, 1024));
    SHOW(readv(file, &(struct iovec){buffer, -1}, 1));
    SHOW(preadv2(file, &(struct iovec){buffer, 1}, 1, 0, UNKNOWN));
    SHOW(fcntl(file, F_OFD_SETLK, &(struct flock){.l_type = F_WRLCK, .l_pid = 1}));
    SHOW(fcntl(file, F_SETLK, &(struct flock){.l_type = F_WRLCK, .l_start = LONG_MAX, .l_len = 2}));
    SHOW(fcntl(ends[0], F_SETPIPE_SZ, (1u << 31) + 1));
    SHOW(chroot("missing"));
}

static void invalid_for_sockets(void) {
    int tcp6 = socket(AF_INET6, SOCK_STREAM, 0), udp = socket(AF_INET, SOCK_DGRAM, 0), value = 1, ends[2];
    struct sockaddr_in address = {AF_INET, 0, {htonl(INADDR_LOOPBACK)}};
    SHOW(socket(AF_INET, SOCK_STREAM | UNKNOWN, 0));
    SHOW(socketpair(AF_UNSPEC, SOCK_STREAM, 0, ends));
    SHOW(bind(tcp6, (void *)&address, sizeof address));
    SHOW(getsockname(udp, NULL, &(socklen_t){sizeof address}));
    SHOW(setsockopt(udp, IPPROTO_TCP, TCP_NODELAY, &value, sizeof value));
    SHOW(getsockopt(udp, IPPROTO_IPV6, IPV6_V6ONLY, &value, &(socklen_t){sizeof value}));
    SHOW(recvmmsg(udp, &(struct mmsghdr){}, 1, 0, &(struct timespec){-1}));
    SHOW(send(udp, "a", 1, MSG_OOB));
}

static void invalid(void) {
    int word = 0, inner = epoll_create1(0);
    sigset_t set = {};
    invalid_for_files();
    invalid_for_sockets();
    SHOW(eventfd(0, UNKNOWN));
    SHOW(timerfd_create(CLOCK_MONOTONIC, UNKNOWN));
    SHOW(clock_getres(-1, NULL));
    SHOW(syscall(SYS_timer_create, CLOCK_MONOTONIC, &(struct sigevent){.sigev_notify = 99}, &word));
    SHOW(syscall(SYS_getrandom, buffer, 1, UNKNOWN));
    SHOW(syscall(SYS_rt_sigprocmask, SIG_BLOCK, &set, NULL, 4));
    SHOW(syscall(SYS_tkill, -1, 0));
    SHOW(syscall(SYS_futex, &word, FUTEX_CMP_REQUEUE, -1, 1, &inner, 0));
    SHOW(waitpid(INT_MIN, NULL, 0));
    SHOW(getpriority(-1, 0));
    SHOW(sched_setscheduler(0, SCHED_OTHER, &(struct sched_param){1}));
    for (int depth = 0; depth < 5; depth++) {
        int outer = epoll_create1(0);
        SHOW(epoll_ctl(outer, EPOLL_CTL_ADD, inner, &(struct epoll_event){EPOLLIN}) == 0);
        inner = outer;
    }
}

static void note_signal(int signal) {
    printf("signal %d\n", signal);
}

static void limits(void) {
    int file = open("file", O_RDWR | O_CREAT, 0600);
    signal(SIGXFSZ, note_signal);
    setrlimit(RLIMIT_FSIZE, &(struct rlimit){10, 10});
    SHOW(write(file, buffer, 12));
    SHOW(write(file, buffer, 1));
    SHOW(ftruncate(file, 11));
    setrlimit(RLIMIT_NOFILE, &(struct rlimit){50, 50});
    SHOW(fcntl(file, F_DUPFD, 49));
    SHOW(fcntl(file, F_DUPFD, 49));
    setrlimit(RLIMIT_SIGPENDING, &(struct rlimit){0, 0});
    SHOW(sigqueue(getpid(), SIGRTMIN, (union sigval){}));
    setrlimit(RLIMIT_AS, &(struct rlimit){1 << 30, 1 << 30});
    SHOW(mmap(NULL, 1 << 30, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0));
}

static void *change_own_settings(void *unused) {
    cpu_set_t set;
    int last = CPU_SETSIZE - 1;
    sched_getaffinity(0, sizeof set, &set);
    while (!CPU_ISSET(last, &set)) last--;
    CPU_ZERO(&set);
    CPU_SET(last, &set);
    SHOW(sched_setaffinity(0, sizeof set, &set));
    SHOW(sched_getcpu() == last);
    SHOW(sched_getaffinity(0, sizeof set, &set) + CPU_COUNT(&set));
    SHOW(setpriority(PRIO_PROCESS, 0, 19) + getpriority(PRIO_PROCESS, 0));
    SHOW(prctl(PR_SET_TIMERSLACK, 7) + prctl(PR_GET_TIMERSLACK));
    return NULL;
}

static void settings(void) {
    pthread_t thread;
    struct timespec now;
    struct shmid_ds description;
    long count, timer = timerfd_create(CLOCK_REALTIME, 0);
    pthread_create(&thread, NULL, change_own_settings, NULL);
    pthread_join(thread, NULL);
    SHOW(prctl(PR_GET_TIMERSLACK) == 7);

    prctl(PR_SET_CHILD_SUBREAPER, 1);
    if (fork() == 0) _exit(fork() < 0);
    for (int child = 0; child < 3; child++) SHOW(wait(NULL) > 0);

    // The timer has missed the ends of two periods.
    clock_gettime(CLOCK_REALTIME, &now);
    timerfd_settime(timer, TFD_TIMER_ABSTIME, &(struct itimerspec){{1000}, {now.tv_sec - 2500}}, NULL);
    read(timer, &count, sizeof count);
    SHOW(count);

    int segment = shmget(IPC_PRIVATE, 3 * getpagesize(), 0600);
    char *start = shmat(segment, NULL, 0);
    mprotect(start + getpagesize(), 1, PROT_NONE);
    SHOW(mlock(start, 1) + msync(start, 1, MS_INVALIDATE));
    SHOW(shmdt(start) + shmctl(segment, IPC_STAT, &description));
    SHOW(description.shm_nattch);
    shmctl(segment, IPC_RMID, NULL);
}

static void refusals(void) {
    int closed = socket(AF_INET, SOCK_DGRAM, 0), udp = socket(AF_INET, SOCK_DGRAM, 0);
    struct sockaddr_in address = bind_any_port(closed);
    char control[256];
    struct msghdr message = {NULL, 0, &(struct iovec){buffer, 9}, 1, control, sizeof control};
    bind_any_port(udp);
    close(closed);
    setsockopt(udp, IPPROTO_IP, IP_RECVERR, &(int){1}, sizeof(int));
    sendto(udp, "ping", 4, 0, (void *)&address, sizeof address);
    SHOW(poll(&(struct pollfd){udp}, 1, -1));
    SHOW(recvmsg(udp, &message, MSG_ERRQUEUE));
    struct sock_extended_err *error = (void *)CMSG_DATA(CMSG_FIRSTHDR(&message));
    printf("%d %d %d %d %x\n", error->ee_errno, error->ee_origin, error->ee_type, error->ee_code, message.msg_flags);
    SHOW(recvmsg(udp, &message, MSG_ERRQUEUE));
    SHOW(poll(&(struct pollfd){udp}, 1, 0));
}

// Passes more bytes than any buffer holds from one socket to another one, as a proxy does.
static void relay(void) {
    int listener = socket(AF_INET, SOCK_STREAM, 0), client = socket(AF_INET, SOCK_STREAM, 0), ends[2], pair[2];
    struct sockaddr_in address = bind_any_port(listener);
    long count, total = 0, wrong = 0;
    listen(listener, 1);
    connect(client, (void *)&address, sizeof address);
    int server = accept(listener, NULL, NULL);
    if (fork() == 0) {
        for (size_t index = 0; index < sizeof buffer; index++) buffer[index] = index % 251;
        for (int round = 0; round < 50; round++) write(client, buffer, 251 * 250);
        _exit(shutdown(client, SHUT_WR));
    }
    socketpair(AF_UNIX, SOCK_STREAM, 0, pair);
    if (fork() == 0) {
        pipe(ends);
        while ((count = splice(server, NULL, ends[1], NULL, 1 << 20, 0)) > 0) {
            while (count > 0) count -= splice(ends[0], NULL, pair[0], NULL, count, 0);
        }
        _exit(0);
    }
    close(pair[0]);
    while ((count = read(pair[1], buffer, 9000)) > 0) {
        for (int index = 0; index < count; index++) wrong += (unsigned char)buffer[index] != total++ % 251;
    }
    printf("%ld bytes, %ld wrong\n", total, wrong);
}

static void splicing(void) {
    int file = open("file", O_RDWR | O_CREAT | O_DSYNC, 0600), one[2], two[2];
    loff_t offset = 2;
    pipe(one);
    pipe(two);
    SHOW(splice(one[0], NULL, file, NULL, 9, SPLICE_F_NONBLOCK));
    SHOW(vmsplice(one[1], &(struct iovec){"abcdef", 6}, 1, 0));
    SHOW(tee(one[0], two[1], 4, 0));
    SHOW(splice(one[0], &offset, file, NULL, 9, 0));
    SHOW(splice(one[0], NULL, one[1], NULL, 9, 0));
    SHOW(splice(one[0], NULL, file, &offset, 9, 0));
    SHOW(offset);
    offset = 5;
    SHOW(splice(file, &offset, one[1], NULL, 9, 0));
    SHOW(splice(one[0], NULL, two[1], NULL, 9, 0));
    SHOW(read(two[0], buffer, 99));
    puts(buffer);
    relay();
}

static int open_within(int directory, const char *path, int limits) {
    int file = syscall(SYS_openat2, directory, path, &(struct open_how){.resolve = limits}, sizeof(struct open_how));
    return file < 0 ? -1 : close(file);
}

static void lookups(void) {
    mkdir("top", 0700);
    close(open("top/file", O_CREAT, 0600));
    symlink("/file", "top/absolute");
    symlink("../top/file", "top/detour");
    int top = open("top", O_PATH);
    SHOW(open_within(top, "detour", 0));
    SHOW(open_within(top, "detour", RESOLVE_BENEATH));
    SHOW(open_within(top, "detour", RESOLVE_NO_SYMLINKS));
    SHOW(open_within(top, "absolute", RESOLVE_BENEATH));
    SHOW(open_within(top, "absolute", RESOLVE_IN_ROOT));
    SHOW(open_within(top, "../../file", RESOLVE_IN_ROOT));
    SHOW(open_within(top, "file", RESOLVE_BENEATH | RESOLVE_IN_ROOT));
    SHOW(open_within(top, "/proc/version", RESOLVE_NO_XDEV));
    SHOW(open_within(top, "/proc/self/exe", RESOLVE_NO_MAGICLINKS));
}

int main(int count, char **arguments) {
    struct { const char *name; void (*run)(void); } parts[] = {
        {"invalid", invalid}, {"limits", limits}, {"settings", settings},
        {"refusals", refusals}, {"splicing", splicing}, {"lookups", lookups}};
    setvbuf(stdout, NULL, _IOLBF, 0);
    for (size_t index = 0; count > 1 && index < sizeof parts / sizeof *parts; index++) {
        if (strcmp(arguments[1], parts[index].name) == 0) {
            parts[index].run();
            return 0;
        }
    }
    return 2;
}
