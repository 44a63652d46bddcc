//! Truncations, renames and deletions follow the rules that programs have for power losses.

use schism::check::RunVerdict;
use schism::trace::Recording;
use schism::{Event, Io, Node, Schedule, check, spec::kv};

/// Runs its commands at its first request. Its view is the content of the files `a`, `b` and `c` when it started.
struct Script(&'static str, String);

impl Node for Script {
    type Spec = kv::PutGet;
    type Message = ();
    type Timer = ();
    type View = String;

    fn step(&mut self, event: Event<Self>, io: &mut Io<Self>) {
        let Event::Request { id, .. } = event else { return };
        for command in self.0.split("; ").filter(|_| self.1 == ",,") {
            match Vec::from_iter(command.split(' '))[..] {
                ["append", file, text] => io.disk().append(file, text.as_bytes()),
                ["sync", file] => io.disk().sync(file),
                ["sync"] => io.disk().sync_directory(),
                ["rename", from, to] => io.disk().rename(from, to),
                ["delete", file] => io.disk().delete(file),
                ["truncate", file, size] => {
                    io.disk().truncate(file, size.parse().expect("a number"));
                }
                _ => panic!("{command}"),
            }
        }
        self.0 = "sync";
        io.ok(id, None);
    }

    fn view(&self) -> String {
        self.1.clone()
    }
}

/// The files after the commands and a fault.
fn files_after(commands: &'static str, fault: &str) -> String {
    let check = check(move |io: &mut Io<Script>| {
        let files = ["a", "b", "c"].map(|name| io.disk().read(name).escape_ascii().to_string());
        Script(if io.incarnation() == 0 { commands } else { "sync" }, files.join(","))
    });
    let text = format!(
        "nodes 1 quiet survives crashes power-loss; @0ms c0 -> n1 put k1 1; @acked 1 {fault}"
    );
    let schedule: Schedule<kv::Op> = text.parse().expect("it is valid");
    let (trace, verdict) = check.subject.run_and_judge_recorded(&schedule, Recording::ALL);
    assert_eq!(verdict, RunVerdict::Held);
    trace.views.iter().find(|it| it.incarnation == 1).expect("it has restarted").view.clone()
}

#[test]
fn a_change_of_a_name_is_durable_after_the_right_sync() {
    // The commands, and the files after a crash and after a power loss.
    for (commands, crashed, lost) in [
        ("append a 12; sync a; rename a b", ",12,", "12,,"),
        ("append a 12; sync a; rename a b; sync b", ",12,", ",12,"),
        ("append a 12; sync a; rename a b; sync", ",12,", ",12,"),
        ("append b 1; sync b; append a 2; rename a b; sync", ",2,", ",,"),
        ("append a 1; sync a; delete a", ",,", "1,,"),
        ("append a 1; sync a; delete a; append b 2; sync b", ",2,", "1,2,"),
        ("append a 1; sync a; delete a; append a 2; sync a", "2,,", "2,,"),
        ("append a 1; sync a; delete a; append b 2; rename b c; sync c", ",,2", "1,,2"),
        ("append a 1; sync a; rename a b; append a 2; rename a c; sync c", ",1,2", ",1,2"),
        ("append a 123; sync a; truncate a 1; append a 4", "14,,", "123,,"),
        ("append a 123; sync a; truncate a 1; append a 4; sync a", "14,,", "14,,"),
        ("append a 123; sync a; truncate a 0; sync a", ",,", ",,"),
        ("append a 1; sync a; delete a; sync a", ",,", "1,,"),
        ("append a 1; sync a; rename a b; sync a", ",1,", "1,,"),
        ("append a 1; append c 2; sync a; sync c; rename a b; truncate c 0; sync c", ",1,", "1,,"),
    ] {
        let found = ["crash n1", "power-loss n1"].map(|fault| files_after(commands, fault));
        assert_eq!(found, [crashed, lost], "{commands}");
    }
}

#[test]
fn a_power_loss_can_keep_the_first_changes() {
    let commands = "append a 1; append b 2; sync a; sync b; delete a; rename b c";
    for (kept, expected) in [("50%", ",2,"), ("100%", ",,2"), ("page 2 of every 2", ",,2")] {
        assert_eq!(files_after(commands, &format!("power-loss n1 keeping {kept}")), expected);
    }
}

#[test]
fn a_power_loss_can_keep_a_truncation_and_lose_the_new_data() {
    let commands = "append a 12; sync a; truncate a 0; append a 34";
    assert_eq!(files_after(commands, "power-loss n1 keeping 50%"), "3,,");
}
