//! Shops that take payments through a payment provider, the gateway. A customer must be charged once
//! for each payment, whatever happens to the gateway. `add k1 5` charges 5 for order 1, and `total k1`
//! asks what was charged.

use backon::{BackoffBuilder, ExponentialBackoff, ExponentialBuilder};
use failsafe::backoff::{Exponential, exponential};
use failsafe::failure_policy::{ConsecutiveFailures, consecutive_failures};
use governor::middleware::NoOpMiddleware;
use governor::state::{InMemoryState, NotKeyed};
use governor::{Quota, RateLimiter, clock::FakeRelativeClock, nanos::Nanos};
use schism::check::{Check, CheckReport};
use schism::dependency::{Call, WithDependency, dependency};
use schism::fault::FaultKind;
use schism::history::Outcome;
use schism::spec::counter::{Counter, Op};
use schism::{Event, Io, Metric, Nemesis, Node, NodeId, RequestId, Time, check};
use std::collections::{BTreeMap, VecDeque};
use std::num::NonZeroU32;
use std::sync::LazyLock;
use std::time::{Duration, Instant};

/// A payment without an answer.
struct Payment {
    op: Op,
    key: u64,
    was_sent: bool,
    delays: ExponentialBackoff,
}

#[derive(Clone, Copy, PartialEq, Debug)]
enum Mistake {
    None,
    NewKeyForEachAttempt,
    RetriesWithoutLimit,
}

struct Shop {
    mistake: Mistake,
    open: BTreeMap<RequestId, Payment>,
    limiter: RateLimiter<NotKeyed, InMemoryState, FakeRelativeClock, NoOpMiddleware<Nanos>>,
    limiter_clock: (FakeRelativeClock, Time),
    breaker: failsafe::StateMachine<ConsecutiveFailures<Exponential>, ()>,
    recent_calls: VecDeque<Time>,
}

const GATEWAY: NodeId = NodeId(1);
const CALLS_PER_SECOND: u32 = 10;

impl Shop {
    fn new(mistake: Mistake) -> Shop {
        let clock = FakeRelativeClock::default();
        let quota = Quota::per_second(NonZeroU32::new(CALLS_PER_SECOND).expect("it is not 0"));
        let pause = exponential(Duration::from_secs(1), Duration::from_secs(2));
        Shop {
            mistake,
            open: BTreeMap::new(),
            limiter: RateLimiter::direct_with_clock(quota, clock.clone()),
            limiter_clock: (clock, Time::ZERO),
            breaker: failsafe::Config::new().failure_policy(consecutive_failures(3, pause)).build(),
            recent_calls: VecDeque::new(),
        }
    }

    /// Calls the gateway, if the circuit breaker and the rate limit allow it, and plans a retry.
    fn attempt(&mut self, id: RequestId, io: &mut Io<Shop>) {
        let Some(payment) = self.open.get_mut(&id) else { return };
        let is_allowed = self.breaker.is_call_permitted() && self.limiter.check().is_ok();
        payment.was_sent = is_allowed || self.mistake == Mistake::RetriesWithoutLimit;
        let delay = payment.delays.next().expect("the number of retries has no limit");
        io.after(delay, id);
        if payment.was_sent {
            if self.mistake == Mistake::NewKeyForEachAttempt {
                payment.key = io.draw((id, io.now()));
            }
            io.send(GATEWAY, Call::Request { key: payment.key, op: payment.op });
            self.recent_calls.push_back(io.now());
            self.recent_calls.retain(|at| io.now().since(*at) < Duration::from_secs(1));
            io.gauge("calls", self.recent_calls.len() as u64);
        }
    }

    fn handle(&mut self, event: &Event<Shop>, io: &mut Io<Shop>) {
        match event {
            Event::Request { id, op } => {
                let delays = ExponentialBuilder::new().with_min_delay(Duration::from_millis(50));
                let delays = delays.with_max_delay(Duration::from_secs(1)).without_max_times();
                let (op, key, delays) = (*op, (*id).into(), delays.build());
                self.open.insert(*id, Payment { op, key, was_sent: false, delays });
                self.attempt(*id, io);
            }
            Event::Timer(id) => {
                if self.open.get(id).is_some_and(|payment| payment.was_sent) {
                    self.breaker.on_error();
                }
                self.attempt(*id, io);
            }
            Event::Message { body: Call::Answer { key, outcome: Outcome::Ok(total) }, .. } => {
                self.breaker.on_success();
                let paid = self.open.iter().find(|(_, payment)| payment.key == *key);
                if let Some(id) = paid.map(|(id, _)| *id) {
                    self.open.remove(&id);
                    io.ok(id, *total);
                }
            }
            // An earlier attempt may have succeeded, so a refusal is no answer for the customer.
            _ => {}
        }
    }
}

impl Node for Shop {
    type Spec = Counter;
    type Message = Call<Counter>;
    type Timer = RequestId;
    type View = ();

    /// Handles an event with the clocks of both libraries at the time of this node.
    fn step(&mut self, event: Event<Shop>, io: &mut Io<Shop>) {
        let (clock, last) = &mut self.limiter_clock;
        clock.advance(io.now().since(*last));
        *last = io.now();
        failsafe::clock::freeze(|clock| {
            clock.advance(*START + io.now().since(Time::ZERO) - clock.now());
            self.handle(&event, io);
        });
    }
    fn view(&self) {}
}

/// The start of all runs on the clock of `failsafe`, which can only be set to a later time than now.
#[expect(clippy::disallowed_methods, reason = "only differences to this time matter")]
static START: LazyLock<Instant> =
    LazyLock::new(|| Instant::now() + Duration::from_secs(24 * 60 * 60));

fn shops(mistake: Mistake) -> Check<WithDependency<Shop, Counter>> {
    let claim = Nemesis::new().dependency_faults().only_of("gateway", FaultKind::Crashes);
    check(dependency(Counter).named("gateway").of(move |_| Shop::new(mistake)))
        .survives(claim.loss().hurry())
        .linearizable()
        // A second begins with a full quota, and a new one becomes available during it.
        .within(Metric::Gauge("calls"), 2 * u64::from(CALLS_PER_SECOND))
        // The breaker starts from the real clock, and `step` then sets it to the virtual time.
        .allow_escape(schism::Escape::Clock)
        .operations(4..=20)
        .seed(1)
}

fn find(mistake: Mistake) -> CheckReport {
    let mut check = shops(mistake).named("shops");
    check.settings().save = None; // these failures are wanted
    check.try_run(&mut |_| {}).expect("the check is valid")
}

#[test]
fn each_payment_is_charged_once_and_no_limit_is_exceeded() {
    shops(Mistake::None).run();
}

#[test]
fn a_new_key_for_each_attempt_charges_the_customer_twice() {
    let found = find(Mistake::NewKeyForEachAttempt);
    assert_eq!(found.property.as_deref(), Some("linearizable"), "{}", found.report);
    assert_eq!(found.counterexample.map(|small| small.steps), Some(2), "{}", found.report);
}

#[test]
fn retries_without_a_limit_overload_the_gateway() {
    let found = find(Mistake::RetriesWithoutLimit);
    assert_eq!(found.property.as_deref(), Some("within gauge.calls"), "{}", found.report);
}
