//! Puts the kernel's survey of a machine into words: warnings, the places where threads wait, and sorts of resources.

use schism::NodeId;
use schism_core::warning::{PeerWait, Survey, SurveyScope, Warning, WarningKind, Weight, Workers};
use schism_linux_kernel::survey::{self as kernel, Blocker, BusyLoop, Resources, ThreadState};
use schism_linux_kernel::{Clocks, Frame, Input, Machine, Output, Stack, own_functions};
use schism_linux_types::node_at;
use std::collections::BTreeMap;
use std::time::Duration;

/// The number of places that are shown for one node, and the number of calls for each.
const WAITS_MAX: usize = 4;
const CALLS_MAX: usize = 3;
/// Servers begin a file with such a word at each start or election, and keep it on purpose.
const LOG_WORDS: &str =
    "log logs wal xlog binlog journal snap snapshot snapshots segment history archive sst ldb vlog";
/// A file with such a word in its name is not kept on purpose.
const TEMPORARY_WORDS: &str = "tmp temp part partial";

type Threads = BTreeMap<i32, ThreadState>;

/// `None` if the kernel is lost.
pub(crate) fn survey(machine: &mut Machine, node: NodeId, scope: SurveyScope) -> Option<Survey> {
    let wanted = match scope {
        SurveyScope::Resources => kernel::SurveyScope::Resources,
        SurveyScope::Warnings => kernel::SurveyScope::Deadlocks,
        SurveyScope::Locks => kernel::SurveyScope::Locks,
        SurveyScope::Threads => kernel::SurveyScope::Threads,
    };
    let outputs = machine.step(Clocks::default(), &[Input::Survey(wanted)]).outputs;
    let kernel::Survey {
        resources,
        busy_loops,
        busy_for,
        standing_threads,
        standing_processes,
        drops_stop_signal,
        listens,
        mut threads,
        deadlocks,
        connections,
        peer_waits,
    } = outputs.into_iter().find_map(|output| match output {
        Output::Survey(survey) => Some(*survey),
        _ => None,
    })?;
    forget_false_owners(&mut threads);
    let deadlocks = deadlocks.iter().filter_map(|ids| describe_deadlock(node, ids, &threads));
    Some(Survey {
        resources: resources.as_ref().map(sort_resources).unwrap_or_default(),
        warnings: busy_loops.iter().map(|it| describe_loop(node, it)).chain(deadlocks).collect(),
        waits: if scope == SurveyScope::Warnings { Vec::new() } else { describe_waits(&threads) },
        busy_for: busy_for.map(Duration::from_nanos),
        workers: Workers { threads: standing_threads, processes: standing_processes },
        drops_stop_signal,
        listens,
        slowed_computation: None,
        connections,
        peer_waits: peer_waits.iter().filter_map(describe_peer_wait).collect(),
    })
}

/// The data beside another kind of lock can look like an owner. So a thread that does not exist counts as one only if
/// the stack shows a mutex.
fn forget_false_owners(threads: &mut Threads) {
    let ids: Vec<i32> = threads.keys().copied().collect();
    for thread in threads.values_mut() {
        if matches!(thread.blocker, Some(Blocker::Owner(owner)) if !ids.contains(&owner))
            && !thread.stack.frames().iter().any(|it| it.function.contains("pthread_mutex"))
        {
            thread.blocker = None;
        }
    }
}

/// Empty for a thread of a Go program, whose frame pointers can lead into a goroutine that it no longer runs.
fn reliable_frames(stack: &Stack) -> Vec<Frame> {
    const GO_PREFIXES: [&str; 4] = ["runtime.", "runtime/", "internal/", "syscall."];
    let frames = stack.frames();
    let is_go = |frame: &Frame| GO_PREFIXES.into_iter().any(|it| frame.function.starts_with(it));
    if frames.iter().any(is_go) { Vec::new() } else { frames }
}

/// The innermost calls of the program itself; `None` if the thread runs only code of its runtime.
fn own_place(stack: &Stack) -> Option<String> {
    let frames = reliable_frames(stack);
    let calls = frames.iter().filter(|it| it.is_own()).take(CALLS_MAX).map(Frame::describe);
    Some(calls.collect::<Vec<String>>().join(" < ")).filter(|text| !text.is_empty())
}

fn place(stack: &Stack) -> String {
    let innermost = || reliable_frames(stack).first().map(Frame::describe);
    own_place(stack).or_else(innermost).unwrap_or_else(|| "unknown code".to_owned())
}

fn innermost_function(stack: &Stack) -> Option<String> {
    own_functions(&reliable_frames(stack)).into_iter().next()
}

fn describe_loop(node: NodeId, found: &BusyLoop) -> Warning {
    let (time, place) = (Duration::from_nanos(found.time), place(&found.stack));
    let text = format!("has a thread that spins for at least {time:?} without waiting, in {place}");
    // The inner calls change within each round, so the function with which the thread began names the loop.
    let outermost = reliable_frames(&found.stack).into_iter().rfind(Frame::is_own);
    Warning::new(WarningKind::BusyLoop, node, outermost.unwrap_or_default().function, text)
}

fn describe_peer_wait(wait: &kernel::PeerWait) -> Option<PeerWait> {
    Some(PeerWait {
        peer: NodeId(node_at(wait.peer.ip())?.into()),
        port: wait.peer.port(),
        connection: wait.connection,
        is_only_user: wait.is_only_user,
        thread: format!("thread {} waits in {}", wait.thread, place(&wait.stack)),
    })
}

fn describe_deadlock(node: NodeId, ids: &[i32], threads: &Threads) -> Option<Warning> {
    let (mut functions, mut details) = (Vec::new(), Vec::new());
    for id in ids {
        let thread = threads.get(id)?;
        let awaited = describe_blocker(*id, thread.blocker?, threads);
        details.push(format!("thread {id} waits in {} for {awaited}", place(&thread.stack)));
        functions.extend(innermost_function(&thread.stack));
    }
    functions.sort_unstable();
    functions.dedup();
    let text = match ids.len() {
        1 => "has a thread that waits for a mutex which no thread can release".to_owned(),
        count => format!("has {count} threads that wait for each other"),
    };
    let warning = Warning::new(WarningKind::Deadlock, node, functions.join(", "), text);
    Some(warning.with_details(details).with_weight(Weight::Proof))
}

fn describe_blocker(waiter: i32, blocker: Blocker, threads: &Threads) -> String {
    match blocker {
        Blocker::Joined(id) => format!("the end of thread {id}"),
        Blocker::Owner(id) if id == waiter => "a mutex that it holds itself".to_owned(),
        Blocker::Owner(id) if threads.contains_key(&id) => {
            format!("a mutex that thread {id} holds")
        }
        Blocker::Owner(id) => format!("a mutex that thread {id} held when it ended"),
    }
}

/// A sentence for the threads at each place. Those that hold or want a lock come first.
fn describe_waits(threads: &Threads) -> Vec<String> {
    let mut groups: BTreeMap<(u8, bool, String), Vec<i32>> = BTreeMap::new();
    for (id, thread) in threads {
        let is_owner = threads.values().any(|it| it.blocker == Some(Blocker::Owner(*id)));
        let rank = match thread.blocker {
            _ if is_owner => 0,
            Some(Blocker::Owner(_)) => 1,
            _ if own_place(&thread.stack).is_none() => continue,
            _ if thread.awaits_futex || thread.call.is_none() => 2,
            _ => 3,
        };
        let awaited = match (thread.blocker, &thread.call) {
            (Some(blocker), _) => format!(" for {}", describe_blocker(*id, blocker, threads)),
            _ if thread.awaits_futex => " for a lock or a condition variable".to_owned(),
            (_, Some(call)) => format!(" for `{call}` to return"),
            (_, None) => String::new(),
        };
        let text = place(&thread.stack) + &awaited;
        groups.entry((rank, thread.call.is_some(), text)).or_default().push(*id);
    }
    let describe = |((_, waits, text), ids): (&(u8, bool, String), &Vec<i32>)| {
        let verb = if *waits { "wait" } else { "run" };
        match ids.len() - 1 {
            0 => format!("thread {} {verb}s in {text}", ids[0]),
            others => format!("thread {} and {others} more {verb} in {text}", ids[0]),
        }
    };
    let mut lines: Vec<String> = groups.iter().take(WAITS_MAX).map(describe).collect();
    let hidden: usize = groups.values().skip(WAITS_MAX).map(Vec::len).sum();
    lines.extend((hidden > 0).then(|| format!("threads at other places: {hidden}")));
    lines
}

fn sort_resources(resources: &Resources) -> BTreeMap<(WarningKind, String), u64> {
    let amounts = [
        (WarningKind::DescriptorLeak, "open sockets", resources.sockets),
        (WarningKind::DescriptorLeak, "open files", resources.other_descriptors),
        (WarningKind::ThreadLeak, "threads", resources.threads),
        (WarningKind::MemoryLeak, "mapped memory", resources.memory),
    ];
    let mut sorted = BTreeMap::from(amounts.map(|(kind, sort, it)| ((kind, sort.to_owned()), it)));
    for sort in resources.files.iter().filter_map(|path| sort_of_file(path)) {
        *sorted.entry((WarningKind::FileLeak, sort)).or_default() += 1;
    }
    sorted
}

/// The words for all files with a similar name; `None` for a log or a snapshot.
fn sort_of_file(path: &str) -> Option<String> {
    let has = |text: &str, wanted: &str| {
        let mut words = text.split(|letter: char| !letter.is_ascii_alphabetic());
        words.any(|word| wanted.split(' ').any(|it| it.eq_ignore_ascii_case(word)))
    };
    let name = path.rsplit('/').next()?;
    if has(path, LOG_WORDS) && !has(name, TEMPORARY_WORDS) {
        return None;
    }
    // The rest of a name is often random, and so is all of one without such a prefix.
    let prefix = name.split_once('-').map(|(word, _)| word);
    Some(match prefix.filter(|word| word.chars().all(|letter| letter.is_ascii_lowercase())) {
        Some(word) => format!("files named `{word}-*`"),
        None => "files".to_owned(),
    })
}
