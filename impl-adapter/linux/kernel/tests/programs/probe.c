// Each function prints what some calls return. The test runs it natively and simulated, in an empty
// folder, and compares the output. So nothing may depend on timing, ids or addresses.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <ifaddrs.h>
#include <linux/rtnetlink.h>
#include <net/if.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <setjmp.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/shm.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#define SHOW(call) show(#call, (long)(call))

static char *program;

static void show(const char *text, long result) {
    printf("%s = %ld %s\n", text, result, result == -1 ? strerror(errno) : "");
}

static int status_of(pid_t child, int flags) {
    int status = -2;
    return waitpid(child, &status, flags) == child ? status : -1;
}

static void processes(void) {
    int value = 1, ends[2];
    pid_t child = fork();
    if (child == 0) _exit(++value);
    SHOW(status_of(child, 0));
    SHOW(value);
    SHOW(wait(NULL));

    char *arguments[] = {program, "child", NULL}, text[16] = "";
    SHOW(pipe(ends));
    if ((child = vfork()) == 0) {
        dup2(ends[1], 1);
        execv(program, arguments);
        _exit(1);
    }
    close(ends[1]);
    SHOW(read(ends[0], text, sizeof text - 1));
    SHOW(read(ends[0], text, sizeof text - 1));
    SHOW(status_of(child, 0));
    SHOW(posix_spawn(&child, "missing", NULL, NULL, arguments, NULL));

    int script = open("script", O_CREAT | O_WRONLY, 0755);
    dprintf(script, "#!/bin/sh -e\necho \"$0 $1\" | cat\nexit 9\n");
    close(script);
    SHOW(system("./script word"));

    if ((child = fork()) == 0) for (;;) pause();
    SHOW(status_of(child, WNOHANG) == -1);
    kill(child, SIGSTOP);
    SHOW(status_of(child, WUNTRACED));
    kill(child, SIGCONT);
    SHOW(status_of(child, WCONTINUED));
    kill(child, SIGTERM);
    SHOW(status_of(child, 0));

    if ((child = fork()) == 0) for (;;) pause();
    struct pollfd handle = {syscall(SYS_pidfd_open, child, 0), POLLIN};
    siginfo_t info;
    SHOW(poll(&handle, 1, 0));
    SHOW(syscall(SYS_pidfd_send_signal, handle.fd, SIGKILL, NULL, 0));
    SHOW(poll(&handle, 1, -1));
    SHOW(waitid(3 /* P_PIDFD */, handle.fd, &info, WEXITED) + info.si_status);
    SHOW(syscall(SYS_pidfd_send_signal, handle.fd, SIGKILL, NULL, 0));
}

static volatile sig_atomic_t caught;
static sigjmp_buf escape;
static int wake_end;

static void note(int signal) { caught = signal; }
static void wake(int signal) { caught = write(wake_end, &signal, 1); }
static void recover(int signal, siginfo_t *info, void *context) {
    (void)signal, (void)context;
    siglongjmp(escape, info->si_code * 100 + (long)info->si_addr % 100);
}

static void repeat_alarm(void (*handler)(int), int flags) {
    sigaction(SIGALRM, &(struct sigaction){.sa_handler = handler, .sa_flags = flags}, NULL);
    setitimer(ITIMER_REAL, &(struct itimerval){{0, handler == SIG_IGN ? 0 : 5000}, {0, 5000}}, NULL);
}

static void signals(void) {
    sigset_t set, pending;
    int ends[2];
    char byte;
    sigemptyset(&set);
    sigaddset(&set, SIGUSR1);
    signal(SIGUSR1, note);
    sigprocmask(SIG_BLOCK, &set, NULL);
    raise(SIGUSR1);
    sigpending(&pending);
    SHOW(caught * 10 + sigismember(&pending, SIGUSR1));
    sigprocmask(SIG_UNBLOCK, &set, &pending);
    SHOW(caught);

    struct signalfd_siginfo info;
    sigprocmask(SIG_BLOCK, &set, NULL);
    sigqueue(getpid(), SIGUSR1, (union sigval){.sival_int = 7});
    SHOW(read(signalfd(-1, &set, 0), &info, sizeof info));
    SHOW(info.ssi_signo * 10 + info.ssi_int);

    SHOW(pipe(ends));
    wake_end = ends[1];
    repeat_alarm(note, 0);
    SHOW(read(ends[0], &byte, 1));
    repeat_alarm(note, SA_RESTART);
    SHOW(poll(NULL, 0, -1));
    repeat_alarm(wake, SA_RESTART);
    SHOW(read(ends[0], &byte, 1));
    repeat_alarm(SIG_IGN, 0);
    close(ends[0]);
    signal(SIGPIPE, note);
    SHOW(write(ends[1], "", 1));
    SHOW(caught);

    static char stack[1 << 16];
    sigaltstack(&(stack_t){.ss_sp = stack, .ss_size = sizeof stack}, NULL);
    sigaction(SIGSEGV, &(struct sigaction){.sa_sigaction = recover, .sa_flags = SA_SIGINFO | SA_ONSTACK}, NULL);
    int fault = sigsetjmp(escape, 1);
    if (fault == 0) *(volatile int *)(long)(caught - SIGPIPE + 24) = 1;
    SHOW(fault);
    SHOW(write(1, (void *)(long)(caught << 12), 1) < 1);
}

static void *set_flag(void *flag) {
    usleep(2000);
    *(volatile int *)flag = 1;
    return NULL;
}

// Whether the page at this address has data that another process shares. Redis asks this on arm64.
static int is_shared_and_dirty(void *address) {
    FILE *file = fopen("/proc/self/smaps", "r");
    unsigned long start, end, size = 0;
    int is_there = 0;
    for (char line[512]; fgets(line, sizeof line, file);) {
        if (sscanf(line, "%lx-%lx", &start, &end) == 2) is_there = start <= (unsigned long)address && (unsigned long)address < end;
        if (is_there) sscanf(line, "Shared_Dirty: %lu", &size);
    }
    fclose(file);
    return size > 0;
}

static void share_by_fork(void) {
    int size = getpagesize(), status;
    char *page = (char *)mmap(NULL, 3 * size, PROT_READ, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0) + size;
    mprotect(page, size, PROT_READ | PROT_WRITE);
    *page = 1;
    SHOW(is_shared_and_dirty(page));
    if (fork() == 0) _exit(is_shared_and_dirty(page));
    wait(&status);
    SHOW(status);
}

static void memory(void) {
    share_by_fork();
    struct { pthread_mutex_t lock; int count; } *shared =
        mmap(NULL, 4096, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    pthread_mutexattr_t kind;
    pthread_mutexattr_init(&kind);
    pthread_mutexattr_setpshared(&kind, PTHREAD_PROCESS_SHARED);
    pthread_mutexattr_setrobust(&kind, PTHREAD_MUTEX_ROBUST);
    pthread_mutex_init(&shared->lock, &kind);
    pid_t child = fork();
    for (int round = 0; round < 20; round++) {
        pthread_mutex_lock(&shared->lock);
        int count = shared->count;
        usleep(100);
        shared->count = count + 1;
        pthread_mutex_unlock(&shared->lock);
    }
    if (child == 0) _exit(0);
    SHOW(status_of(child, 0));
    SHOW(shared->count);
    if ((child = fork()) == 0) _exit(pthread_mutex_lock(&shared->lock));
    SHOW(status_of(child, 0));
    SHOW(pthread_mutex_lock(&shared->lock));

    int segment = shmget(IPC_PRIVATE, 100, 0600);
    char *first = shmat(segment, NULL, 0), *second = shmat(segment, NULL, 0);
    SHOW(shmctl(segment, IPC_RMID, NULL));
    first[5] = 42;
    SHOW(second[5]);

    char *block = mmap(NULL, 8192, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    block[5000] = 7;
    block = mremap(block, 8192, 1 << 24, MREMAP_MAYMOVE);
    SHOW(block[5000] + block[1 << 23]);
    SHOW(munmap(block, 4096));
    SHOW(mprotect(block, 8192, PROT_READ));

    volatile int flag = 0;
    pthread_t thread;
    pthread_create(&thread, NULL, set_flag, (void *)&flag);
    while (!flag) {}
    SHOW(pthread_join(thread, NULL));
}

static void sockets(void) {
    struct sockaddr_un address = {AF_UNIX, "socket"};
    int server = socket(AF_UNIX, SOCK_STREAM, 0), client = socket(AF_UNIX, SOCK_STREAM, 0), ends[2];
    char text[8] = "";
    SHOW(connect(client, (void *)&address, sizeof address));
    SHOW(bind(server, (void *)&address, sizeof address));
    SHOW(bind(client, (void *)&address, sizeof address));
    SHOW(connect(client, (void *)&address, sizeof address));
    SHOW(listen(server, 1));
    SHOW(connect(client, (void *)&address, sizeof address));
    int accepted = accept(server, NULL, NULL);

    union { struct cmsghdr header; char room[CMSG_SPACE(sizeof(int))]; } control = {
        {CMSG_LEN(sizeof(int)), SOL_SOCKET, SCM_RIGHTS}};
    struct msghdr message = {NULL, 0, &(struct iovec){text, 3}, 1, &control, sizeof control, 0};
    SHOW(pipe(ends));
    memcpy(CMSG_DATA(&control.header), &ends[1], sizeof(int));
    SHOW(sendmsg(client, &message, 0));
    close(ends[1]);
    SHOW(recvmsg(accepted, &message, 0));
    memcpy(&ends[1], CMSG_DATA(&control.header), sizeof(int));
    SHOW(write(ends[1], "hello", 5));
    SHOW(read(ends[0], text, sizeof text));
    SHOW(write(client, "ab", 2));
    close(accepted);
    SHOW(read(client, text, 1));
    SHOW(send(client, "", 1, MSG_NOSIGNAL));

    SHOW(socketpair(AF_UNIX, SOCK_SEQPACKET, 0, ends));
    SHOW(write(ends[0], "abc", 3) + write(ends[0], "de", 2));
    SHOW(recv(ends[1], text, 1, MSG_TRUNC));
    SHOW(read(ends[1], text, sizeof text));
}

#define SET(socket, level, name, ...) setsockopt(socket, level, name, &(__VA_ARGS__), sizeof(__VA_ARGS__))

static int option(int socket, int level, int name) {
    int value = 0;
    return getsockopt(socket, level, name, &value, &(socklen_t){sizeof value}) < 0 ? -1 : value;
}

static struct sockaddr_in address_of(int socket) {
    struct sockaddr_in address;
    getsockname(socket, (void *)&address, &(socklen_t){sizeof address});
    return address;
}

static int bound(int kind, const char *host, in_port_t port) {
    int result = socket(AF_INET, kind, 0);
    SET(result, SOL_SOCKET, SO_REUSEADDR, (int){port != 0});
    struct sockaddr_in address = {AF_INET, port, {inet_addr(host)}};
    return bind(result, (void *)&address, sizeof address) < 0 ? -1 : result;
}

static int send_to(int socket, const char *host, in_port_t port, const char *text) {
    struct sockaddr_in address = {AF_INET, port, {inet_addr(host)}};
    return sendto(socket, text, strlen(text), 0, (void *)&address, sizeof address);
}

// Receives a datagram, with this much room for control messages.
static void show_datagram(int socket, size_t room) {
    char text[8] = "";
    union { struct cmsghdr header; char room[128]; } control;
    struct msghdr message = {NULL, 0, &(struct iovec){text, 7}, 1, &control, room, 0};
    SHOW(recvmsg(socket, &message, 0));
    printf("%s, flags %x, %zu bytes of control\n", text, message.msg_flags, message.msg_controllen);
    for (struct cmsghdr *it = CMSG_FIRSTHDR(&message); it; it = CMSG_NXTHDR(&message, it)) {
        printf("level %d, type %d:", it->cmsg_level, it->cmsg_type);
        for (size_t index = 0; index < it->cmsg_len - CMSG_LEN(0); index++) printf(" %d", CMSG_DATA(it)[index]);
        puts("");
    }
}

// Everything stays on the loopback.
static void datagrams(void) {
    int sender = socket(AF_INET, SOCK_DGRAM, 0), first = bound(SOCK_DGRAM, "239.9.9.9", 0);
    in_port_t port = address_of(first).sin_port;
    SET(first, SOL_SOCKET, SO_REUSEADDR, (int){1});
    int second = bound(SOCK_DGRAM, "239.9.9.9", port), choosy = bound(SOCK_DGRAM, "239.9.9.9", port);
    struct ip_mreq group = {{inet_addr("239.9.9.9")}, {inet_addr("127.0.0.1")}};
    SHOW(SET(sender, IPPROTO_IP, IP_MULTICAST_IF, (struct in_addr){inet_addr("192.0.2.99")}));
    SHOW(SET(sender, IPPROTO_IP, IP_MULTICAST_IF, group.imr_interface));
    SHOW(SET(sender, IPPROTO_IP, IP_MULTICAST_TTL, (char){0}));
    SHOW(SET(first, IPPROTO_IP, IP_DROP_MEMBERSHIP, group));
    SHOW(SET(first, IPPROTO_IP, IP_ADD_MEMBERSHIP, (struct ip_mreq){group.imr_interface, group.imr_interface}));
    SHOW(SET(first, IPPROTO_IP, IP_ADD_MEMBERSHIP, group));
    SHOW(SET(first, IPPROTO_IP, IP_ADD_MEMBERSHIP, group));
    SHOW(SET(choosy, IPPROTO_IP, IP_MULTICAST_ALL, (int){0}));
    SHOW(SET(first, IPPROTO_IP, IP_PKTINFO, (int){1}) + SET(first, IPPROTO_IP, IP_RECVTTL, (int){1}));
    SHOW(send_to(sender, "239.9.9.9", port, "all"));
    show_datagram(first, 128);
    show_datagram(second, 128);
    SHOW(recv(choosy, NULL, 0, MSG_DONTWAIT));
    SHOW(SET(first, IPPROTO_IP, IP_DROP_MEMBERSHIP, group));
    SHOW(send_to(sender, "239.9.9.9", port, "nobody"));
    SHOW(recv(second, NULL, 0, MSG_DONTWAIT));

    int receiver = bound(SOCK_DGRAM, "127.255.255.255", 0);
    port = address_of(receiver).sin_port;
    SHOW(send_to(sender, "127.255.255.255", port, "denied"));
    SHOW(SET(sender, SOL_SOCKET, SO_BROADCAST, (int){1}) + SET(sender, IPPROTO_IP, IP_TOS, (int){8}));
    SHOW(SET(receiver, IPPROTO_IP, IP_RECVTOS, (int){1}) + SET(receiver, IPPROTO_IP, IP_RECVTTL, (int){1}));
    SHOW(SET(sender, IPPROTO_IP, IP_TTL, (int){9}));
    for (size_t room = 0; room <= 48; room += 6) {
        send_to(sender, "127.255.255.255", port, "hello");
        show_datagram(receiver, room);
    }

    struct sockaddr_in peer = address_of(bound(SOCK_DGRAM, "127.0.0.1", 0));
    SHOW(shutdown(receiver, SHUT_RD));
    SHOW(recv(receiver, NULL, 0, 0));
    SHOW(connect(sender, (void *)&peer, sizeof peer));
    SHOW(address_of(sender).sin_addr.s_addr);
    SHOW(connect(sender, &(struct sockaddr){AF_UNSPEC}, sizeof peer));
    SHOW(address_of(sender).sin_addr.s_addr + address_of(sender).sin_port);
    SHOW(send(sender, "", 0, 0));
}

static int tcp_state(int socket) {
    struct tcp_info info;
    return getsockopt(socket, IPPROTO_TCP, TCP_INFO, &info, &(socklen_t){sizeof info}) ?: info.tcpi_state;
}

// Prints the state and the queues of a socket's row in a table of /proc/net.
static void show_row(const char *table, int socket) {
    char path[32], link[32] = "", line[256], local[40], peer[40];
    unsigned port, peer_port, state, unsent, unread;
    unsigned long inode, wanted;
    sprintf(path, "/proc/self/fd/%d", socket);
    readlink(path, link, sizeof link - 1);
    sscanf(link, "socket:[%lu]", &wanted);
    FILE *file = fopen(table, "r");
    printf("%s:", table);
    while (fgets(line, sizeof line, file)) {
        int count = sscanf(line, "%*d: %[^:]:%x %[^:]:%x %x %x:%x %*s %*s %*s %*s %lu", local, &port, peer,
                           &peer_port, &state, &unsent, &unread, &inode);
        if (count < 8 || inode != wanted) continue;
        int is_own_port = htons(port) == address_of(socket).sin_port;
        printf(" %s %d %s %d %x %u %u", local, is_own_port, peer, peer_port != 0, state, unsent, unread);
    }
    puts("");
    fclose(file);
}

static void streams(void) {
    static char data[500000];
    int server = bound(SOCK_STREAM, "127.0.0.1", 0), client = socket(AF_INET, SOCK_STREAM, 0), ends[2];
    struct sockaddr_in address = address_of(server);
    SHOW(SET(server, SOL_SOCKET, SO_RCVBUF, (int){1}) + option(server, SOL_SOCKET, SO_RCVBUF));
    SHOW(SET(server, SOL_SOCKET, SO_RCVBUF, (int){8192}) + listen(server, 1));
    SHOW(SET(client, SOL_SOCKET, SO_SNDBUF, (int){8192}) + option(client, SOL_SOCKET, SO_SNDBUF));
    int unbound = socket(AF_INET, SOCK_STREAM, 0);
    struct sockaddr_in own = {AF_INET, 0, address.sin_addr};
    SHOW(option(unbound, IPPROTO_IP, IP_FREEBIND));
    SHOW(SET(unbound, IPPROTO_IP, IP_FREEBIND, (int){1}) + option(unbound, IPPROTO_IP, IP_FREEBIND));
    SHOW(bind(unbound, (void *)&own, sizeof own));
    SHOW(tcp_state(server));
    SHOW(tcp_state(client));
    SHOW(tcp_state(socket(AF_INET, SOCK_DGRAM, 0)));
    SHOW(connect(client, (void *)&address, sizeof address));
    int accepted = accept(server, NULL, NULL), written = 0, received = 0;
    SHOW(tcp_state(accepted));
    show_row("/proc/net/tcp", server);
    show_row("/proc/net/tcp", accepted);
    show_row("/proc/net/tcp", unbound);
    show_row("/proc/net/tcp6", server);
    show_row("/proc/net/udp", server);
    show_row("/proc/net/udp", bound(SOCK_DGRAM, "127.0.0.1", 0));
    SHOW(option(accepted, SOL_SOCKET, SO_RCVBUF));
    for (int count; (count = send(client, data, sizeof data, MSG_DONTWAIT)) > 0;) written += count;
    SHOW(written > 8192 && written < 100000);

    // The peer does not read, so `close` waits in vain. The data still arrives.
    struct timespec before, after;
    SHOW(SET(client, SOL_SOCKET, SO_LINGER, (struct linger){1, 1000}));
    clock_gettime(CLOCK_MONOTONIC, &before);
    repeat_alarm(note, 0);
    SHOW(close(client));
    repeat_alarm(SIG_IGN, 0);
    clock_gettime(CLOCK_MONOTONIC, &after);
    SHOW((after.tv_sec - before.tv_sec) * 1000000000L + after.tv_nsec - before.tv_nsec > 4000000);
    for (int count; (count = read(accepted, data, sizeof data)) > 0;) received += count;
    SHOW(received == written);
    SHOW(tcp_state(accepted));

    client = socket(AF_INET, SOCK_STREAM, 0);
    SHOW(connect(client, (void *)&address, sizeof address));
    accepted = accept(server, NULL, NULL);
    SHOW(connect(client, &(struct sockaddr){AF_UNSPEC}, sizeof address));
    SHOW(read(accepted, data, 1));

    SHOW(socketpair(AF_UNIX, SOCK_STREAM, 0, ends) + SET(ends[0], SOL_SOCKET, SO_SNDBUF, (int){8192}));
    SHOW(send(ends[0], data, sizeof data, MSG_DONTWAIT) < 20000);
}

// Only the loopback is the same on all machines.
static void interfaces(void) {
    struct ifaddrs *list;
    SHOW(getifaddrs(&list));
    for (struct ifaddrs *it = list; it; it = it->ifa_next) {
        if (strcmp(it->ifa_name, "lo") != 0 || it->ifa_addr->sa_family == AF_INET6) continue;
        printf("family %d, flags %x\n", it->ifa_addr->sa_family, it->ifa_flags);
        if (it->ifa_netmask) puts(inet_ntoa(((struct sockaddr_in *)it->ifa_netmask)->sin_addr));
    }
    char name[IF_NAMESIZE];
    SHOW(if_nametoindex("lo") + if_nametoindex("missing"));
    puts(if_indextoname(1, name));
    int any = socket(AF_INET, SOCK_DGRAM, 0);
    int commands[] = {SIOCGIFFLAGS, SIOCGIFADDR, SIOCGIFNETMASK, SIOCGIFBRDADDR, SIOCGIFHWADDR, SIOCGIFMTU};
    for (size_t index = 0; index < sizeof commands / sizeof *commands; index++) {
        struct ifreq request = {.ifr_name = "lo"};
        SHOW(ioctl(any, commands[index], &request) + *(long *)&request.ifr_addr);
    }
    SHOW(ioctl(any, SIOCGIFMTU, &(struct ifreq){.ifr_name = "missing"}));

    int routing = socket(AF_NETLINK, SOCK_RAW, NETLINK_ROUTE);
    struct { struct nlmsghdr header; struct ifinfomsg link; char rest[8000]; } answer;
    for (int index = 1; index < 2000000; index += 1000000) {
        struct { struct nlmsghdr header; struct ifinfomsg link; } request = {
            {sizeof request, RTM_GETLINK, NLM_F_REQUEST, 7}, {.ifi_index = index}};
        SHOW(write(routing, &request, sizeof request));
        SHOW(read(routing, &answer, sizeof answer) > 0);
        SHOW(answer.header.nlmsg_type * 100 + answer.header.nlmsg_seq * 10 + (answer.header.nlmsg_pid == getpid()));
        SHOW(*(int *)&answer.link);
    }
}

static char *repeat(const char *text, int times) {
    char *result = calloc(times + 1, strlen(text));
    while (times--) strcat(result, text);
    return result;
}

static void files(void) {
    struct stat status;
    char text[8] = "";
    SHOW(mkdir("a", 0777));
    SHOW(symlink("a/../a/file", "link"));
    int file = open("link", O_CREAT | O_RDWR, 0666), folder = open("a", O_DIRECTORY);
    SHOW(write(file, "hello", 5));
    SHOW(rename("a", "b"));
    SHOW(fstatat(folder, "file", &status, 0) + status.st_size);
    SHOW(open("link", O_RDONLY));
    SHOW(open("link", O_RDONLY | O_NOFOLLOW));
    SHOW(open("b/file/", O_RDONLY));
    SHOW(open("b/file/..", O_RDONLY));
    SHOW(rmdir("b/."));
    SHOW(symlink("loop", "loop") + open("loop", O_RDONLY));
    SHOW(open("loop", O_RDONLY));
    SHOW(open(repeat("x", 256), O_CREAT, 0666));
    SHOW(access(repeat("b/../", 819), F_OK));
    SHOW(access(repeat("./", 2048), F_OK));
    SHOW(mkdir("c", 0777));
    int removed = open("c", O_DIRECTORY), orphan = open("c/file", O_CREAT | O_WRONLY, 0666);
    SHOW(unlink("c/file") + rmdir("c"));
    SHOW(write(orphan, "lost", 4) + fsync(orphan));
    SHOW(openat(removed, "file", O_CREAT, 0666));

    struct flock lock = {.l_type = F_WRLCK, .l_start = 2, .l_len = 2};
    SHOW(fcntl(file, F_SETLK, &lock));
    SHOW(flock(file, LOCK_EX));
    SHOW(mkfifo("fifo", 0600));
    pid_t child = fork();
    if (child == 0) {
        SHOW(fcntl(file, F_SETLK, &lock));
        SHOW(fcntl(file, F_GETLK, &lock) + (lock.l_pid == getppid()));
        SHOW(flock(open("b/file", O_RDONLY), LOCK_SH | LOCK_NB));
        SHOW(mmap(NULL, 5, PROT_READ | PROT_WRITE, MAP_SHARED_VALIDATE | MAP_SYNC, file, 0));
        char *mapped = mmap(NULL, 5, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
        mapped[0] = 'j';
        _exit(write(open("fifo", O_WRONLY), "abc", 3));
    }
    int count = read(open("fifo", O_RDONLY), text, sizeof text);
    SHOW(status_of(child, 0) + count);
    SHOW(pread(file, text, 5, 0));
    puts(text);
}

static void *wait_forever(void *unused) {
    for (;;) pause();
}

// In Linux, this needs a user that has no other processes.
static void limits(void) {
    pthread_t thread;
    siginfo_t info;
    SHOW(setrlimit(RLIMIT_NPROC, &(struct rlimit){3, 3}));
    SHOW(pthread_create(&thread, NULL, wait_forever, NULL));
    pid_t child = fork();
    if (child == 0) _exit(0);
    SHOW(waitid(P_PID, child, &info, WEXITED | WNOWAIT));
    SHOW(fork());
    SHOW(pthread_create(&thread, NULL, wait_forever, NULL));
    SHOW(status_of(child, 0));
    SHOW(pthread_create(&thread, NULL, wait_forever, NULL));
}

int main(int count, char **arguments) {
    struct { const char *name; void (*run)(void); } parts[] = {
        {"processes", processes}, {"signals", signals}, {"memory", memory}, {"sockets", sockets}, {"files", files},
        {"datagrams", datagrams}, {"streams", streams}, {"interfaces", interfaces}, {"limits", limits}};
    program = arguments[0];
    setvbuf(stdout, NULL, _IOLBF, 0);
    for (size_t index = 0; count > 1 && index < sizeof parts / sizeof *parts; index++) {
        if (strcmp(arguments[1], parts[index].name) == 0) {
            parts[index].run();
            return 0;
        }
    }
    puts("child");
    return 5;
}
