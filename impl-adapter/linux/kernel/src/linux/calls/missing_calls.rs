//! Decides each system call that the kernel does not simulate. The manual links to this list.
//!
//! If an ordinary user gets an error on some real Linux, such as one in a container, programs are ready for that. So
//! the call gets this error, and the run goes on.

use super::name_of;
use crate::linux::{CallResult, Kernel, fail, unsupported};
use Answer::{Denied, Hidden, Silent, Unknown};
use libc::{EINTR, EINVAL, ENOSYS, EOPNOTSUPP, EPERM};
use schism_linux_trap::Errno;

/// The number of `cachestat`, from Linux 6.5.
const FIRST_LATER_CALL: i64 = 451;

#[derive(Clone, Copy)]
enum Answer {
    /// An error that needs no remark: either each Linux returns it, or libc then uses an equal call.
    Silent(Errno),
    /// See [`Kernel::deny`].
    Denied(Errno),
    /// See [`Kernel::hide`]. Holds the name of the feature.
    Hidden(&'static str, Errno),
    /// The run has no verdict, since a program that ignores an error would lose its messages.
    Unknown(&'static str),
}

const MISSING_CALLS: &[(&str, Answer)] = &[
    // These need privileges.
    ("mount umount2 sethostname setdomainname reboot", Silent(EPERM)),
    (
        "acct swapon swapoff pivot_root vhangup iopl ioperm init_module finit_module delete_module \
         kexec_load kexec_file_load quotactl quotactl_fd lookup_dcookie open_by_handle_at \
         open_tree move_mount fsopen fsconfig fsmount fspick mount_setattr",
        Denied(EPERM),
    ),
    // A setting of the kernel or the filter of a container forbids these.
    (
        "perf_event_open bpf userfaultfd syslog unshare setns personality adjtimex clock_adjtime \
         add_key request_key keyctl fanotify_init fanotify_mark name_to_handle_at kcmp \
         process_vm_readv process_vm_writev process_madvise process_mrelease pidfd_getfd \
         get_robust_list move_pages migrate_pages",
        Denied(EPERM),
    ),
    ("clone3 rseq get_mempolicy set_mempolicy mbind pkey_alloc", Silent(ENOSYS)),
    ("io_uring_setup io_uring_enter io_uring_register", Hidden("io_uring", ENOSYS)),
    // A kernel may be older than these, or be built without them.
    (
        "landlock_create_ruleset landlock_add_rule landlock_restrict_self seccomp memfd_secret \
         pkey_mprotect pkey_free futex_waitv io_pgetevents set_mempolicy_home_node modify_ldt",
        Denied(ENOSYS),
    ),
    // These are obsolete, or were never implemented.
    (
        "remap_file_pages set_thread_area get_thread_area uselib ustat sysfs _sysctl \
         create_module get_kernel_syms query_module nfsservctl getpmsg putpmsg afs_syscall tuxcall \
         security vserver epoll_ctl_old epoll_wait_old",
        Denied(ENOSYS),
    ),
    (
        "getxattr lgetxattr fgetxattr listxattr llistxattr flistxattr setxattr lsetxattr fsetxattr \
         removexattr lremovexattr fremovexattr",
        Hidden("extended attributes of files", EOPNOTSUPP),
    ),
    // Linux cannot cancel requests for files.
    ("io_cancel", Silent(EINVAL)),
    ("restart_syscall", Silent(EINTR)),
    (
        "msgget msgsnd msgrcv msgctl mq_open mq_unlink mq_timedsend mq_timedreceive mq_notify \
         mq_getsetattr",
        Unknown("for a message queue"),
    ),
];

fn find_answer(name: &str) -> Option<Answer> {
    let row = MISSING_CALLS.iter().find(|(names, _)| names.split(' ').any(|own| own == name));
    row.map(|(_, answer)| *answer)
}

impl Kernel {
    pub(crate) fn answer_missing_call(&mut self, number: i64) -> CallResult<u64> {
        let name = name_of(number);
        match find_answer(&name) {
            Some(Silent(error)) => fail(error),
            Some(Denied(error)) => self.deny(format!("`{name}`"), error),
            Some(Hidden(feature, error)) => self.hide(feature, error),
            Some(Unknown(detail)) => unsupported(detail),
            // It is newer than the version that `uname` reports, so programs do without it.
            None if number >= FIRST_LATER_CALL => {
                self.hide(&format!("`{name}` of a later Linux"), ENOSYS)
            }
            None => self.deny(format!("`{name}`"), ENOSYS),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    fn listed_names() -> impl Iterator<Item = &'static str> {
        MISSING_CALLS.iter().flat_map(|(names, _)| names.split(' '))
    }

    #[test]
    fn each_call_is_either_simulated_or_listed_once() {
        let words =
            include_str!("../calls.rs").split(|it: char| !it.is_alphanumeric() && it != '_');
        let simulated: BTreeSet<&str> = words.filter_map(|it| it.strip_prefix("SYS_")).collect();
        let mut decided: Vec<&str> = simulated.into_iter().chain(listed_names()).collect();
        decided.retain(|name| *name != "fchmodat2");
        decided.sort_unstable();
        // Linux has no calls for programs between these ranges.
        let mut all: Vec<String> = (0..=334).chain(424..FIRST_LATER_CALL).map(name_of).collect();
        all.sort_unstable();
        assert_eq!(decided, all);
    }
}
