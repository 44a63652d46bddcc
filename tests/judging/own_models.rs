//! Tests that a user's `Spec`, `Property` and Stateright model each catch a broken lock service, and pass a
//! correct one that skips tokens.

use crate::isolated_check;
use lock::{Lock, Server, Variant};
use schism::check::{Check, CheckReport, CheckVerdict};
use schism::fact::{Fact, FactLine, FactRecord};
use schism::history::Moment;
use schism::judge::Property;
use schism::observation::Observation;
use schism::verdict::{Verdict, Violation};
use schism::{Io, Nemesis, NodeId, Time};
use schism_properties::judge::Linearizable;
use schism_properties::judge::refines;
use schism_properties::judge::refines::RefinementResult;
use schism_protocols::CustomModel;
use schism_protocols::refinement::{NO_STEP, RefinementModel};
use schism_reference::fact::ReportedFact;

pub(crate) mod lock;
#[path = "../../docs/howto/locks/model.rs"]
mod model_of_lines;

const CASES: u64 = 250;

fn cluster(variant: Variant) -> Check<Server> {
    isolated_check(move |io: &mut Io<Server>| Server::boot(variant, io), "lock", CASES)
        .survives(Nemesis::new().power_loss().partitions())
        .operations(4..=30)
}

fn run(check: Check<Server>) -> CheckReport {
    check.try_run(&mut |_| {}).expect("it can be checked")
}

#[track_caller]
fn assert_passes(check: Check<Server>) {
    let found = run(check);
    assert_eq!(found.verdict, CheckVerdict::Pass, "{}", found.report);
}

/// Returns the text of the report, as one line.
#[track_caller]
fn assert_fails(check: Check<Server>, property: &str, clause: &str) -> String {
    let found = run(check);
    let failure = (found.property.as_deref(), found.clause.as_deref());
    assert_eq!(failure, (Some(property), Some(clause)), "{}", found.report);
    println!("{}", found.report);
    one_line(&found.report)
}

fn one_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn a_spec_accepts_any_larger_token() {
    assert_passes(cluster(Variant::SkipsTokens).linearizable());
    let broken = cluster(Variant::ForgetsToken).linearizable();
    let report = assert_fails(broken, "linearizable", "no order explains");
    assert!(report.contains("-> Token(1)"), "{report}");
}

#[test]
fn a_request_uses_an_earlier_answer() {
    let mut check = cluster(Variant::AcceptsOldTokens).linearizable();
    // About one case in 200 shows this bug.
    check.settings().effort.cases = 2_000;
    let found = run(check);
    assert_eq!(found.property.as_deref(), Some("linearizable"), "{}", found.report);
    println!("{}", found.report);
    // The schedule has the incomplete operation, and the explanation has the token.
    assert!(found.report.contains("write mine"), "{}", found.report);
    assert!(found.report.contains("write 1"), "{}", found.report);
}

#[test]
fn an_exhausted_budget_comes_with_advice() {
    let found = run(cluster(Variant::SkipsTokens).property(Linearizable { budget: 1 }));
    assert_eq!(found.verdict, CheckVerdict::Unknown);
    assert!(one_line(&found.report).contains("try fewer operations"), "{}", found.report);
}

#[test]
#[ignore = "5,000 cases"]
fn soak_a_correct_lock_has_a_verdict_in_each_case() {
    let boot = |io: &mut Io<Server>| Server::boot(Variant::SkipsTokens, io);
    let claim = Nemesis::new().power_loss().partitions();
    assert_passes(isolated_check(boot, "lock", 5_000).survives(claim).linearizable());
}

/// Reads the field `facts`, without asking for details.
struct TokensGrow;

impl Property<Server> for TokensGrow {
    fn name(&self) -> &str {
        "tokens"
    }

    fn judge(&self, run: &Observation<'_, Server>) -> Verdict {
        let mut last = 0;
        for record in run.facts {
            let Fact::Custom { values: [_, token, _], .. } = record.fact else { continue };
            if token <= last {
                let text = format!("Token {token} came after {last}.");
                return Verdict::Fail(Violation::new("tokens", "tokens grow", record.time, text));
            }
            last = token;
        }
        Verdict::Pass
    }
}

#[test]
fn a_property_sees_custom_facts() {
    assert_passes(cluster(Variant::SkipsTokens).property(TokensGrow));
    let broken = cluster(Variant::ForgetsToken).property(TokensGrow);
    let report = assert_fails(broken, "tokens", "tokens grow");
    assert!(report.contains("Token 1 came after 1."), "{report}");
}

#[test]
fn only_a_property_that_may_read_details_has_them_recorded() {
    let built_in = cluster(Variant::SkipsTokens).linearizable().always("nothing", |()| true);
    let own = built_in.clone().property(TokensGrow);
    assert!(own.subject.fast_recording().detailed_facts);
    assert!(!built_in.subject.fast_recording().detailed_facts);
}

/// A model whose invariant says that tokens stay below the limit.
struct Tokens {
    limit: u64,
}

#[derive(Clone, Copy, PartialEq, Debug)]
enum Step {
    Grant { owner: u64, token: u64 },
    Free,
}

impl stateright::Model for Tokens {
    type State = Lock;
    type Action = Step;

    fn init_states(&self) -> Vec<Lock> {
        vec![Lock::default()]
    }

    fn actions(&self, lock: &Lock, steps: &mut Vec<Step>) {
        let grant = Step::Grant { owner: 1, token: lock.token + 1 };
        steps.push(if lock.owner == 0 { grant } else { Step::Free });
    }

    fn next_state(&self, lock: &Lock, step: Step) -> Option<Lock> {
        Some(match step {
            Step::Grant { owner, token } => Lock { owner, token, ..*lock },
            Step::Free => Lock { owner: 0, ..*lock },
        })
    }

    fn properties(&self) -> Vec<stateright::Property<Tokens>> {
        let is_small = |model: &Tokens, lock: &Lock| lock.token < model.limit;
        vec![stateright::Property::always("tokens stay below the limit", is_small)]
    }
}

impl RefinementModel for Tokens {
    const NAME: &'static str = "tokens";

    fn make_step(
        &self,
        lock: &Lock,
        record: &FactRecord,
        _: Option<&FactLine>,
    ) -> Result<Step, &'static str> {
        match record.fact {
            Fact::Custom { values: [_, token, _], .. } if token <= lock.token => Err("tokens grow"),
            Fact::Custom { .. } if lock.owner > 0 => Err("only a free lock is granted"),
            Fact::Custom { values: [owner, token, _], .. } => Ok(Step::Grant { owner, token }),
            _ => Err(NO_STEP),
        }
    }

    fn is_unreported(&self, step: &Step) -> bool {
        *step == Step::Free
    }
}

#[test]
fn a_model_makes_its_steps_from_facts() {
    let model = || CustomModel(Tokens { limit: u64::MAX });
    assert_passes(cluster(Variant::SkipsTokens).refines(model()));
    assert_fails(cluster(Variant::ForgetsToken).refines(model()), "refines(tokens)", "tokens grow");
}

#[test]
fn the_invariants_of_a_model_must_hold_in_real_runs() {
    let check = cluster(Variant::SkipsTokens).refines(CustomModel(Tokens { limit: 1_000 }));
    let report = assert_fails(check, "refines(tokens)", "tokens stay below the limit");
    assert!(report.contains("token: 1001"), "{report}");
}

#[test]
fn a_model_reads_any_field_of_the_line_of_a_program() {
    let check = |tokens: [u64; 2]| {
        let (mut facts, mut lines) = (Vec::new(), Vec::new());
        for (order, token) in (1..).zip(tokens) {
            // The token is not among the first three numbers.
            let text = format!(r#"{{"fact":"token","a":1,"b":2,"c":3,"token":{token}}}"#);
            let line =
                ReportedFact { name: "token".into(), fields: Vec::new(), text, is_logged: false };
            let (time, node) = (Time::millis(order), NodeId(1));
            let fact = Fact::Custom { name: "token", values: [1, 2, 3] };
            facts.push(FactRecord { time, order, node, incarnation: 0, fact });
            lines.push(FactLine::new(Moment { order, time }, node, 0, &line));
        }
        let model = CustomModel(model_of_lines::Tokens { listed: 2 });
        refines::Model::check_facts_and_lines(&model, 1, &facts, &lines)
    };
    assert_eq!(check([5, 900]), RefinementResult::Conforms);
    let RefinementResult::Diverges(found) = check([5, 5]) else { panic!("a token is repeated") };
    assert_eq!((&*found.guard, found.record.order), ("tokens grow", 2));
    assert!(found.table.iter().any(|row| row.ends_with(r#""token":5}"#)), "{found:?}");
}

struct AllowsEverything;

impl refines::Model for AllowsEverything {
    fn name(&self) -> &str {
        "everything"
    }

    fn check_facts(&self, _: u32, _: &[FactRecord]) -> RefinementResult {
        RefinementResult::Conforms
    }
}

#[test]
fn a_run_without_facts_refines_no_model() {
    assert_passes(cluster(Variant::SkipsTokens).refines(AllowsEverything));
    let silent = isolated_check(crate::nodes::store(crate::nodes::no_quirk), "silent", 3).nodes(1);
    let found = silent.refines(AllowsEverything).try_run(&mut |_| {}).expect("it can be checked");
    assert_eq!(found.verdict, CheckVerdict::Unknown);
    assert!(one_line(&found.report).contains("no node reports a fact"), "{}", found.report);
}

#[test]
fn both_ways_to_read_a_disk_see_both_ways_to_write() {
    let boot = |io: &mut Io<Server>| {
        assert_eq!(io.disk().read("cell"), b"");
        assert_eq!(io.disk().get("log"), None);
        io.disk().put("cell", b"old");
        io.disk().put("cell", b"new");
        io.disk().append("log", b"one ");
        io.disk().append("log", b"two");
        assert_eq!(io.disk().read("cell"), b"new");
        assert_eq!(io.disk().get("log"), Some(&b"one two"[..]));
        Server::boot(Variant::SkipsTokens, io)
    };
    assert_passes(isolated_check(boot, "disk", 1));
}
