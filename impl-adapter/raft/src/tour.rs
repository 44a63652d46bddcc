//! The tour on raft-rs: a healthy cluster passes, then a planted bug is found, shrunk and explained.
//! `tour/main.rs` runs it.

use crate::Config;
use crate::hooks::Hooks;
use crate::raft_rs::{Server, boot};
use crate::tracing_logger::logger;
use schism::check::{Check, CheckReport, CheckVerdict};
use schism::internal::Thoroughness;
use schism::internal::tour;
use schism::{Error, Nemesis, Seed, check};

const BUG: &str = "a leader answers reads without asking a quorum";

const NEXT_STEPS: &str = "\
3. Test your own system

  The whole command is optimised, so its first build takes several times as long.
  Files to start from: cargo run -- init
  More to try: cargo run -- list";

struct LeaderReadsLocally;

impl Hooks for LeaderReadsLocally {
    fn reads_locally(&self, leads: bool) -> bool {
        leads
    }
}

/// Passes each part of the tour to `print`. Returns whether the healthy cluster passed and the bug was found.
pub(crate) fn run(healthy_cases: u64, print: &mut dyn FnMut(&str)) -> Result<bool, Error> {
    let config = Config::default();
    print(&tour::healthy_heading(3));
    let healthy = search(check(boot(config)).named("raft-rs"), healthy_cases)?;
    print(tour::healthy_text(&healthy));

    print(&tour::bug_heading(BUG));
    let logger = logger();
    let mutant =
        check(move |io| Server::open(config, Some(Box::new(LeaderReadsLocally)), &logger, io));
    let broken = search(mutant.named("mutant:leader-local-read"), tour::MUTANT_CASES)?;
    print(&tour::bug_text(&broken));

    print(&format!("\n{NEXT_STEPS}"));
    Ok(healthy.verdict == CheckVerdict::Pass && broken.verdict == CheckVerdict::Fail)
}

fn search(cluster: Check<Server>, cases: u64) -> Result<CheckReport, Error> {
    let mut check = cluster.survives(Nemesis::everything()).linearizable();
    // The settings of the environment are for tests, so the tour overrides them.
    let settings = check.settings();
    settings.effort.cases = cases;
    settings.seed = Some(Seed(tour::SEED));
    settings.replay = None;
    settings.save = None;
    // The tour shows neither the result of sabotage nor hints for `cargo test`.
    settings.sabotage = Thoroughness::Off;
    settings.invocation.command =
        Some(schism::internal::SuggestedCommand::new("cargo run --", "replay"));
    check.try_run(&mut |_| {})
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_tour_shows_a_pass_and_an_explained_bug_on_one_screen() {
        let mut out = String::new();
        let is_complete = super::run(20, &mut |text| out += &format!("{}\n", text.trim_end()));
        assert!(is_complete.expect("the settings are valid"), "{out}");
        for part in [
            "raft-rs: passed   20 cases",
            "mutant:leader-local-read: FAILED, stale read",
            "cut off from all others",
            "\n  steps     nodes 3  quiet  survives partitions\n",
            "cargo run -- init",
        ] {
            assert!(out.contains(part), "`{part}` is missing:\n{out}");
        }
        assert_eq!(
            out.lines().filter(|line| line.trim_start().starts_with('@')).count(),
            3,
            "{out}"
        );
        assert!(out.lines().count() <= 40, "{out}");
    }
}
