//! A broken invariant of the simulator is an error of Schism, and no verdict on the target.

use super::*;

/// Breaks an invariant of its disk when a request arrives, through functions that are meant for adapters.
struct Breaker {
    /// Whether that happens in the node's own step, whose panics usually are its failures.
    is_in_step: bool,
}

impl Node for Breaker {
    type Spec = PutGet;
    type Message = ();
    type Timer = ();
    type View = ();

    fn step(&mut self, event: Event<Self>, io: &mut Io<Self>) {
        let Event::Request { id, op } = event else { return };
        if matches!(op, Put(..)) {
            io.disk().append("wal", b"x");
            if self.is_in_step {
                io.stored_files.mark_synced(0, 99);
            } else {
                io.disk().sync_up_to("wal", 99);
            }
        }
        io.refused(id);
    }

    fn view(&self) {}
}

#[test]
fn a_broken_invariant_is_a_bug_in_schism_with_its_schedule() {
    let folder = Folder::new("broken-invariant");
    let file = folder.file("a.schedule", "nodes 1 quiet; @7ms c1 -> n1 put k1 5");
    for is_in_step in [false, true] {
        let breaker =
            check(move |_| Breaker { is_in_step }).nodes(1).linearizable().cases(20).seed(1);
        let command = cli().check("breaker", "it misuses its disk", breaker);
        for words in [&["check", "breaker"][..], &["replay", &file, "--target", "breaker"]] {
            let Ran { code, out, err } = run_of(&command, words, "");
            assert_eq!(code, 2, "{out}{err}");
            assert!(
                err.contains("error: a bug in Schism: a sync of `wal` covers unwritten data"),
                "{err}"
            );
            assert!(err.contains("with this schedule:") && err.contains("nodes 1"), "{err}");
            assert!(!out.contains("FAILED") && !out.contains("passed"), "{out}");
        }
    }
}
