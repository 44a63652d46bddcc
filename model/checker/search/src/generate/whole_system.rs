//! Completes a generated case for a target file with roles, test commands or a second version. The generators know
//! only equal nodes and the requests of clients, so this pass redirects those, and adds the other steps.

use schism_core::expectation::Load;
use schism_core::fault::{DOWNGRADES, Fault, NamedNode, TO_THE_END, Target, TestKind, UPGRADES};
use schism_core::schedule::{Action, Anchor, Schedule, Step, When};
use schism_history::id::{ClientId, NodeId};
use schism_history::seed::Draws;
use schism_history::time::{Time, micros};
use std::time::Duration;

/// The largest number of commands that one pass starts. Each needs processes of its own.
const RUNS_MAX: u64 = 12;
/// Seeds of commands are small, because they become part of a saved failure.
const SEEDS: u64 = 100_000;
/// The least time that a node gets to start and catch up, before the next one changes its version.
const RESTART_MIN: Duration = Duration::from_millis(300);
/// Number of requests between two changes of versions.
const REQUESTS_PER_CHANGE: u32 = 6;

/// Number of cases at the start of a search in which all commands get their whole time. Later, one case in four is such.
const UNHURRIED_CASES: u64 = 16;
/// Number of cases in a row with the same `first_` command, after each has had one. They can share their set-up.
const CASES_PER_FIRST: u64 = 8;

/// The roles and tests of a target file.
#[derive(Clone, Default, Debug)]
pub struct SystemParts {
    /// Empty if the file has no roles.
    pub nodes: Vec<NamedNode>,
    /// The names of its test commands.
    pub tests: Vec<String>,
    /// Whether it has no `client`.
    pub lacks_client: bool,
    /// Whether a load has the operations of its workload.
    pub has_loads: bool,
    /// Its tables `[actions.NAME]`.
    pub actions: schism_core::fault::ActionSet,
}

impl SystemParts {
    pub(crate) fn commands(&self, is_wanted: impl Fn(TestKind) -> bool) -> Vec<String> {
        let names = self.tests.iter();
        names.filter(|name| TestKind::of(name).is_some_and(&is_wanted)).cloned().collect()
    }

    /// All drivers, in groups that one run can combine. A singleton excludes all others.
    pub fn driver_groups(&self) -> Vec<Vec<String>> {
        let combined = self.commands(|kind| matches!(kind, TestKind::Parallel | TestKind::Serial));
        let singletons = self.commands(|kind| kind == TestKind::Singleton);
        let groups = std::iter::once(combined).chain(singletons.into_iter().map(|it| vec![it]));
        groups.filter(|group| !group.is_empty()).collect()
    }

    /// A step for each `first_` command that selects it. It is empty if a run has no choice.
    pub fn first_choices<Op>(&self) -> Vec<Step<Op>> {
        let firsts = self.commands(|kind| kind == TestKind::First);
        firsts.iter().filter(|_| firsts.len() > 1).map(|name| step_at_start(name)).collect()
    }

    /// Whether a step `available` can find out that the system serves.
    pub fn has_probe(&self) -> bool {
        !self.lacks_client || !self.commands(|kind| kind == TestKind::Available).is_empty()
    }

    /// Lets the first cases of a search take the `first_` and the final commands in turn, and gives long drivers the
    /// time to end. Chance alone could leave a check out of a whole search. `case` is complete, and has this number.
    pub fn take_turns<Op>(&self, case: &mut Schedule<Op>, number: u64) {
        let firsts = self.commands(|kind| kind == TestKind::First);
        let is_first = |kind: &TestKind| *kind == TestKind::First;
        if firsts.len() > 1 && !kinds_of_runs(&case.steps).iter().any(is_first) {
            let turn = number / CASES_PER_FIRST % firsts.len() as u64;
            case.steps.push(step_at_start(&firsts[turn as usize]));
        }
        let finals = self.commands(TestKind::is_final);
        for step in &mut case.steps {
            if let Action::Fault(Fault::Run { command, .. }) = &mut step.action {
                let in_turn = match TestKind::of(command) {
                    Some(TestKind::First) => firsts.get(number as usize),
                    Some(kind) if kind.is_final() => finals.get(number as usize),
                    _ => None,
                };
                in_turn.into_iter().for_each(|name| command.clone_from(name));
            }
        }
        let has_time = number < UNHURRIED_CASES || case.seed.fork(number).draws().chance(1, 4);
        let is_step = |kind: &TestKind| !is_first(kind) && !kind.is_final();
        if has_time && kinds_of_runs(&case.steps).iter().any(is_step) {
            let_tests_end(case);
        }
    }
}

pub(crate) fn step_at_start<Op>(command: &str) -> Step<Op> {
    let action = Action::Fault(Fault::Run { command: command.to_owned(), seed: None });
    Step { when: When::At(Time::ZERO), action }
}

/// Whether a schedule has the step `run to-the-end`.
pub fn lets_tests_end<Op>(schedule: &Schedule<Op>) -> bool {
    schedule.steps.iter().any(|step| {
        matches!(&step.action, Action::Fault(Fault::Run { command, .. }) if command == TO_THE_END)
    })
}

/// Adds that step. Returns `false` if the schedule has it already.
pub fn let_tests_end<Op>(schedule: &mut Schedule<Op>) -> bool {
    let is_missing = !lets_tests_end(schedule);
    schedule.steps.extend(is_missing.then(|| step_at_start(TO_THE_END)));
    is_missing
}

/// The pass for one case.
pub struct Completion<'a, Op> {
    pub parts: SystemParts,
    pub is_read: fn(&Op) -> bool,
    /// The time that the nodes take to replace a leader.
    pub failover: &'a dyn Fn() -> Option<Duration>,
    pub draws: Draws,
}

/// The number of steps at the start of a case that an earlier one has, too.
pub(super) fn shared_steps<Op: PartialEq>(case: &[Step<Op>], earlier: &[Step<Op>]) -> usize {
    let mut earlier = earlier.iter();
    let is_shared = |step: &&Step<Op>| {
        earlier.any(|other| {
            other.action == step.action && other.when.absolute_time() == step.when.absolute_time()
        })
    };
    case.iter().take_while(is_shared).count()
}

/// The time of each step, if no event keeps it waiting.
pub(super) fn planned_times<Op>(steps: &[Step<Op>]) -> Vec<Time> {
    let next = |last: &mut Time, step: &Step<Op>| {
        *last = match step.when {
            When::At(time) => time,
            When::After(delay) | When::On(_, delay) => *last + delay,
        };
        Some(*last)
    };
    steps.iter().scan(Time::ZERO, next).collect()
}

fn kinds_of_runs<Op>(steps: &[Step<Op>]) -> Vec<TestKind> {
    let kind = |step: &Step<Op>| match &step.action {
        Action::Fault(Fault::Run { command, .. }) => TestKind::of(command),
        _ => None,
    };
    steps.iter().filter_map(kind).collect()
}

impl<Op: Clone + PartialEq> Completion<'_, Op> {
    /// If the case continues an `earlier` one, the steps that they share stay as they are.
    pub fn complete(
        mut self,
        mut case: Schedule<Op>,
        earlier: Option<&Schedule<Op>>,
    ) -> Schedule<Op> {
        let first_new = earlier.map_or(0, |earlier| shared_steps(&case.steps, &earlier.steps));
        let start = planned_times(&case.steps).into_iter().skip(first_new).min();
        let Some(start) = start.or(earlier.is_none().then_some(Time::ZERO)) else { return case };
        self.redirect(&mut case, first_new);
        let pool = self.draw_pool(&mut case, start);
        if self.parts.lacks_client {
            case = self.replace_requests(case, first_new, &pool);
        }
        if earlier.is_none() {
            self.add_version_changes(&mut case);
        }
        self.add_runs(&mut case, start, &pool);
        self.choose_final_command(&mut case);
        case
    }

    /// The nodes that have a quality. Without roles, all have.
    fn nodes_with(&self, nodes: u32, quality: fn(&NamedNode) -> bool) -> Vec<NodeId> {
        let all = (1..=nodes).map(NodeId);
        all.filter(|node| self.parts.nodes.get(node.index()).is_none_or(quality)).collect()
    }

    /// Moves requests and changes of versions to nodes that can take them.
    fn redirect(&mut self, case: &mut Schedule<Op>, first_new: usize) {
        let servers = self.nodes_with(case.nodes, |node| node.serves_clients);
        let upgradable = self.nodes_with(case.nodes, |node| node.has_upgrade);
        for step in &mut case.steps[first_new..] {
            let allowed = match &step.action {
                Action::Request { .. } | Action::Load(_) => &servers,
                Action::Fault(fault) if fault.as_version_change().is_some() => &upgradable,
                _ => continue,
            };
            if let [Target::Node(node)] = &mut step.action.targets_mut()[..]
                && !allowed.contains(node)
            {
                *node = self.draws.pick(allowed).copied().unwrap_or(*node);
            }
        }
    }

    fn draw_run(&mut self, commands: &[String]) -> Option<Action<Op>> {
        let command = self.draws.pick(commands)?.clone();
        Some(Action::Fault(Fault::Run { command, seed: Some(self.draws.below(SEEDS)) }))
    }

    /// The commands that this case repeats. It may get a singleton in place of the other drivers. Half of the cases
    /// leave some commands out, since one may undo what another needs.
    fn draw_pool(&mut self, case: &mut Schedule<Op>, start: Time) -> Vec<String> {
        let known = kinds_of_runs(&case.steps);
        let mut drivers =
            self.parts.commands(|kind| matches!(kind, TestKind::Parallel | TestKind::Serial));
        let singletons = self.parts.commands(|kind| kind == TestKind::Singleton);
        let all = (drivers.len() + singletons.len()).max(1) as u64;
        if known.contains(&TestKind::Singleton) {
            drivers.clear();
        } else if !known.iter().any(|kind| kind.is_driver())
            && self.draws.chance(singletons.len() as u64, all)
        {
            drivers.clear();
            let singleton = self.draw_run(&singletons);
            case.steps.extend(singleton.map(|action| Step { when: When::At(start), action }));
        }
        if let Some(kept) = self.draws.pick(&drivers).cloned().filter(|_| self.draws.chance(1, 2)) {
            drivers.retain(|name| *name == kept || self.draws.chance(1, 2));
        }
        [drivers, self.parts.commands(|kind| kind == TestKind::Anytime)].concat()
    }

    /// Runs commands in place of some writes, which the generators have placed well, and removes the other requests.
    fn replace_requests(
        &mut self,
        mut case: Schedule<Op>,
        first_new: usize,
        pool: &[String],
    ) -> Schedule<Op> {
        let is_read = self.is_read;
        let is_write = |action: &Action<Op>| match action {
            Action::Request { op, .. } => !is_read(op),
            action => matches!(action, Action::Load(_)),
        };
        let awaited = |step: &Step<Op>| match (step.when, &step.action) {
            (When::On(Anchor::Acked(index) | Anchor::Answered(index), _), Action::Fault(_)) => {
                Some(index)
            }
            _ => None,
        };
        let awaited: Vec<usize> = case.steps.iter().filter_map(awaited).collect();
        let writes = case.steps.iter().filter(|step| is_write(&step.action)).count() as u64;
        let wanted = self.draws.between(2, RUNS_MAX).min(writes);
        let mut keep = vec![true; case.steps.len()];
        // A preempted thread shows a race only if other commands overtake it.
        let (mut preempted_until, mut overtakers) = (None, 0..RUNS_MAX);
        for (index, step) in case.steps.iter_mut().enumerate().skip(first_new) {
            let at = step.when.absolute_time();
            match &step.action {
                Action::Fault(Fault::Preempt { plan, lasts, .. }) if plan.warm_up.is_zero() => {
                    preempted_until = at.map(|at| at + *lasts);
                }
                Action::Fault(Fault::PadValues { .. } | Fault::Backup { .. }) => {
                    keep[index] = false;
                }
                Action::Fault(_) | Action::Expect(_) => {}
                request => {
                    let overtakes = is_write(request) && at.is_some() && at < preempted_until;
                    let is_chosen = awaited.contains(&index)
                        || overtakes && overtakers.next().is_some()
                        || is_write(request) && self.draws.chance(wanted, writes);
                    match self.draw_run(pool).filter(|_| is_chosen) {
                        Some(run) => step.action = run,
                        None => keep[index] = false,
                    }
                }
            }
        }
        case.filter_steps(&keep)
    }

    /// Starts commands shortly before other steps, and at any time from `start` on.
    fn add_runs(&mut self, case: &mut Schedule<Op>, start: Time, pool: &[String]) {
        let mut times = planned_times(&case.steps);
        times.retain(|time| *time >= start);
        let length = micros(times.iter().max().unwrap_or(&start).since(start));
        let most = if self.parts.lacks_client { RUNS_MAX / 4 } else { RUNS_MAX };
        for _ in 0..self.draws.between(1, most) {
            let Some(action) = self.draw_run(pool) else { return };
            let near = self.draws.pick(&times).map_or(0, |time| micros(time.since(start)));
            let offset = match self.draws.chance(1, 2) {
                true => near.saturating_sub(self.draws.below(50_000)),
                false => self.draws.between(0, length),
            };
            let when = When::At(start + Duration::from_millis(offset / 1_000));
            case.steps.push(Step { when, action });
        }
    }

    /// One of several commands ends the run, because each may change what the others would see.
    fn choose_final_command(&mut self, case: &mut Schedule<Op>) {
        let commands = self.parts.commands(TestKind::is_final);
        if commands.len() > 1 && !kinds_of_runs(&case.steps).iter().any(|kind| kind.is_final()) {
            let end = planned_times(&case.steps).into_iter().max().unwrap_or(Time::ZERO);
            let run = self.draw_run(&commands);
            case.steps.extend(run.map(|action| Step { when: When::At(end), action }));
        }
    }

    /// Upgrades some nodes, mostly before the first fault, so that the faults meet mixed versions. Afterwards the
    /// others may follow, or all go back.
    fn add_version_changes(&mut self, case: &mut Schedule<Op>) {
        let is_claimed = |name| case.claim.disturbances().iter().any(|own| own.name == name);
        let (may_upgrade, may_go_back) = (is_claimed(UPGRADES), is_claimed(DOWNGRADES));
        let mut old = self.nodes_with(case.nodes, |node| node.has_upgrade);
        if !may_upgrade || old.is_empty() || self.draws.chance(1, 8) {
            return;
        }
        let mut new = Vec::new();
        for _ in 0..self.draws.between(1, old.len() as u64) {
            new.push(old.remove(self.draws.below(old.len() as u64) as usize));
        }
        let gap = (self.failover)().unwrap_or_default().max(RESTART_MIN);
        let gap = gap * self.draws.between(1, 4) as u32;
        let times = planned_times(&case.steps);
        let is_fault =
            |step: &Step<Op>| matches!(&step.action, Action::Fault(it) if it.kind().is_some());
        let faults = case.steps.iter().zip(&times).filter(|(step, _)| is_fault(step));
        let first_fault = faults.map(|(_, time)| *time).min().filter(|_| self.draws.chance(2, 3));
        let at = first_fault.or_else(|| self.draws.pick(&times).copied()).unwrap_or(Time::ZERO);
        for step in &mut case.steps {
            if let When::At(time) = &mut step.when
                && *time >= at
            {
                *time = *time + gap * new.len() as u32;
            }
        }
        self.add_rollout(case, (at, gap), &new, true);
        let end = planned_times(&case.steps).into_iter().max().unwrap_or(at) + gap;
        match self.draws.below(3) {
            0 => self.add_rollout(case, (end, gap), &old, true),
            1 if may_go_back => self.add_rollout(case, (end, gap), &new, false),
            _ => {}
        }
    }

    /// Changes the version of one node after the other, while a client goes on writing.
    fn add_rollout(
        &mut self,
        case: &mut Schedule<Op>,
        (at, gap): (Time, Duration),
        nodes: &[NodeId],
        is_upgrade: bool,
    ) {
        let server = case.steps.iter().find_map(|step| match &step.action {
            Action::Request { to, .. } => Some(to.clone()),
            _ => None,
        });
        if let Some(to) = server.filter(|_| self.parts.has_loads && !nodes.is_empty()) {
            let every = Duration::from_millis((gap / REQUESTS_PER_CHANGE).as_millis() as u64);
            let load = Load { client: ClientId(0), to, every, lasts: gap * nodes.len() as u32 };
            case.steps.push(Step { when: When::At(at), action: Action::Load(load) });
        }
        let times = std::iter::once(When::At(at)).chain(std::iter::repeat(When::After(gap)));
        for (when, node) in times.zip(nodes) {
            let action = Action::Fault(Fault::version_change((*node).into(), is_upgrade));
            case.steps.push(Step { when, action });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use schism_history::seed::Seed;
    use schism_history::spec::kv::Op;

    const CASE: &str = "nodes 3 survives crashes upgrades downgrades
        @0ms c0 -> n1 put k1 1; @acked 1 c0 -> n2 get k1; @10ms c0 -> n2 put k1 2
        @acked 3 crash n1; @2s restart n1; @3s c0 -> n3 put k2 3";

    fn complete(parts: &SystemParts, earlier: Option<&Schedule<Op>>, seed: u64) -> Schedule<Op> {
        let mut case: Schedule<Op> = CASE.parse().expect("it is valid");
        if let Some(earlier) = earlier {
            let later = case.without_step(3).without_step(1).delayed(Duration::from_secs(60));
            case.steps = [earlier.steps.clone(), later.steps].concat();
        }
        let is_read = |op: &Op| matches!(op, Op::Get(_));
        let draws = Seed(seed).draws();
        Completion { parts: parts.clone(), is_read, failover: &|| None, draws }
            .complete(case, earlier)
    }

    #[test]
    fn requests_and_upgrades_go_only_to_the_roles_that_have_them() {
        let node = |role: &str| NamedNode {
            name: role.to_owned(),
            role: role.to_owned(),
            serves_clients: role == "api",
            has_upgrade: role != "api",
            group: None,
        };
        let parts =
            SystemParts { nodes: ["db", "api", "queue"].map(node).into(), ..Default::default() };
        let text: String = (0..30).map(|seed| complete(&parts, None, seed).to_string()).collect();
        for part in ["upgrade n1", "upgrade n3", "downgrade n1", "-> n2"] {
            assert!(text.contains(part), "{part}");
        }
        for part in ["grade n2", "-> n1", "-> n3"] {
            assert!(!text.contains(part), "{part}");
        }
    }

    #[test]
    fn commands_replace_requests_and_a_continuation_keeps_the_earlier_steps() {
        let tests = ["parallel_driver_a", "singleton_driver_b", "eventually_c", "finally_d"];
        let tests = tests.map(str::to_owned).into();
        let parts = SystemParts { tests, lacks_client: true, ..SystemParts::default() };
        let mut singletons = 0;
        for seed in 0..30 {
            let first = complete(&parts, None, seed);
            let second = complete(&parts, Some(&first), seed + 100);
            assert_eq!(second.steps[..first.steps.len()], first.steps);
            assert!(!second.to_string().contains("c0 ->"), "{second}");
            let count = |is_counted: fn(TestKind) -> bool| {
                kinds_of_runs(&second.steps).into_iter().filter(|kind| is_counted(*kind)).count()
            };
            assert_eq!(count(TestKind::is_final), 1, "{second}");
            if count(|kind| kind == TestKind::Singleton) > 0 {
                singletons += 1;
                assert_eq!(count(TestKind::is_driver), 1, "{second}");
            } else {
                assert!(second.to_string().contains("crash n1"), "{second}");
            }
        }
        assert!((5..25).contains(&singletons), "{singletons}");
    }
}
