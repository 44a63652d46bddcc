//! Refuses calls whose arguments are invalid in any state of the machine, before their handlers run. Programs probe
//! for features with such calls, so accepting one can make a program rely on something that does not exist.

#![expect(non_upper_case_globals, reason = "libc names the calls")]

use super::arguments::Call;
use super::descriptors::{Descriptor, OpenFlags};
use crate::linux::{Kernel, arch};
use Rule::{
    AtLeast, AtMost, Exclusive, Flags, MaskSize, NoNull, Offset, Opened, SetSize, TransferFlags,
};
use libc::*;
use schism_linux_trap::Errno;

/// A condition for the argument with an index. A call that breaks it fails with `EINVAL`, unless noted.
#[derive(Clone, Copy)]
enum Rule {
    /// It has no other bits than these.
    Flags(usize, i32),
    /// It does not have all of these bits.
    Exclusive(usize, i32),
    /// For an `int`.
    AtLeast(usize, i32),
    /// For an `unsigned int`.
    AtMost(usize, i32),
    /// It is an `off_t` that is not negative.
    Offset(usize),
    /// It is the size of a set of signals.
    SetSize(usize),
    /// The same, unless the argument before it is null.
    MaskSize(usize),
    /// Holds the error for a null pointer.
    NoNull(usize, Errno),
    /// It is a descriptor without `O_PATH`, or else the call fails with `EBADF`.
    Opened(usize),
    /// It has only flags that `preadv2` knows, or else the call fails with `EOPNOTSUPP`.
    TransferFlags(usize),
}

const CREATION: i32 = O_CLOEXEC | O_NONBLOCK;
const LOOKUP: i32 = AT_SYMLINK_NOFOLLOW | AT_EMPTY_PATH;
const STATUS: i32 = LOOKUP | AT_NO_AUTOMOUNT | AT_STATX_SYNC_TYPE;
const TRANSFER: i32 = RWF_HIPRI | RWF_DSYNC | RWF_SYNC | RWF_NOWAIT | RWF_APPEND;
const SET_SIZE: u64 = 8;
/// The bits of the type of a socket.
const SOCKET_TYPES: i32 = 0xf;

const fn file_rules(call: &Call) -> &'static [Rule] {
    const MEMORY_FILE: i32 = (MFD_CLOEXEC | MFD_ALLOW_SEALING | MFD_HUGETLB) as i32 | 0x3f << 26;
    match call.number {
        SYS_preadv2 | SYS_pwritev2 => &[TransferFlags(5)],
        SYS_newfstatat => &[Flags(3, STATUS)],
        SYS_statx => {
            &[Flags(2, STATUS), Exclusive(2, AT_STATX_SYNC_TYPE), Exclusive(3, STATX__RESERVED)]
        }
        SYS_fchmodat2 | SYS_utimensat => &[Flags(3, LOOKUP)],
        SYS_fchownat | SYS_execveat => &[Flags(4, LOOKUP)],
        SYS_faccessat2 => &[Flags(3, LOOKUP | AT_EACCESS)],
        SYS_linkat => &[Flags(4, AT_SYMLINK_FOLLOW | AT_EMPTY_PATH)],
        SYS_memfd_create => &[Flags(1, MEMORY_FILE)],
        SYS_fadvise64 => &[Opened(0), Offset(2), AtMost(3, POSIX_FADV_NOREUSE)],
        SYS_sync_file_range => &[Opened(0), Offset(1), Offset(2), Flags(3, 0b111)],
        SYS_fchmod | SYS_fchown | SYS_ioctl | SYS_flock | SYS_lseek | SYS_ftruncate
        | SYS_getdents64 | SYS_readahead | SYS_fgetxattr | SYS_fsetxattr | SYS_flistxattr
        | SYS_fremovexattr => &[Opened(0)],
        SYS_epoll_ctl => &[Opened(0), Opened(2)],
        SYS_mmap if call.arguments[3] as i32 & MAP_ANONYMOUS == 0 => &[Opened(4)],
        SYS_splice => &[Flags(5, 0xf)],
        SYS_tee | SYS_vmsplice => &[Flags(3, 0xf)],
        _ => &[],
    }
}

const fn rules(call: &Call) -> &'static [Rule] {
    const RANDOM: i32 = (GRND_RANDOM | GRND_INSECURE) as i32;
    match call.number {
        SYS_futex => match call.arguments[1] as i32 & FUTEX_CMD_MASK {
            FUTEX_REQUEUE | FUTEX_CMP_REQUEUE => &[AtLeast(2, 0), AtLeast(3, 0)],
            _ => &[],
        },
        SYS_timerfd_create => &[Flags(1, CREATION)],
        SYS_timerfd_settime => {
            &[NoNull(2, EFAULT), Flags(1, TFD_TIMER_ABSTIME | TFD_TIMER_CANCEL_ON_SET)]
        }
        SYS_timer_settime => &[NoNull(2, EINVAL)],

        SYS_eventfd2 => &[Flags(1, CREATION | EFD_SEMAPHORE)],
        SYS_socket | SYS_socketpair => &[Flags(1, CREATION | SOCKET_TYPES)],
        SYS_accept => &[Opened(0)],
        SYS_accept4 => &[Opened(0), Flags(3, CREATION)],
        SYS_setsockopt => &[AtLeast(4, 0)],
        SYS_ppoll => &[MaskSize(4)],
        SYS_epoll_pwait | SYS_epoll_pwait2 => &[MaskSize(5)],

        SYS_rt_sigaction | SYS_rt_sigprocmask | SYS_rt_sigtimedwait => &[SetSize(3)],
        SYS_rt_sigsuspend => &[SetSize(1), NoNull(0, EFAULT)],
        SYS_rt_sigpending => &[AtMost(1, SET_SIZE as i32)],
        arch::SYS_signalfd => &[SetSize(2)],
        SYS_signalfd4 => &[SetSize(2), Flags(3, CREATION)],
        SYS_tkill => &[AtLeast(0, 1)],
        SYS_tgkill | SYS_rt_tgsigqueueinfo => &[AtLeast(0, 1), AtLeast(1, 1)],

        SYS_getrandom => &[Flags(2, RANDOM | GRND_NONBLOCK as i32), Exclusive(2, RANDOM)],
        SYS_mlock2 => &[Flags(2, MLOCK_ONFAULT as i32)],
        SYS_mlockall => &[Flags(0, MCL_CURRENT | MCL_FUTURE | MCL_ONFAULT), AtLeast(0, 1)],
        SYS_getpriority | SYS_setpriority => &[AtMost(0, PRIO_USER as i32)],
        SYS_sched_getscheduler | SYS_sched_rr_get_interval => &[AtLeast(0, 0)],
        SYS_sched_getparam | SYS_sched_setparam => &[AtLeast(0, 0), NoNull(1, EINVAL)],
        SYS_sched_setscheduler => &[AtLeast(0, 0), AtLeast(1, 0), NoNull(2, EINVAL)],
        SYS_sched_setattr => &[AtLeast(0, 0), NoNull(1, EINVAL), Flags(2, 0)],
        SYS_sched_getattr => &[AtLeast(0, 0), NoNull(1, EINVAL), Flags(3, 0)],
        _ => file_rules(call),
    }
}

impl Kernel {
    pub(crate) fn check_arguments(&self, call: &Call) -> Result<(), Errno> {
        rules(call).iter().try_for_each(|rule| self.check_rule(*rule, &call.arguments))
    }

    fn check_rule(&self, rule: Rule, arguments: &[u64; 6]) -> Result<(), Errno> {
        let int = |index: usize| arguments[index] as i32;
        let is_opened = |index| {
            let object = self.descriptors.find(Descriptor(int(index)));
            object.is_ok_and(|id| !self.descriptors[id].flags.has(OpenFlags::PATH_ONLY))
        };
        let (holds, error) = match rule {
            Flags(index, known) => (int(index) & !known == 0, EINVAL),
            Exclusive(index, bits) => (int(index) & bits != bits, EINVAL),
            AtLeast(index, bound) => (int(index) >= bound, EINVAL),
            AtMost(index, bound) => ((0..=bound).contains(&int(index)), EINVAL),
            Offset(index) => (arguments[index].cast_signed() >= 0, EINVAL),
            SetSize(index) => (arguments[index] == SET_SIZE, EINVAL),
            MaskSize(index) => (arguments[index - 1] == 0 || arguments[index] == SET_SIZE, EINVAL),
            NoNull(index, error) => (arguments[index] != 0, error),
            Opened(index) => (is_opened(index), EBADF),
            TransferFlags(index) => (int(index) & !TRANSFER == 0, EOPNOTSUPP),
        };
        if holds { Ok(()) } else { Err(error) }
    }
}
