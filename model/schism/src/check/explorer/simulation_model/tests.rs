//! Tests the model of real nodes: its states, its paths, and the schedules of paths.

use super::{ExploredNodes as _, SharedSimulationModel, SimulationModel, SimulationState};
use crate::check::check;
use schism_core::fault::{FaultKind, Nemesis};
use schism_core::node::{Event, Io, Node};
use schism_core::schedule::Schedule;
use schism_history::spec::kv::{Get, Op, Put, PutGet};
use schism_simulator::Recording;
use stateright::Model;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// A store that forwards each write to its peers, and answers before they have received it. If
/// `timed` is set, it also reads its clock on every event.
pub(crate) struct EagerStore {
    values: Vec<(u64, u64)>,
    timed: bool,
    seen: u64,
}

impl EagerStore {
    pub(crate) const fn new(timed: bool) -> EagerStore {
        EagerStore { values: Vec::new(), timed, seen: 0 }
    }
}

impl Node for EagerStore {
    type Spec = PutGet;
    type Message = (u64, u64);
    type Timer = ();
    type View = (Vec<(u64, u64)>, u64);

    fn step(&mut self, event: Event<Self>, io: &mut Io<Self>) {
        if self.timed {
            self.seen = io.now().0;
        }
        match event {
            Event::Request { id, op: Put(key, value) } => {
                self.values.push((key, value));
                for peer in io.peers() {
                    io.send(peer, (key, value));
                }
                io.ok(id, None);
            }
            Event::Request { id, op: Get(key) } => {
                let found = self.values.iter().rev().find(|(known, _)| *known == key);
                io.ok(id, found.map(|(_, value)| *value));
            }
            Event::Message { body: (13, _), .. } => panic!("an unlucky key"),
            Event::Message { body, .. } => self.values.push(body),
            _ => {}
        }
        io.gauge("values", self.values.len() as u64);
    }

    fn view(&self) -> Self::View {
        (self.values.clone(), self.seen)
    }

    fn disturb(&mut self, name: &str, _argument: u64, _io: &mut Io<Self>) -> bool {
        name == "gossip"
    }
}

pub(crate) fn simulation_model(timed: bool, steps: &str) -> SimulationModel<EagerStore> {
    let mut check = check(move |io| {
        io.every(Duration::from_millis(100), ());
        EagerStore::new(timed)
    })
    .survives(Nemesis::new().crashes().overtaking())
    .linearizable();
    check.settings().save = None;
    let text = format!("nodes 3  quiet  survives crashes overtaking{steps}");
    let schedule: Schedule<Op> = text.parse().expect("it is written well");
    SimulationModel::new(check.subject, schedule)
}

/// Takes the moves whose descriptions begin with these words.
fn follow_moves(model: &SharedSimulationModel<EagerStore>, words: &[&str]) -> SimulationState<Op> {
    let mut at = model.init_states().remove(0);
    for word in words {
        let mut actions = Vec::new();
        model.actions(&at, &mut actions);
        let all: Vec<String> = actions.iter().map(|one| model.format_action(one)).collect();
        let place = all.iter().position(|one| one.starts_with(word));
        let place = place.unwrap_or_else(|| panic!("{word} is not in {all:#?}"));
        at = model.next_state(&at, actions.remove(place)).expect("it does something");
    }
    at
}

fn shared(timed: bool, steps: &str) -> SharedSimulationModel<EagerStore> {
    SharedSimulationModel(Arc::new(simulation_model(timed, steps)))
}

/// The moves up to the moment when two messages are on their way.
const TWO_MESSAGES_SENT: [&str; 2] = ["▶ step 1: c0 -> n1  put k1 7", "c0 -> n1  put k1 7"];
const PUT: &str = "\n@0ms c0 -> n1 put k1 7";

fn after(more: &[&'static str]) -> Vec<&'static str> {
    [&TWO_MESSAGES_SENT[..], more].concat()
}

#[test]
fn events_at_different_nodes_lead_to_one_state_in_any_order() {
    for timed in [false, true] {
        let model = shared(timed, PUT);
        let one = follow_moves(&model, &after(&["n1 -> n2  (1, 7)", "n1 -> n3  (1, 7)"]));
        let other = follow_moves(&model, &after(&["n1 -> n3  (1, 7)", "n1 -> n2  (1, 7)"]));
        assert!(one == other, "{one:?}\n{other:?}");
        let third = follow_moves(&model, &after(&["n1 -> n2  (1, 7)"]));
        assert!(one != third);
        let timers = [["n2's timer", "n3's timer"], ["n3's timer", "n2's timer"]];
        let [one, other] = timers.map(|timers| follow_moves(&model, &timers));
        assert!(one == other, "{one:?}\n{other:?}");
    }
}

#[test]
fn the_order_of_events_at_one_node_matters() {
    let model = shared(false, "\n@0ms c0 -> n1 put k1 7\n@0ms c1 -> n1 put k1 8");
    let requests = ["▶ step 1", "▶ step 2", "c0 -> n1", "c1 -> n1"];
    let with = |more: &[&'static str]| follow_moves(&model, &[&requests[..], more].concat());
    let one = with(&["n1 -> n2  (1, 7)", "n1 -> n2  (1, 8)"]);
    let other = with(&["n1 -> n2  (1, 8), before others", "n1 -> n2  (1, 7)"]);
    assert!(one != other, "{one:?}\n{other:?}");
    assert!(format!("{one:?}").contains("([(1, 7), (1, 8)], 0)"), "{one:?}");
    assert!(format!("{other:?}").contains("([(1, 8), (1, 7)], 0)"), "{other:?}");
}

#[test]
fn a_restarted_node_differs_from_one_that_never_crashed() {
    let model = shared(false, PUT);
    let before = follow_moves(&model, &["▶ step 1"]);
    let down = follow_moves(&model, &["▶ step 1", "crash n3"]);
    let restarted = follow_moves(&model, &["▶ step 1", "crash n3", "restart n3"]);
    assert!(before != down && down != restarted && before != restarted);
    assert!(format!("{down:?}").contains("n3  down"), "{down:?}");
    assert!(format!("{restarted:?}").contains("n3  up"), "{restarted:?}");
}

#[test]
fn the_quiesce_phase_shows_the_last_view_of_each_node() {
    let model = shared(false, PUT);
    let at = follow_moves(&model, &after(&["n1 -> n2  (1, 7)", "crash n3", "quiesce"]));
    let text = format!("{at:?}");
    let (_, nodes) = text.split_once("NODES AFTER THE QUIESCE PHASE\n").expect("they are shown");
    let shown: Vec<&str> = nodes.lines().take(12).map(str::trim).collect();
    // All held messages are delivered, and so are the writes of the quiesce phase.
    let view = "shows      ([(1, 7), (0, 900000), (1, 900001)], 0)";
    assert_eq!([shown[1], shown[5], shown[9]], [view; 3], "{text}");
    assert_eq!([shown[2], shown[6]], ["gauges     values 3"; 2], "{text}");
    let diagram = model.0.draw_path(&at.0.path);
    assert!(diagram.contains("put k1 900001  [values 3]"), "{diagram}");
    let mut actions = Vec::new();
    model.actions(&at, &mut actions);
    assert_eq!(actions, []);
}

#[test]
fn the_path_to_a_failure_steps_through_the_quiesce_phase() {
    // Only a final read shows that n2 has lost its data.
    let model = shared(false, "\n@0ms c0 -> n1 put k1 7; @50ms crash n2");
    let mut states = vec![model.0.initial_state()];
    for index in &model.0.path_to_failure()[1..] {
        states.extend(model.0.state_after(&states[states.len() - 1], *index));
    }
    let [before, last] = [2, 1].map(|back| format!("{:?}", states[states.len() - back]));
    assert!(before.contains("nothing is broken") && before.contains("IN THE QUIESCE"), "{before}");
    assert!(last.contains("▶ n2 -> probe") && last.contains("BROKEN"), "{last}");
}

#[test]
fn a_panic_is_a_final_state() {
    let model = shared(false, "\n@0ms c0 -> n1 put k13 7");
    let at = follow_moves(&model, &["▶ step 1", "c0 -> n1", "n1 -> n2  (13, 7)"]);
    let text = format!("{at:?}");
    assert!(text.contains("✗ BROKEN  no panic: panic: an unlucky key"), "{text}");
    assert!(text.contains("an unlucky key"), "{text}");
    let mut actions = Vec::new();
    model.actions(&at, &mut actions);
    assert_eq!(actions, []);
    let broken = |name| !(model.property(name).condition)(&model, &at);
    assert!(broken("no panic") && !broken("linearizable"));
}

#[test]
fn the_opening_path_ends_where_the_failure_shows_first() {
    let steps = "\n@10ms c0 -> n1 put k1 7\n@13ms c1 -> n2 get k1\n@300ms crash n3";
    let model = simulation_model(false, steps);
    let places = model.path_to_failure();
    let found = model.schedule(&places).expect("it is a path");
    let before = model.schedule(&places[..places.len() - 1]).expect("it is a path");
    let verdict = |text: &str| {
        let restarted = simulation_model(false, "");
        let schedule: Schedule<Op> = text.parse().expect("it is a schedule");
        let recording = restarted.subject.fast_recording();
        let (_, ruling) = restarted.subject.run_steps_and_judge(&schedule, recording);
        format!("{ruling:?}")
    };
    assert!(verdict(&found).contains("stale read"), "{found}");
    assert_eq!(verdict(&before), "Held", "{before}");
    // The third step is not needed for the failure.
    assert!(!found.contains("crash n3") && found.contains("get k1"), "{found}");
}

#[test]
fn the_opening_path_does_not_grow_with_the_schedule() {
    let [short, long] = [32, 332].map(|reads| {
        let earlier = "\n@+5ms c0 -> n1 get k2".repeat(reads);
        let steps = earlier + "\n@+10ms c0 -> n1 put k1 7\n@+3ms c1 -> n2 get k1";
        let model = simulation_model(false, &steps);
        let path = model.path_to_failure();
        assert!(model.schedule(&path).expect("it is a path").contains("get k1"));
        path.len()
    });
    assert_eq!(short, long);
}

#[test]
fn a_path_along_the_recording_repeats_the_recorded_run() {
    let steps = "\n@10ms c0 -> n1 put k1 7\n@11ms crash n3\n@90ms restart n3\n\
                 @150ms c1 -> n3 get k1";
    let model = shared(true, steps);
    let mut at = model.init_states().remove(0);
    let mut places = vec![0];
    loop {
        let mut actions = Vec::new();
        model.actions(&at, &mut actions);
        if !model.format_action(&actions[0]).starts_with('▶') {
            break;
        }
        places.push(0);
        at = model.next_state(&at, actions.remove(0)).expect("what happened can happen");
    }
    let read = |text: &str| text.parse::<Schedule<Op>>().expect("it is written well");
    let views = Recording { views: true, ..Recording::default() };
    let path_schedule = read(&model.0.schedule(&places).expect("it is a path"));
    let path_views = model.0.subject.run_steps(&path_schedule, views).trace;
    let header = "nodes 3  quiet  survives crashes overtaking";
    let run = model.0.subject.run(&read(&format!("{header}{steps}")), views);
    let shown = |trace: &schism_recording::trace::Trace<EagerStore>| {
        let shown = trace.views.iter().map(|one| (one.at.time, one.node, one.view.clone()));
        shown.collect::<Vec<_>>()
    };
    let (path_views, run) = (shown(&path_views), shown(&run));
    assert!(
        path_views.len() > 20 && run.len() > path_views.len(),
        "{} {}",
        path_views.len(),
        run.len()
    );
    assert_eq!(path_views[..], run[..path_views.len()]);
}

fn model_with_claim(claim: Nemesis) -> SharedSimulationModel<EagerStore> {
    let mut text = "nodes 3  quiet".to_owned();
    if claim != Nemesis::NONE {
        text += &format!("  survives {claim}");
    }
    let mut check = check(move |io| {
        io.every(Duration::from_millis(100), ());
        // One file is durable and the other is not, so that each kind of data loss has an effect.
        io.disk().append("old", b"heard");
        io.disk().sync("old");
        io.disk().append("new", b"said");
        EagerStore::new(false)
    });
    check = check.survives(claim).linearizable();
    check.settings().save = None;
    let schedule: Schedule<Op> = text.parse().expect("it is written well");
    SharedSimulationModel(Arc::new(SimulationModel::new(check.subject, schedule)))
}

fn model_with_all_faults() -> SharedSimulationModel<EagerStore> {
    let claim = Nemesis::everything().corruption().retries().disk_lies(3).damage(3);
    model_with_claim(claim.disturbance("gossip", 1..=100))
}

/// All moves that are possible here, including those in menus, and the state after each.
fn all_moves(
    model: &SharedSimulationModel<EagerStore>,
    at: &SimulationState<Op>,
) -> BTreeMap<String, Option<SimulationState<Op>>> {
    let mut actions = Vec::new();
    model.actions(at, &mut actions);
    let mut all = BTreeMap::new();
    for action in actions {
        let words = model.format_action(&action);
        let next = model.next_state(at, action);
        match next {
            Some(open) if words.starts_with("+ ") => all.extend(all_moves(model, &open)),
            next => {
                let before = all.insert(words.clone(), next);
                assert!(before.is_none(), "{words} is offered twice");
            }
        }
    }
    all
}

/// A state away from the recording, where nothing happens unless it is chosen.
fn state_off_record(model: &SharedSimulationModel<EagerStore>) -> SimulationState<Op> {
    let start = model.init_states().remove(0);
    let requests = all_moves(model, &start).remove("ask: c0 -> n1  put k0 1");
    requests.flatten().expect("a client can ask")
}

fn fault(words: &str) -> &str {
    words.split(": ").next().unwrap_or(words)
}

#[test]
fn exactly_the_claimed_kinds_of_faults_are_offered() {
    let alone = |kind| {
        let claim = match kind {
            FaultKind::Disturbances => Nemesis::new().disturbance("gossip", 1..=2),
            _ => Nemesis::new().with(kind),
        };
        let model = model_with_claim(claim);
        let all = all_moves(&model, &state_off_record(&model));
        all.keys().map(|words| fault(words).to_owned()).collect::<Vec<_>>()
    };
    let without_faults = model_with_claim(Nemesis::new());
    let usual: Vec<String> = all_moves(&without_faults, &state_off_record(&without_faults))
        .keys()
        .map(|words| fault(words).to_owned())
        .collect();
    for kind in FaultKind::ALL {
        let more: Vec<String> =
            alone(kind).into_iter().filter(|words| !usual.contains(words)).collect();
        assert!(!more.is_empty(), "{kind:?}");
        for words in more.iter().filter(|words| !words.starts_with("c0 -> ")) {
            let text = format!("nodes 3  quiet  survives crashes\n@0ms {words}");
            let Ok(schedule) = text.parse::<Schedule<Op>>() else { continue };
            let schism_core::schedule::Action::Fault(fault) = &schedule.steps[0].action else {
                continue;
            };
            assert_eq!(fault.kind(), Some(kind), "{words}");
        }
    }
}

#[test]
fn different_faults_lead_to_different_states() {
    let model = model_with_all_faults();
    let at = state_off_record(&model);
    let all = all_moves(&model, &at);
    assert!(all.len() > 150, "{}", all.len());
    let mut seen: Vec<(&str, &SimulationState<Op>)> = vec![("nothing", &at)];
    for (words, next) in &all {
        let Some(next) = next else { panic!("{words} does nothing") };
        for (other, before) in &seen {
            // A link that is cut both ways can be written in two ways.
            let ends = |words: &str| {
                let mut ends: Vec<String> = fault(words).split(' ').map(str::to_owned).collect();
                ends.sort_unstable();
                ends
            };
            let same = words.contains(" -- ") && ends(words) == ends(other);
            assert_eq!(next == *before, same, "{words}\n{other}");
        }
        seen.push((words, next));
    }
}

/// The nodes or the link that a move affects.
fn affected(words: &str) -> Vec<String> {
    let words: Vec<&str> = fault(words).split(' ').collect();
    let arrow = words.iter().position(|word| matches!(*word, "->" | "--"));
    match arrow {
        Some(at) => vec![words[at - 1..=at + 1].concat()],
        None => {
            words.iter().filter(|word| word.starts_with('n')).map(|w| (*w).to_owned()).collect()
        }
    }
}

#[test]
fn independent_faults_lead_to_one_state_in_any_order() {
    let model = model_with_all_faults();
    let at = state_off_record(&model);
    let all = all_moves(&model, &at);
    let independent = [
        "crash n",
        "power-loss n",
        "disk n",
        "slow n",
        "drift n",
        "wobble n",
        "hold n",
        "jitter n",
        "freeze n",
        "drop the",
        "double the",
        "swap the",
        "delay the",
        "corrupt the",
        "lose 1 in",
        "latency n",
        "congest n",
        "cut n",
        "pause n",
        "disturb n",
        "hurry n",
    ];
    // Every fifth pair is enough: all kinds are among them.
    let of = |words: &&String| independent.iter().any(|trouble| words.starts_with(trouble));
    let some: Vec<&String> = all.keys().filter(of).collect();
    let mut merged = 0;
    for (place, one) in some.iter().enumerate() {
        for other in some[..place].iter().skip(place % 5).step_by(5) {
            let (a, b) = (affected(one), affected(other));
            let apart = a.len() == 1 && b.len() == 1 && {
                let shares = |x: &str, y: &str| y.split(['-', '>']).any(|end| end == x);
                a != b && !shares(&a[0], &b[0]) && !shares(&b[0], &a[0])
            };
            if !apart || a[0].contains("--") || b[0].contains("--") {
                continue;
            }
            let after = |first: &String, second: &String| {
                let next = all[first].as_ref().expect("it does something");
                state_after_move(&model, next, second)
            };
            let (Some(ab), Some(ba)) = (after(one, other), after(other, one)) else { continue };
            assert!(ab == ba, "{one}\n{other}\n{ab:?}\n{ba:?}");
            merged += 1;
        }
    }
    assert!(merged > 300, "{merged}");
}

/// The state after the move with this description, if it is offered.
fn state_after_move(
    model: &SharedSimulationModel<EagerStore>,
    at: &SimulationState<Op>,
    words: &str,
) -> Option<SimulationState<Op>> {
    let mut actions = Vec::new();
    model.actions(at, &mut actions);
    if let Some(found) = actions.iter().position(|one| model.format_action(one) == words) {
        return model.next_state(at, actions.swap_remove(found));
    }
    let lists = actions.into_iter().filter(|one| model.format_action(one).starts_with("+ "));
    let opened: Vec<SimulationState<Op>> =
        lists.filter_map(|list| model.next_state(at, list)).collect();
    opened.iter().find_map(|open| {
        let mut actions = Vec::new();
        model.actions(open, &mut actions);
        let found = actions.iter().position(|one| model.format_action(one) == words)?;
        model.next_state(open, actions.swap_remove(found))
    })
}

#[test]
fn active_faults_are_listed_and_can_be_ended() {
    let model = model_with_all_faults();
    let at = state_off_record(&model);
    for (begins, ends) in [
        ("cut n1 -- n2", "heal"),
        ("hold n1 -> n2", "release n1 -> n2"),
        ("drop the 1st n1 -> n2 from here", "clear n1 -> n2"),
        ("lose 1 in 2 n1 -> n2 for 1s", "clear n1 -> n2"),
        ("disk n3 fails its next write", "mend n3"),
        ("drift n3 +50%", "mend n3"),
        ("crash n3 before its next send", "mend n3"),
        ("pause n3", "resume n3"),
        ("crash n3", "restart n3"),
    ] {
        let find = |at: &SimulationState<Op>, begins: &str| {
            let all = all_moves(&model, at);
            let found = all.into_iter().find(|(words, _)| fault(words) == begins);
            found.and_then(|(_, next)| next).unwrap_or_else(|| panic!("{begins}"))
        };
        let holds = find(&at, begins);
        let active = format!("{holds:?}");
        let ended = find(&holds, ends);
        let ended_text = format!("{ended:?}");
        if !matches!(ends, "resume n3" | "restart n3") {
            assert!(active.contains("ACTIVE FAULTS"), "{active}");
            assert!(!ended_text.contains("ACTIVE FAULTS"), "{ended_text}");
        }
        assert!(holds != ended);
        if matches!(begins, "cut n1 -- n2" | "hold n1 -> n2" | "drop the 1st n1 -> n2 from here") {
            assert!(ended == at, "nothing is left of {begins}");
        }
    }
}

#[test]
fn planned_events_can_be_executed_away_from_the_recording() {
    let model = model_with_all_faults();
    let mut at = state_off_record(&model);
    let mut active = Vec::new();
    for _ in 0..4 {
        let all = all_moves(&model, &at);
        let (words, next) =
            all.into_iter().find(|(words, _)| words.starts_with("time advances")).expect("it does");
        active.push(words);
        at = next.expect("it does something");
    }
    let said = [
        "time advances by 0.001 s to the next event: c0 -> n1  put k0 1",
        "time advances by 0.001 s to the next event: n1 -> c0  ok, nothing  (to put k0 1)",
        "time advances by 0.004 s to the next event: n1 -> n2  (0, 1)",
        "time advances by 0.000 s to the next event: n1 -> n3  (0, 1)",
    ];
    assert_eq!(active, said);
}

#[test]
fn faults_with_different_ends_are_different_states() {
    let after = |lasts: [&str; 2]| {
        let claim = Nemesis::everything();
        let [one, other] = lasts;
        let steps = format!("@0ms slow n1 by 5ms for {one}\n@0ms slow n2 by 5ms for {other}");
        let mut check = check(|_| EagerStore::new(false)).survives(claim.clone());
        check.settings().save = None;
        let text = format!("nodes 3  quiet  survives {claim}\n{steps}");
        let schedule: Schedule<Op> = text.parse().expect("it is written well");
        let model = SharedSimulationModel(Arc::new(SimulationModel::new(check.subject, schedule)));
        let start = model.init_states().remove(0);
        let first =
            state_after_move(&model, &start, &format!("▶ step 1: slow n1 by 5ms for {one}"));
        let first = first.expect("it is the first step");
        let second = format!("▶ step 2: slow n2 by 5ms for {other}");
        state_after_move(&model, &first, &second).expect("it is the second step")
    };
    assert!(after(["1s", "2s"]) != after(["2s", "1s"]));
    assert!(after(["1s", "2s"]) == after(["1s", "2s"]));
}

#[test]
fn states_are_computed_only_while_someone_waits_and_forgotten_if_there_are_many() {
    let model = simulation_model(false, "");
    let known = |model: &SimulationModel<EagerStore>| {
        let initial = model.initial_state();
        let next = initial.0.next.lock().expect("no state panicked");
        next.len()
    };
    let stop = model.begin_request();
    assert!(model.schedule(&[0, 0]).is_some());
    assert_eq!(known(&model), 1);
    stop.request();
    assert!(model.schedule(&[0, 0]).is_some(), "it is known already");
    assert!(model.schedule(&[0, 1]).is_none());
    model.begin_request();
    assert!(model.schedule(&[0, 1]).is_some());
    assert_eq!(known(&model), 2);
    model.cached_bytes.store(super::CACHE_MAX + 1, Ordering::Relaxed);
    model.begin_request();
    assert_eq!(known(&model), 0);
}
