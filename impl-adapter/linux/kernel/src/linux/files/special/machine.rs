//! The files in `/proc` and `/sys` that describe the machine; see proc(5) and sysfs(5). They agree with
//! the results of calls, and their counters depend only on virtual time.

use super::sockets::{self, Protocol};
use super::{Special, below, directory, text};
use crate::linux::calls::clock::Clock;
use crate::linux::calls::memory::MEMORY_SIZE;
use crate::linux::calls::system::{CLOCK_TICK, PROCESSORS, RELEASE};
use crate::linux::files::inotify::EVENTS_MAX;
use crate::linux::network::interfaces::{GATEWAY, Interface};
use crate::linux::network::options::BUFFER_SIZE_MAX;
use crate::linux::network::tcp::BUFFER_SIZE;
use crate::linux::{Kernel, Random, SECOND, arch};
use Content::{Computed, Fixed, Tree};
use libc::{AF_INET, AF_INET6};
use std::net::{IpAddr, Ipv4Addr};

enum Content {
    /// The text without its last line break.
    Fixed(&'static str),
    Computed(fn(&Kernel) -> String),
    /// A directory. The function gets the rest of the path.
    Tree(fn(&Kernel, &str) -> Option<Special>),
}

/// The directories follow from these paths.
static FILES: &[(&str, Content)] = &[
    ("/proc/cgroups", Fixed(CONTROLLERS)),
    ("/proc/cmdline", Fixed("root=/dev/vda rw")),
    ("/proc/cpuinfo", Computed(|_| lines((0..PROCESSORS).map(arch::describe_processor)))),
    ("/proc/diskstats", Fixed(" 254       0 vda 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0")),
    ("/proc/filesystems", Fixed("nodev\tsysfs\nnodev\ttmpfs\nnodev\tproc\nnodev\tcgroup2\n\text4")),
    ("/proc/loadavg", Computed(describe_load)),
    ("/proc/meminfo", Computed(describe_memory)),
    ("/proc/mounts", Computed(|_| list_mounts())),
    ("/proc/net/dev", Computed(list_traffic)),
    ("/proc/net/if_inet6", Fixed("00000000000000000000000000000001 01 80 10 80       lo")),
    ("/proc/net/igmp", Computed(list_groups)),
    (
        "/proc/net/igmp6",
        Fixed("1    lo              ff020000000000000000000000000001     1 0000000C 0"),
    ),
    ("/proc/net/netstat", Fixed("IpExt: InOctets OutOctets\nIpExt: 0 0")),
    ("/proc/net/route", Computed(list_routes)),
    ("/proc/net/tcp", Computed(|kernel| sockets::list(kernel, Protocol::Tcp, AF_INET))),
    ("/proc/net/tcp6", Computed(|kernel| sockets::list(kernel, Protocol::Tcp, AF_INET6))),
    ("/proc/net/udp", Computed(|kernel| sockets::list(kernel, Protocol::Udp, AF_INET))),
    ("/proc/net/udp6", Computed(|kernel| sockets::list(kernel, Protocol::Udp, AF_INET6))),
    ("/proc/stat", Computed(describe_activity)),
    ("/proc/swaps", Fixed("Filename\t\t\t\tType\t\tSize\t\tUsed\t\tPriority")),
    ("/proc/sys/fs/file-max", Fixed("9223372036854775807")),
    ("/proc/sys/fs/inotify/max_queued_events", Computed(|_| EVENTS_MAX.to_string())),
    ("/proc/sys/fs/nr_open", Fixed("1048576")),
    ("/proc/sys/fs/pipe-max-size", Fixed("1048576")),
    ("/proc/sys/kernel/cap_last_cap", Fixed("40")),
    ("/proc/sys/kernel/core_pattern", Fixed("core")),
    ("/proc/sys/kernel/core_uses_pid", Fixed("0")),
    ("/proc/sys/kernel/domainname", Fixed("(none)")),
    ("/proc/sys/kernel/hostname", Computed(Kernel::host_name)),
    ("/proc/sys/kernel/ngroups_max", Fixed("65536")),
    ("/proc/sys/kernel/osrelease", Fixed(RELEASE)),
    ("/proc/sys/kernel/ostype", Fixed("Linux")),
    ("/proc/sys/kernel/pid_max", Fixed("4194304")),
    ("/proc/sys/kernel/random/boot_id", Computed(|kernel| boot_id(&kernel.boot))),
    ("/proc/sys/kernel/random/entropy_avail", Fixed("256")),
    ("/proc/sys/kernel/random/uuid", Computed(new_uuid)),
    ("/proc/sys/kernel/shmall", Fixed("18446744073692774399")),
    ("/proc/sys/kernel/shmmax", Fixed("18446744073692774399")),
    ("/proc/sys/kernel/shmmni", Fixed("4096")),
    ("/proc/sys/kernel/tainted", Fixed("0")),
    ("/proc/sys/kernel/threads-max", Fixed("65536")),
    ("/proc/sys/kernel/version", Fixed("#1")),
    ("/proc/sys/net/core/rmem_default", Computed(|_| BUFFER_SIZE.to_string())),
    ("/proc/sys/net/core/rmem_max", Computed(|_| BUFFER_SIZE_MAX.to_string())),
    ("/proc/sys/net/core/somaxconn", Fixed("4096")),
    ("/proc/sys/net/core/wmem_default", Computed(|_| BUFFER_SIZE.to_string())),
    ("/proc/sys/net/core/wmem_max", Computed(|_| BUFFER_SIZE_MAX.to_string())),
    ("/proc/sys/net/ipv4/ip_local_port_range", Fixed("32768\t60999")),
    ("/proc/sys/net/ipv4/tcp_fastopen", Fixed("0")),
    ("/proc/sys/net/ipv4/tcp_keepalive_intvl", Fixed("75")),
    ("/proc/sys/net/ipv4/tcp_keepalive_probes", Fixed("9")),
    ("/proc/sys/net/ipv4/tcp_keepalive_time", Fixed("7200")),
    ("/proc/sys/net/ipv4/tcp_max_syn_backlog", Fixed("4096")),
    ("/proc/sys/net/ipv6/bindv6only", Fixed("0")),
    ("/proc/sys/net/ipv6/conf/all/disable_ipv6", Fixed("0")),
    ("/proc/sys/vm/max_map_count", Fixed("1048576")),
    ("/proc/sys/vm/nr_hugepages", Fixed("0")),
    ("/proc/sys/vm/overcommit_memory", Fixed("1")),
    ("/proc/sys/vm/swappiness", Fixed("0")),
    ("/proc/uptime", Computed(describe_uptime)),
    ("/proc/version", Computed(|_| format!("Linux version {RELEASE} #1"))),
    ("/proc/vmstat", Fixed("pgpgin 0\npgpgout 0\npswpin 0\npswpout 0\npgfault 0\npgmajfault 0")),
    ("/sys/class/net", Tree(interface_file)),
    ("/sys/devices/system/clocksource/clocksource0/available_clocksource", Fixed("kvm-clock ")),
    ("/sys/devices/system/clocksource/clocksource0/current_clocksource", Fixed("kvm-clock")),
    ("/sys/devices/system/cpu", Tree(processor_file)),
    ("/sys/devices/system/node/node0/cpulist", Fixed("0-1")),
    ("/sys/devices/system/node/online", Fixed("0")),
    ("/sys/devices/system/node/possible", Fixed("0")),
    ("/sys/fs/cgroup/cgroup.controllers", Fixed("cpuset cpu io memory pids")),
    ("/sys/fs/cgroup/cpuset.cpus.effective", Fixed("0-1")),
    ("/sys/fs/cgroup/cpuset.mems.effective", Fixed("0")),
    (
        "/sys/kernel/mm/transparent_hugepage/defrag",
        Fixed("always defer defer+madvise madvise [never]"),
    ),
    ("/sys/kernel/mm/transparent_hugepage/enabled", Fixed("always madvise [never]")),
    ("/sys/kernel/mm/transparent_hugepage/hpage_pmd_size", Fixed("2097152")),
];

const CONTROLLERS: &str = "#subsys_name\thierarchy\tnum_cgroups\tenabled\ncpuset\t0\t1\t1\ncpu\t0\t1\t1\n\
                           cpuacct\t0\t1\t1\nblkio\t0\t1\t1\nmemory\t0\t1\t1\npids\t0\t1\t1";

/// The source, the place and the type of each file system.
pub(super) const MOUNTS: [(&str, &str, &str); 5] = [
    ("/dev/vda", "/", "ext4"),
    ("proc", "/proc", "proc"),
    ("sysfs", "/sys", "sysfs"),
    ("cgroup2", "/sys/fs/cgroup", "cgroup2"),
    ("tmpfs", "/dev/shm", "tmpfs"),
];

/// The file or the directory with this canonical path.
pub(super) fn find(kernel: &Kernel, path: &str) -> Option<Special> {
    let mut names = Vec::new();
    for (known, content) in FILES {
        match (content, below(path, known)) {
            (Fixed(lines), Some("")) => return Some(text(lines)),
            (Computed(compute), Some("")) => return Some(text(compute(kernel))),
            (Tree(find), Some(rest)) => return find(kernel, rest),
            _ => names.extend(below(known, path).and_then(|rest| rest.split('/').nth(1))),
        }
    }
    names.dedup();
    (!names.is_empty()).then(|| directory(&names))
}

pub(super) fn lines(lines: impl IntoIterator<Item = String>) -> String {
    lines.into_iter().collect::<Vec<_>>().join("\n")
}

fn uuid(seed: u64) -> String {
    let mut random = Random(seed);
    let [a, b, c, d, e] = [32, 16, 12, 12, 48].map(|bits| random.next() >> (64 - bits));
    format!("{a:08x}-{b:04x}-4{c:03x}-8{d:03x}-{e:012x}")
}

fn boot_id(boot: &crate::Boot) -> String {
    uuid(u64::from(boot.past.reboots) << 8 | u64::from(boot.node))
}

fn new_uuid(kernel: &Kernel) -> String {
    uuid(Random(kernel.boot.seed ^ kernel.clocks.now).next() ^ u64::from(kernel.event.calls))
}

fn processor_file(_: &Kernel, name: &str) -> Option<Special> {
    let Some(rest) = name.strip_prefix("/cpu") else {
        return match name {
            "" => Some(directory(&["cpu0", "cpu1", "online", "possible", "present"])),
            "/online" | "/possible" | "/present" => Some(text("0-1")),
            _ => None,
        };
    };
    let (index, rest) = rest.split_once('/').unwrap_or((rest, ""));
    let index = index.parse().ok().filter(|index: &u64| *index < PROCESSORS)?;
    Some(match rest {
        "" => directory(&["topology"]),
        "topology" => directory(&["core_id", "physical_package_id", "thread_siblings_list"]),
        "topology/core_id" | "topology/thread_siblings_list" => text(index),
        "topology/physical_package_id" => text(0),
        _ => return None,
    })
}

fn describe_memory(_: &Kernel) -> String {
    const UNUSED: &str = "Buffers Cached SwapCached Active Inactive SwapTotal SwapFree Dirty Writeback \
                          Mapped Shmem Slab SReclaimable";
    let total = MEMORY_SIZE >> 10;
    let sizes = [("MemTotal", total), ("MemFree", total / 2), ("MemAvailable", total / 2)];
    let sizes = sizes.into_iter().chain(UNUSED.split(' ').map(|name| (name, 0)));
    let sizes = sizes.chain([("Hugepagesize", 2048)]);
    lines(sizes.map(|(name, size)| format!("{:<16}{size:>8} kB", format!("{name}:"))))
}

fn describe_load(kernel: &Kernel) -> String {
    let last = kernel.threads.all.iter().map(|thread| thread.id).max().unwrap_or(0);
    format!("0.00 0.00 0.00 1/{} {last}", kernel.threads.all.len())
}

fn describe_uptime(kernel: &Kernel) -> String {
    let ticks = kernel.read_clock(Clock::Monotonic) / CLOCK_TICK;
    let [up, idle] = [ticks, PROCESSORS * ticks].map(|it| format!("{}.{:02}", it / 100, it % 100));
    format!("{up} {idle}")
}

/// The processors count as idle, because computing takes no time.
fn describe_activity(kernel: &Kernel) -> String {
    let uptime = kernel.read_clock(Clock::Monotonic);
    let times = |count: u64| format!("0 0 0 {} 0 0 0 0 0 0", count * (uptime / CLOCK_TICK));
    format!(
        "cpu  {}\n{}\nintr 0\nctxt 0\nbtime {}\nprocesses {}\nprocs_running 1\nprocs_blocked 0",
        times(PROCESSORS),
        lines((0..PROCESSORS).map(|index| format!("cpu{index} {}", times(1)))),
        kernel.read_clock(Clock::Wall).saturating_sub(uptime) / SECOND,
        kernel.processes.all.len(),
    )
}

fn list_mounts() -> String {
    lines(MOUNTS.map(|(source, place, kind)| format!("{source} {place} {kind} rw,relatime 0 0")))
}

fn interface_file(kernel: &Kernel, name: &str) -> Option<Special> {
    let mut parts = name.splitn(3, '/').skip(1);
    let Some(name) = parts.next() else {
        return Some(directory(&Interface::ALL.map(Interface::name)));
    };
    let interface = Interface::with_name(name.as_bytes())?;
    let address = interface.hardware_address(kernel.boot.node);
    Some(match parts.next().unwrap_or("") {
        "" => directory(&["address", "carrier", "flags", "ifindex", "mtu", "operstate", "type"]),
        "address" => text(address.map(|byte| format!("{byte:02x}")).join(":")),
        "carrier" => text(1),
        "flags" => text(format!("{:#x}", interface.flags() & !libc::IFF_RUNNING & 0xffff)),
        "ifindex" => text(interface as i32),
        "mtu" => text(interface.mtu()),
        "operstate" => text(if interface == Interface::Loopback { "unknown" } else { "up" }),
        "type" => text(interface.hardware_type()),
        _ => return None,
    })
}

fn list_traffic(_: &Kernel) -> String {
    const HEAD: &str = "Inter-|   Receive                                                |  Transmit\n \
                        face |bytes    packets errs drop fifo frame compressed multicast\
                        |bytes    packets errs drop fifo colls carrier compressed";
    let rows = Interface::ALL.map(|it| format!("{:>6}:{}", it.name(), " 0".repeat(16)));
    format!("{HEAD}\n{}", lines(rows))
}

/// The bytes of an address, printed as a number of this processor.
fn hex(address: Ipv4Addr) -> String {
    format!("{:08X}", u32::from_ne_bytes(address.octets()))
}

fn list_groups(kernel: &Kernel) -> String {
    let mut rows =
        vec!["Idx\tDevice    : Count Querier\tGroup    Users Timer\tReporter".to_owned()];
    for interface in Interface::ALL {
        let groups = kernel.groups_on(interface).into_iter().filter_map(|group| match group {
            IpAddr::V4(group) => Some(format!("\t\t\t\t{}     1 0:00000000\t\t0", hex(group))),
            IpAddr::V6(_) => None,
        });
        let groups: Vec<String> = groups.collect();
        let index = interface as i32;
        rows.push(format!("{index}\t{:<10}: {:>5}      V3", interface.name(), groups.len()));
        rows.extend(groups);
    }
    lines(rows)
}

fn list_routes(_: &Kernel) -> String {
    let link = Interface::Ethernet;
    let name = link.name();
    format!(
        "Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT\n\
         {name}\t00000000\t{}\t0003\t0\t0\t0\t00000000\t0\t0\t0\n\
         {name}\t{}\t00000000\t0001\t0\t0\t0\t{}\t0\t0\t0",
        hex(GATEWAY),
        hex(link.network()),
        hex(link.mask()),
    )
}
