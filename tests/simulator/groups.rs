//! Tests of replication groups: how each is judged, and how steps and the search aim at one.

use crate::nodes::{Behaviour, Payload, Store, no_quirk, store};
use schism::check::{Check, CheckVerdict};
use schism::fact::Entry;
use schism::scenario::{Scenario, crash, secs};
use schism::spec::kv::Put;
use schism::{Event, Fact, Io, Nemesis, NodeId, Property, Role, Time, Trace, Verdict};
use schism_properties::judge::replication::Reference;
use schism_recording::observation::observe;
use schism_reference::fact::{Field, ReportedFact};
use schism_simulator::{Recording, execute};
use std::time::Duration;

const GROUPS: [(&str, [u32; 3]); 2] = [("meta", [1, 2, 3]), ("Orders", [3, 4, 5])];
const TICK: Duration = Duration::from_millis(20);

/// The state of a node in one group.
#[derive(Default)]
struct Replica {
    term: u64,
    leads: bool,
    quiet_ticks: u64,
}

/// Leads a group if it misses the heartbeats. Each node has terms of its own, so it needs no votes.
struct Server {
    replicas: [Replica; 2],
    /// Whether the followers in the second group all take the next term as soon as they lose their leader.
    has_bug: bool,
}

fn boot(has_bug: bool) -> impl Fn(&mut Io<Store>) -> Store + Send + Sync + 'static {
    move |io| {
        for (index, (name, members)) in (0..).zip(GROUPS) {
            io.group(name).set_members(members.map(NodeId));
            if members.contains(&io.id().0) {
                io.group(name).set_role(Role::follower(0));
                io.every(TICK, index);
            }
        }
        Store::new(Server { replicas: Default::default(), has_bug })
    }
}

impl Server {
    fn tick(&mut self, index: usize, io: &mut Io<Store>) {
        let ((name, members), replica, id) = (GROUPS[index], &mut self.replicas[index], io.id());
        let is_hasty = self.has_bug && index == 1 && replica.term > 0;
        replica.quiet_ticks += 1;
        if !replica.leads && replica.quiet_ticks > if is_hasty { 3 } else { 3 + io.draw(index) % 8 }
        {
            let own_term = io.now().0 / 1_000 * 3 + u64::from(id.0 % 3);
            (replica.term, replica.leads) =
                (if is_hasty { replica.term + 3 } else { own_term }, true);
            io.group(name).record_fact(Fact::Elected { term: replica.term });
            io.group(name).set_role(Role::leader(replica.term));
        }
        for peer in members.map(NodeId).into_iter().filter(|peer| replica.leads && *peer != id) {
            io.send(peer, Payload::new((index, replica.term)));
        }
    }
}

impl Behaviour for Server {
    fn step(&mut self, event: Event<Store>, io: &mut Io<Store>) {
        match event {
            Event::Timer(index) => self.tick(index as usize, io),
            Event::Message { body, .. } => {
                let (index, term): (usize, u64) = body.get();
                if term >= self.replicas[index].term {
                    self.replicas[index] = Replica { term, ..Replica::default() };
                    io.group(GROUPS[index].0).set_role(Role::follower(term));
                }
            }
            Event::Request { id, .. } => io.ok(id, None),
            _ => {}
        }
    }
}

fn run(text: &str, boot: &dyn Fn(&mut Io<Store>) -> Store) -> Trace<Store> {
    execute(&text.parse().expect("it is well-formed"), boot, Recording::default())
}

/// The headline and the explanation of the reference model, or nothing.
fn refusal(trace: &Trace<Store>) -> String {
    assert_eq!(trace.remarks.doubts, [""; 0]);
    match Reference.judge(&observe(trace, 5)) {
        Verdict::Pass => String::new(),
        Verdict::Fail(violation) => format!("{}. {}", violation.headline, violation.explanation),
        Verdict::Unknown(reason) => panic!("{reason}"),
    }
}

fn check(has_bug: bool, seed: u64) -> Check<Store> {
    let claim = Nemesis::new().crashes().down_at_most(1);
    let mut check = schism::check(boot(has_bug)).nodes(5).survives(claim).cases(20).seed(seed);
    check.settings().save = None;
    check
}

#[test]
fn a_correct_system_with_two_groups_passes() {
    let result = check(false, 1).try_run(&mut |_| {}).expect("it runs");
    assert_eq!(result.verdict, CheckVerdict::Pass, "{}", result.report);
}

#[test]
fn a_search_finds_the_bug_that_needs_a_fault_at_the_second_leader() {
    for seed in 1..=3 {
        let checked = check(true, seed).try_run(&mut |_| {}).expect("it runs");
        assert_eq!(checked.group(), Some("Orders"));
        let report = checked.report;
        for part in ["group Orders: two leaders in term", "to 1 step", "crash leader@Orders"] {
            assert!(report.contains(part), "{report}");
        }
    }
}

#[test]
fn generated_faults_hit_the_leader_of_each_group() {
    let roles = run("nodes 5", &boot(false)).roles;
    let shape = schism_search::generate::Shape {
        nodes: 5,
        claim: Nemesis::new().crashes(),
        roles,
        ..Default::default()
    };
    let generate = |seed| {
        schism_search::generate::generate::<schism::spec::kv::PutGet>(&shape, schism::Seed(seed))
    };
    let cases: Vec<String> = (0..60).map(|seed| generate(seed).to_string()).collect();
    for (name, _) in GROUPS {
        let aimed = cases.iter().filter(|it| it.contains(&format!("crash leader@{name}"))).count();
        assert!(aimed >= 10, "{name}: {aimed}");
    }
}

#[test]
fn steps_find_the_roles_and_wait_for_the_elections_of_their_group() {
    let targets =
        ["leader@meta", "leader", "leader@#2", "the Leader@Orders", "leader@#3", "leader@orders"];
    let steps = targets.map(|target| format!("@1s c0 -> {target} get k1;")).concat();
    for seed in 0..5 {
        let header = format!("nodes 5 seed {seed} survives crashes");
        let trace = run(&format!("{header}; {steps}"), &boot(false));
        let leader = |group: usize| {
            let facts = observe(&trace, 5).groups()[group].facts.iter();
            facts.max_by_key(|it| (it.time, it.node.0 % 3)).expect("it has had an election")
        };
        let [meta, orders] = [0, 1].map(|group| Some(leader(group).node));
        let nodes: Vec<_> = trace.steps.iter().map(|step| step.node).collect();
        assert_eq!(nodes, [meta, meta, meta, orders, orders, None]);
        assert_eq!(trace.steps[5].note.as_deref(), Some("nobody is leader@orders"));

        let waiting = run(&format!("{header}; @elected crash follower@Orders"), &boot(false));
        assert_eq!(waiting.steps[0].ran_at.map(|at| at.time), Some(leader(1).time));
    }
}

#[test]
fn a_scenario_crashes_the_leader_of_one_group() {
    let scenario = Scenario::named("failover").nodes(5).after(secs(1));
    let scenario = scenario.inject(crash("leader@Orders").lasting(secs(1)));
    assert_eq!(scenario.to_text().parse(), Ok(scenario.schedule()));
    let [correct, broken] = [false, true].map(|has_bug| {
        refusal(&execute(&scenario.schedule(), &boot(has_bug), Recording::default()))
    });
    assert_eq!(correct, "");
    assert!(broken.starts_with("group Orders: two leaders"), "{broken}");
}

#[test]
fn the_fault_model_leaves_each_group_its_majority() {
    let trace = run("nodes 5 survives damage; @1s wipe n4; @1s wipe n5; @1s wipe n1", &boot(false));
    let notes: Vec<_> = trace.steps.iter().map(|step| step.note.as_deref()).collect();
    assert_eq!(
        notes,
        [None, Some("the fault model allows damage on a minority of group Orders"), None]
    );

    let restarted = |other: &str| {
        let steps = format!("@1s crash {other}; @1s crash n5; @2s available majority within 1s");
        let trace = run(&format!("nodes 5 survives crashes; {steps}"), &boot(false));
        observe(&trace, 5).life_changes().iter().any(|it| it.at.time == Time::millis(2_000))
    };
    assert_eq!([restarted("n4"), restarted("n1")], [true, false]);
}

#[test]
fn a_leader_that_is_cut_off_must_step_down_in_each_group() {
    let steps = "@1s isolate leader@Orders; @2s available majority within 1s with one-leader";
    let mut check = check(false, 1);
    check.settings().replay = Some(format!("nodes 5 seed 2 survives partitions; {steps}"));
    let report = check.try_run(&mut |_| {}).expect("it runs").report;
    let report = report.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(report.contains("A healthy node led the same group, Orders."), "{report}");
}

#[test]
fn a_commit_needs_a_majority_of_its_own_group() {
    let with_holders = |holders: &[u32]| {
        refusal(&run("nodes 5", &|io| {
            let (id, mut group) = (io.id().0, io.group("b"));
            group.set_members([3, 4, 5].map(NodeId));
            if id >= 3 {
                group.record_fact(Fact::Protocol(schism::Protocol::Raft));
                group.record_fact(Fact::Booted { applied: 0, log_last: 0 });
            }
            if holders.contains(&id) {
                let entry = Entry { term: 1, digest: 7, request: None };
                group.record_fact(Fact::Appended { index: 1, entry });
            }
            if id == 5 {
                group.record_fact(Fact::Committed { index: 1 });
            }
            store(no_quirk)(io)
        }))
    };
    assert_eq!(with_holders(&[4, 5]), "");
    let text = with_holders(&[5]);
    assert!(
        text.ends_with("only n5 can have it on disk: 1 of 3 nodes, and 2 are needed."),
        "{text}"
    );
}

#[test]
fn a_write_must_be_applied_only_in_the_group_that_has_appended_it() {
    // Each key has a group, but k1 is in the log without one. The value 0 is replaced by another entry.
    let boot = store(|event, io| {
        let &Event::Request { id, op: Put(key @ 1.., value @ ..10) } = event else { return };
        let entry = Entry { term: 1, digest: value, request: Some(id) };
        let other =
            Entry { term: 2, request: Some(schism::RequestId { number: 99, ..id }), ..entry };
        let applied = Fact::Applied {
            index: 1,
            entry: if value == 0 { other } else { entry },
            effective: true,
        };
        for fact in [Fact::Appended { index: 1, entry }, applied] {
            if key == 1 {
                io.record_fact(fact);
            } else {
                io.group(&format!("k{key}")).record_fact(fact);
            }
        }
    });
    let steps = "nodes 5; @1s c0 -> n1 put k1 1; @2s c0 -> n1 put k2 2; @3s c0 -> n1 put k3";
    let trace = run(&format!("{steps} 3"), &boot);
    assert!(
        matches!(&trace.end, schism::trace::End::Settled { lagging, .. } if lagging.is_empty())
    );
    assert_eq!(refusal(&trace), "");
    let text = refusal(&run(&format!("{steps} 0"), &boot));
    assert!(text.starts_with("group k3: lost acknowledged write: put k3 0"), "{text}");
}

/// Runs nodes that report lines such as `n1 elected term=1` at their start. Those from n4 on have a default group.
fn run_lines(lines: &str, steps: &str) -> Trace<Store> {
    run(&format!("nodes 5; {steps}"), &|io| {
        io.host.facts.default_group = (io.id().0 >= 4).then_some("second");
        for line in lines.split("; ") {
            let Some(text) = line.strip_prefix(&format!("{} ", io.id())) else { continue };
            let pairs = text.split(' ').filter_map(|word| word.split_once('='));
            let fields =
                pairs.map(|(key, it)| (key.to_owned(), Field::Text(it.to_owned()))).collect();
            let name = text.split(' ').next().unwrap_or_default().to_owned();
            io.report_fact(Ok(ReportedFact {
                name,
                fields,
                text: text.to_owned(),
                is_logged: false,
            }));
        }
        store(no_quirk)(io)
    })
}

#[test]
fn the_lines_of_programs_name_their_groups() {
    let lines = "n1 name name=x; n1 term term=5 group=A>B; n1 elected term=2; n2 elected term=2 group=A>B; \
                 n4 name name=x; n4 elected term=2; n5 follows leader=x";
    let targets = ["leader", "leader@A%3EB", "leader@second", "follower@second"];
    let trace = run_lines(lines, &targets.map(|it| format!("@1s c0 -> {it} get k1;")).concat());
    assert_eq!(refusal(&trace), "");
    let nodes: Vec<_> = trace.steps.iter().filter_map(|step| step.node).collect();
    assert_eq!(nodes, [1, 2, 4, 5].map(NodeId));
    for (line, group) in [("n5 elected term=2", "second"), ("n5 elected term=2 group=A>B", "A%3EB")]
    {
        let text = refusal(&run_lines(&format!("{lines}; {line}"), ""));
        assert!(text.starts_with(&format!("group {group}: two leaders in term 2")), "{text}");
    }
    let long = run_lines(&format!("n1 elected group={}", "x".repeat(256)), "");
    assert!(long.remarks.doubts[0].contains("`group` has more than 255 bytes"));
}
