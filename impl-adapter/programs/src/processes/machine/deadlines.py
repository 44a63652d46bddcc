"""Waits for 20 ms of the wall clock in each way that libc has. Fails if a wait is shorter, or never ends."""
import ctypes, os, platform, signal, threading, time

libc = ctypes.CDLL(None)
REALTIME, ABSOLUTE = 0, 1
FUTEX = {"x86_64": 202, "aarch64": 98}[platform.machine()]


def new():
    return ctypes.create_string_buffer(64)


def locked(lock="pthread_mutex_lock"):
    """A lock that another thread has taken."""
    result = new()
    thread = threading.Thread(target=getattr(libc, lock), args=[result])
    thread.start()
    thread.join()
    return result


def timer(until):
    return (ctypes.c_long * 4)(0, 0, *until)


def timerfd(until):
    file = libc.timerfd_create(REALTIME, 0)
    libc.timerfd_settime(file, ABSOLUTE, timer(until), None)
    os.read(file, 8)


def posix_timer(until):
    name = ctypes.c_void_p()
    libc.timer_create(REALTIME, None, ctypes.byref(name))
    libc.timer_settime(name, ABSOLUTE, timer(until), None)
    signal.sigwait([signal.SIGALRM])


signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGALRM])
limit = threading.Timer(30, os._exit, [1])
limit.daemon = True
limit.start()
sleeper, writer = ctypes.c_ulong(), "pthread_rwlock_wrlock"
libc.pthread_create(ctypes.byref(sleeper), None, libc.pause, None)
waits = {
    "timerfd_settime": timerfd,
    "timer_settime": posix_timer,
    "clock_nanosleep": lambda until: libc.clock_nanosleep(REALTIME, ABSOLUTE, until, None),
    "futex": lambda until: libc.syscall(FUTEX, new(), 9 | 256, 0, until, None, -1),
}
for name, arguments in {
    "pthread_cond_timedwait": [new(), locked()],
    "pthread_cond_clockwait": [new(), locked(), REALTIME],
    "pthread_mutex_timedlock": [locked()],
    "pthread_mutex_clocklock": [locked(), REALTIME],
    "pthread_rwlock_timedrdlock": [locked(writer)],
    "pthread_rwlock_timedwrlock": [locked(writer)],
    "pthread_rwlock_clockrdlock": [locked(writer), REALTIME],
    "pthread_rwlock_clockwrlock": [locked(writer), REALTIME],
    "pthread_timedjoin_np": [sleeper, None],
    "pthread_clockjoin_np": [sleeper, None, REALTIME],
    "sem_timedwait": [new()],
    "sem_clockwait": [new(), REALTIME],
    "cnd_timedwait": [new(), locked()],
    "mtx_timedlock": [locked()],
}.items():
    waits[name] = lambda until, name=name, arguments=arguments: getattr(libc, name)(*arguments, until)

for name, wait in waits.items():
    print(name, flush=True)
    until, began = (ctypes.c_long * 2)(), time.monotonic()
    libc.timespec_get(until, 1)
    until[:] = divmod(until[0] * 10**9 + until[1] + 20_000_000, 10**9)
    wait(until)
    assert time.monotonic() - began >= 0.019
