//! Finds races between threads. Shuttle runs the threads in many orders, and the history checker says
//! whether one thread alone could have given the same answers.

use crossbeam_queue::SegQueue;
use schism_history::consistency::{self, ConsistencyFinding, ConsistencyModel};
use schism_history::history::{History, Outcome};
use schism_history::linearizability::{Finding, check, is_linearizable};
use schism_history::recorder::Recorder;
use schism_history::spec::object::{Object, Op, Ret, Value};
use shuttle::sync::atomic::{AtomicBool, AtomicI64, AtomicU64};
use shuttle::sync::{Arc, Condvar, Mutex, RwLock};
use std::sync::OnceLock;
use std::sync::atomic::Ordering::{self, Acquire, Relaxed, Release, SeqCst};

/// An object that threads share.
trait Shared: Default + Send + Sync + 'static {
    fn apply(&self, op: &Op) -> Ret;
}

/// Runs threads once, in the order that Shuttle chooses, and panics if their history is wrong.
type Race = Box<dyn Fn() + Send + Sync>;

/// Tries 1,000 orders.
fn search(race: Race) {
    shuttle::check_random_with_seed(race, 1, 1_000);
}

/// Runs each list of operations on a thread of its own, after `first` and before `last`. The answers
/// must not contradict each other.
fn race<T: Shared>(first: &[Op], threads: [&[Op]; 2], last: &[Op]) -> Race {
    judged_race::<T>(first, threads, last, |_| {})
}

/// Like [`race`], with a further check of the history.
fn judged_race<T: Shared>(
    first: &[Op],
    threads: [&[Op]; 2],
    last: &[Op],
    judge: fn(&History<Object>),
) -> Race {
    let [first, last] = [first, last].map(<[Op]>::to_vec);
    let threads = threads.map(<[Op]>::to_vec);
    Box::new(move || {
        let shared = Arc::new((T::default(), Recorder::<Object>::new()));
        let run = |thread: u32, ops: &[Op], (object, recorder): &(T, Recorder<Object>)| {
            for op in ops {
                recorder.record(thread, op.clone(), || object.apply(op));
                if let Op::Take(_) = op {
                    // Other threads run while this one works with its permit.
                    shuttle::thread::yield_now();
                }
            }
        };
        run(0, &first, &shared);
        let spawn = |(thread, ops): (u32, Vec<Op>)| {
            let shared = Arc::clone(&shared);
            shuttle::thread::spawn(move || run(thread, &ops, &shared))
        };
        let running: Vec<_> = (1..).zip(threads.clone()).map(spawn).collect();
        running.into_iter().for_each(|thread| thread.join().expect("it ends"));
        run(0, &last, &shared);
        let shared = Arc::into_inner(shared).expect("the threads have ended");
        let history = shared.1.into_history();
        if let Finding::Refuted(refutation) = check(&history, 100_000) {
            panic!("{}", refutation.violation.explanation);
        }
        judge(&history);
    })
}

/// The answer of a read of this number, where 0 stands for no value.
const fn found(number: i64) -> Ret {
    Ret::Value(if number == 0 { Value::Nil } else { Value::Number(number) })
}

/// A counter. It loses updates if another thread writes between its read and its write.
#[derive(Default)]
struct Counter<const ATOMIC: bool>(AtomicU64);

impl<const ATOMIC: bool> Shared for Counter<ATOMIC> {
    fn apply(&self, op: &Op) -> Ret {
        match op {
            Op::Add(..) if ATOMIC => {
                self.0.fetch_add(1, SeqCst);
                Ret::Done
            }
            Op::Add(..) => {
                let count = self.0.load(SeqCst);
                self.0.store(count + 1, SeqCst);
                Ret::Done
            }
            _ => Ret::Value(Value::Number(self.0.load(SeqCst).cast_signed())),
        }
    }
}

fn count<const ATOMIC: bool>() {
    let add: &[Op] = &[Op::Add(0, 1)];
    search(race::<Counter<ATOMIC>>(&[], [add, add], &[Op::Count(0)]));
}

#[test]
fn an_atomic_counter_loses_no_update() {
    count::<true>();
}

#[test]
#[should_panic(expected = "count")]
fn a_counter_that_reads_and_then_writes_loses_updates() {
    count::<false>();
}

/// A seat that one passenger can book. The check and the booking need the same lock.
#[derive(Default)]
struct Seat<const ONE_LOCK: bool>(Mutex<Option<Value>>);

impl<const ONE_LOCK: bool> Shared for Seat<ONE_LOCK> {
    fn apply(&self, op: &Op) -> Ret {
        let Op::Cas(_, _, passenger) = op else { unreachable!("seats are only booked") };
        if !ONE_LOCK && self.0.lock().expect("no thread panics").is_some() {
            return Ret::Flag(false);
        }
        let mut seat = self.0.lock().expect("no thread panics");
        if ONE_LOCK && seat.is_some() {
            return Ret::Flag(false);
        }
        *seat = Some(passenger.clone());
        Ret::Flag(true)
    }
}

fn book<const ONE_LOCK: bool>() {
    let book = |passenger| [Op::Cas(0, Value::Nil, Value::Number(passenger))];
    search(race::<Seat<ONE_LOCK>>(&[], [&book(1), &book(2)], &[]));
}

#[test]
fn a_seat_with_one_lock_is_booked_once() {
    book::<true>();
}

#[test]
#[should_panic(expected = "cas")]
fn a_seat_that_is_checked_and_then_locked_is_booked_twice() {
    book::<false>();
}

/// A lock-free stack of numbered nodes. `head` is the number of the top node, 0 if the stack is empty.
/// With a tag in its upper half that changes each time, a thread notices that the same node has left
/// the stack and come back (the ABA problem).
#[derive(Default)]
struct Stack<const TAGGED: bool> {
    head: AtomicU64,
    below: [AtomicU64; 4],
}

impl<const TAGGED: bool> Stack<TAGGED> {
    fn replace_head(&self, old: u64, node: u64) -> bool {
        let tag = if TAGGED { (old >> 32) + 1 } else { 0 };
        self.head.compare_exchange(old, tag << 32 | node, SeqCst, SeqCst).is_ok()
    }
}

impl<const TAGGED: bool> Shared for Stack<TAGGED> {
    fn apply(&self, op: &Op) -> Ret {
        loop {
            let head = self.head.load(SeqCst);
            let top = head & 0xffff_ffff;
            if let Op::Push(Value::Number(node)) = op {
                self.below[*node as usize].store(top, SeqCst);
                if self.replace_head(head, node.cast_unsigned()) {
                    return Ret::Done;
                }
            } else if top == 0 {
                return Ret::Value(Value::Nil);
            } else if self.replace_head(head, self.below[top as usize].load(SeqCst)) {
                return Ret::Value(Value::Number(top.cast_signed()));
            }
        }
    }
}

fn pop<const TAGGED: bool>() {
    let push = |node| Op::Push(Value::Number(node));
    let reuse = [Op::Pop, Op::Pop, push(2)];
    search(race::<Stack<TAGGED>>(&[push(1), push(2)], [&[Op::Pop], &reuse], &[Op::Pop, Op::Pop]));
}

#[test]
fn a_stack_with_tags_returns_each_node_once() {
    pop::<true>();
}

#[test]
#[should_panic(expected = "pop")]
fn a_stack_without_tags_returns_a_node_twice() {
    pop::<false>();
}

/// Checks that the correct variant survives all orders, that a search finds the mistake of the broken
/// one, and that the order which Shuttle has printed for it shows the mistake again.
#[track_caller]
fn assert_caught(correct: Race, broken: fn() -> Race, saved_order: &str, expected: &str) {
    search(correct);
    let searched = std::panic::catch_unwind(|| search(broken()));
    let replayed = std::panic::catch_unwind(|| shuttle::replay(broken(), saved_order));
    for result in [searched, replayed] {
        let panic = result.expect_err("the mistake should be found");
        let message = panic.downcast_ref::<String>().expect("the panic has a message");
        assert!(message.contains(expected), "{message}");
    }
}

/// A counter behind a reader-writer lock. Between releasing the read lock and taking the write lock,
/// another writer can come.
#[derive(Default)]
struct LockedCounter<const ONE_LOCK: bool>(RwLock<i64>);

impl<const ONE_LOCK: bool> Shared for LockedCounter<ONE_LOCK> {
    fn apply(&self, op: &Op) -> Ret {
        let seen = *self.0.read().expect("no thread panics");
        let Op::Add(_, more) = op else { return Ret::Value(Value::Number(seen)) };
        let mut count = self.0.write().expect("no thread panics");
        *count = if ONE_LOCK { *count } else { seen } + more;
        Ret::Done
    }
}

fn upgrade<const ONE_LOCK: bool>() -> Race {
    let add: &[Op] = &[Op::Add(0, 1)];
    race::<LockedCounter<ONE_LOCK>>(&[], [add, add], &[Op::Count(0)])
}

#[test]
fn reader_writer_lock() {
    assert_caught(upgrade::<true>(), upgrade::<false>, "9102120190408124250100", "count");
}

/// A register with a reader-writer lock of its own. Unless new readers wait for a writer that waits,
/// they can keep it out for as long as they come.
#[derive(Default)]
struct Register<const FAIR: bool> {
    /// The number of readers that hold the lock, or -1 for a writer.
    holders: Mutex<i64>,
    changed: Condvar,
    /// Shuttle does not switch threads at a type of `std`, so a write waits from its invocation on.
    writer_waits: std::sync::atomic::AtomicBool,
    value: AtomicI64,
}

impl<const FAIR: bool> Register<FAIR> {
    fn change_holders(&self, change: i64, must_wait: impl Fn(i64) -> bool) {
        let holders = self.holders.lock().expect("no thread panics");
        let holders = self.changed.wait_while(holders, |holders| must_wait(*holders));
        *holders.expect("no thread panics") += change;
        self.changed.notify_all();
    }
}

impl<const FAIR: bool> Shared for Register<FAIR> {
    fn apply(&self, op: &Op) -> Ret {
        if let Op::Write(_, Value::Number(value)) = op {
            self.writer_waits.store(true, SeqCst);
            self.change_holders(-1, |holders| holders != 0);
            self.value.store(*value, SeqCst);
            self.writer_waits.store(false, SeqCst);
            self.change_holders(1, |_| false);
            return Ret::Done;
        }
        self.change_holders(1, |holders| holders < 0 || FAIR && self.writer_waits.load(SeqCst));
        let value = self.value.load(SeqCst);
        self.change_holders(-1, |_| false);
        found(value)
    }
}

/// Starvation gives no wrong answer. It shows as reads that begin after the write, and come before it.
fn no_read_overtakes(history: &History<Object>) {
    let operations = history.operations.iter().skip_while(|it| it.op == Op::Read(0));
    let overtaking = operations.filter(|it| it.outcome == Outcome::Ok(found(0))).count();
    assert!(overtaking == 0, "the writer starves: {overtaking} later reads came before it");
}

fn starve<const FAIR: bool>() -> Race {
    let write = [Op::Write(0, Value::Number(1))];
    let reads = [Op::Read(0), Op::Read(0), Op::Read(0)];
    judged_race::<Register<FAIR>>(&[], [&reads, &write], &[], no_read_overtakes)
}

#[test]
fn starvation() {
    assert_caught(
        starve::<true>(),
        starve::<false>,
        "9102330180408914494912458aa22849a2284a2209922400",
        "the writer starves",
    );
}

/// A value that the first caller sets, with double-checked locking. The first check takes no lock, so
/// the flag must be set last.
#[derive(Default)]
struct Once<const FLAG_LAST: bool> {
    is_set: AtomicBool,
    lock: Mutex<()>,
    value: AtomicI64,
}

impl<const FLAG_LAST: bool> Shared for Once<FLAG_LAST> {
    fn apply(&self, op: &Op) -> Ret {
        let is_set = self.is_set.load(SeqCst);
        let Op::Cas(_, _, Value::Number(value)) = op else {
            return found(if is_set { self.value.load(SeqCst) } else { 0 });
        };
        if is_set {
            return Ret::Flag(false);
        }
        let _guard = self.lock.lock().expect("no thread panics");
        if self.is_set.load(SeqCst) {
            return Ret::Flag(false);
        }
        self.is_set.store(!FLAG_LAST, SeqCst);
        self.value.store(*value, SeqCst);
        self.is_set.store(true, SeqCst);
        Ret::Flag(true)
    }
}

fn initialise<const FLAG_LAST: bool>() -> Race {
    let set_and_read = |value| [Op::Cas(0, Value::Nil, Value::Number(value)), Op::Read(0)];
    race::<Once<FLAG_LAST>>(&[], [&set_and_read(1), &set_and_read(2)], &[])
}

#[test]
fn double_checked_locking() {
    assert_caught(
        initialise::<true>(),
        initialise::<false>,
        "91021dd9aa8fef97bdc5c9b50180404992488aa424499200",
        "read",
    );
}

/// A semaphore. A thread that wakes must look again, because another one may have taken the permit.
#[derive(Default)]
struct Semaphore<const LOOKS_AGAIN: bool> {
    permits: Mutex<i64>,
    given: Condvar,
}

impl<const LOOKS_AGAIN: bool> Shared for Semaphore<LOOKS_AGAIN> {
    fn apply(&self, op: &Op) -> Ret {
        let mut permits = self.permits.lock().expect("no thread panics");
        if let Op::Give(_) = op {
            *permits += 1;
            self.given.notify_one();
            return Ret::Done;
        }
        while *permits <= 0 {
            permits = self.given.wait(permits).expect("no thread panics");
            if !LOOKS_AGAIN {
                break;
            }
        }
        *permits -= 1;
        Ret::Flag(true)
    }
}

fn take_turns<const LOOKS_AGAIN: bool>() -> Race {
    let twice = [Op::Take(1), Op::Give(1), Op::Take(1), Op::Give(1)];
    race::<Semaphore<LOOKS_AGAIN>>(&[Op::Give(1)], [&twice, &twice], &[])
}

#[test]
fn semaphore() {
    assert_caught(
        take_turns::<true>(),
        take_turns::<false>,
        "91022683c9bcf7ad8cf4a8db01000041922851a4448aa44491940400",
        "take",
    );
}

/// A concurrent map with a slot for each key. Writers share the table, and one that needs a larger
/// table copies it. Unless it locks out the others first, their writes go to the old table.
#[derive(Default)]
struct Map<const COPIES_ALONE: bool>(RwLock<Vec<AtomicI64>>);

impl<const COPIES_ALONE: bool> Map<COPIES_ALONE> {
    fn grow(&self, length: usize) {
        let copy = |table: &[AtomicI64]| -> Vec<AtomicI64> {
            let value = |key| table.get(key).map_or(0, |slot: &AtomicI64| slot.load(SeqCst));
            (0..length.max(table.len())).map(value).map(AtomicI64::new).collect()
        };
        let early = (!COPIES_ALONE).then(|| copy(&self.0.read().expect("no thread panics")));
        let mut table = self.0.write().expect("no thread panics");
        *table = early.unwrap_or_else(|| copy(&table));
    }
}

impl<const COPIES_ALONE: bool> Shared for Map<COPIES_ALONE> {
    fn apply(&self, op: &Op) -> Ret {
        let (Op::Read(key) | Op::Write(key, _)) = op else { unreachable!("it is a map") };
        let key = *key as usize;
        if self.0.read().expect("no thread panics").len() <= key {
            self.grow(key + 1);
        }
        let table = self.0.read().expect("no thread panics");
        let Op::Write(_, Value::Number(value)) = op else { return found(table[key].load(SeqCst)) };
        table[key].store(*value, SeqCst);
        Ret::Done
    }
}

fn resize<const COPIES_ALONE: bool>() -> Race {
    let write = |key, value| [Op::Write(key, Value::Number(value))];
    let reads = [Op::Read(0), Op::Read(1)];
    race::<Map<COPIES_ALONE>>(&write(0, 1), [&write(0, 2), &write(1, 3)], &reads)
}

#[test]
fn concurrent_map() {
    assert_caught(
        resize::<true>(),
        resize::<false>,
        "91023083c9bcf7ad8cf4a8db01000000002050a44889940892240100000000",
        "read",
    );
}

/// A channel for one sender and one receiver, with a ring of two slots. The receiver must read its slot
/// before it frees it.
#[derive(Default)]
struct Channel<const FREES_LAST: bool> {
    slots: [AtomicI64; 2],
    sent: AtomicU64,
    received: AtomicU64,
}

impl<const FREES_LAST: bool> Shared for Channel<FREES_LAST> {
    fn apply(&self, op: &Op) -> Ret {
        let sent = self.sent.load(SeqCst);
        if let Op::Enqueue(Value::Number(message)) = op {
            while sent - self.received.load(SeqCst) == 2 {
                shuttle::thread::yield_now();
            }
            self.slots[sent as usize % 2].store(*message, SeqCst);
            self.sent.store(sent + 1, SeqCst);
            return Ret::Done;
        }
        let received = self.received.load(SeqCst);
        if received == sent {
            return found(0);
        }
        self.received.store(received + u64::from(!FREES_LAST), SeqCst);
        let message = self.slots[received as usize % 2].load(SeqCst);
        self.received.store(received + 1, SeqCst);
        found(message)
    }
}

fn send<const FREES_LAST: bool>() -> Race {
    let send = |message| Op::Enqueue(Value::Number(message));
    let receive = [Op::Dequeue, Op::Dequeue];
    race::<Channel<FREES_LAST>>(&[send(1), send(2)], [&[send(3)], &receive], &receive)
}

#[test]
fn channel() {
    assert_caught(
        send::<true>(),
        send::<false>,
        "9102249c8df3f3e5b1a0f4220000008020929444902409000000",
        "dequeue",
    );
}

/// The tasks of a worker, as in Chase and Lev (SPAA 2005). The owner takes from the bottom, and thieves
/// take from the top. For the last task, the owner must compete with them.
#[derive(Default)]
struct Tasks<const COMPETES: bool> {
    owner: OnceLock<shuttle::thread::ThreadId>,
    tasks: [AtomicI64; 4],
    top: AtomicI64,
    bottom: AtomicI64,
}

impl<const COMPETES: bool> Tasks<COMPETES> {
    fn take_top(&self, top: i64) -> Option<i64> {
        let task = self.tasks[top as usize].load(SeqCst);
        self.top.compare_exchange(top, top + 1, SeqCst, SeqCst).is_ok().then_some(task)
    }

    fn steal(&self) -> Option<i64> {
        let top = self.top.load(SeqCst);
        if top < self.bottom.load(SeqCst) { self.take_top(top) } else { None }
    }

    fn take_own(&self) -> Option<i64> {
        let bottom = self.bottom.fetch_sub(1, SeqCst) - 1;
        let top = self.top.load(SeqCst);
        if top < bottom || top == bottom && !COMPETES {
            return Some(self.tasks[bottom as usize].load(SeqCst));
        }
        let task = if top == bottom { self.take_top(top) } else { None };
        self.bottom.store(bottom + 1, SeqCst);
        task
    }
}

impl<const COMPETES: bool> Shared for Tasks<COMPETES> {
    fn apply(&self, op: &Op) -> Ret {
        let thread = shuttle::thread::current().id();
        if let Op::Push(Value::Number(task)) = op {
            self.owner.get_or_init(|| thread);
            let bottom = self.bottom.load(SeqCst);
            self.tasks[bottom as usize].store(*task, SeqCst);
            self.bottom.store(bottom + 1, SeqCst);
            return Ret::Done;
        }
        let task = if self.owner.get() == Some(&thread) { self.take_own() } else { self.steal() };
        found(task.unwrap_or(0))
    }
}

/// There is at most one task at a time, so both ends behave like a stack.
fn steal<const COMPETES: bool>() -> Race {
    let owner = [Op::Push(Value::Number(1)), Op::Pop, Op::Push(Value::Number(2)), Op::Pop];
    race::<Tasks<COMPETES>>(&[], [&owner, &[Op::Pop, Op::Pop]], &[Op::Pop])
}

#[test]
fn work_stealing() {
    assert_caught(
        steal::<true>(),
        steal::<false>,
        "91021bb69df0aaa8d8c6fd30004849a228929224090000",
        "pop",
    );
}

/// One thread writes a value and then a flag, and another reads them in the opposite order. Shuttle
/// treats each ordering as `SeqCst`, so this uses loom. A read may be old even with `Acquire`, so the
/// history must be sequentially consistent, but not linearizable.
fn publish(write_flag: Ordering, read_flag: Ordering) {
    loom::model(move || {
        let cells = [0, 0].map(loom::sync::atomic::AtomicI64::new);
        let shared = std::sync::Arc::new((cells, Recorder::<Object>::new()));
        let writer = std::sync::Arc::clone(&shared);
        let writer = loom::thread::spawn(move || {
            for (key, ordering) in [(0, Relaxed), (1, write_flag)] {
                writer.1.record(1, Op::Write(key, Value::Number(1)), || {
                    writer.0[key as usize].store(1, ordering);
                    Ret::Done
                });
            }
        });
        for (key, ordering) in [(1, read_flag), (0, Relaxed)] {
            shared.1.record(2, Op::Read(key), || found(shared.0[key as usize].load(ordering)));
        }
        writer.join().expect("it ends");
        let history = std::sync::Arc::into_inner(shared).expect("it has ended").1.into_history();
        let finding = consistency::check(&history, ConsistencyModel::Sequential, 100_000);
        assert_eq!(finding, ConsistencyFinding::Satisfied);
    });
}

#[test]
fn memory_ordering_with_release_and_acquire() {
    publish(Release, Acquire);
}

#[test]
#[should_panic(expected = "sequential consistency")]
fn memory_ordering_that_is_relaxed_shows_the_flag_before_the_value() {
    publish(Relaxed, Relaxed);
}

/// Records real threads that share a published queue.
fn share_a_queue() -> History<Object> {
    let (queue, recorder) = (SegQueue::new(), Recorder::<Object>::new());
    std::thread::scope(|scope| {
        for thread in 0..4 {
            let (queue, recorder) = (&queue, &recorder);
            scope.spawn(move || {
                for number in 0..500 {
                    let value = Value::Number(1_000 * i64::from(thread) + number);
                    recorder.record(thread, Op::Enqueue(value.clone()), || {
                        queue.push(value);
                        Ret::Done
                    });
                    recorder.record(thread, Op::Dequeue, || {
                        Ret::Value(queue.pop().unwrap_or(Value::Nil))
                    });
                }
            });
        }
    });
    recorder.into_history()
}

#[test]
fn a_published_queue_is_linearizable_on_real_threads() {
    let mut history = share_a_queue();
    assert_eq!(is_linearizable(&history, 10_000_000), Some(true));
    // The same history is refuted if one element is taken twice.
    let taken: Vec<usize> = (0..history.operations.len())
        .filter(|place| history.operations[*place].op == Op::Dequeue)
        .collect();
    history.operations[taken[9]].outcome = history.operations[taken[0]].outcome.clone();
    assert_eq!(is_linearizable(&history, 10_000_000), Some(false));
}
