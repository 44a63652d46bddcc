//! Tests of the command line: arguments in, output and exit code out. The target is a store on one
//! machine, with and without a bug.

use super::{Cli, Streams, cli};
use schism::check::{Check, check};
use schism::spec::kv::{Get, Put, PutGet};
use schism_core::fault::Nemesis;
use schism_core::node::{Event, Io, Node};
use std::path::{Path, PathBuf};

mod broken_invariants;
mod calibrate;
mod check_and_list;
mod confirm_and_shrink;
mod experiments;
mod explore;
mod inspect;
mod matrix;
mod measures;
mod raft_model;
mod reference_page;
mod replay;

/// A store on one machine. It syncs what it acknowledges, unless it is `lazy`.
struct Store {
    lazy: bool,
}

impl Node for Store {
    type Spec = PutGet;
    type Message = ();
    type Timer = ();
    type View = ();

    fn step(&mut self, event: Event<Self>, io: &mut Io<Self>) {
        let Event::Request { id, op } = event else { return };
        let (Put(key, _) | Get(key)) = op;
        io.gauge("last-key", key);
        let cell = format!("k{key}");
        if let Put(key, value) = op {
            tracing::info!(key, value, "kept");
            io.disk().put(&cell, &value.to_be_bytes());
        }
        if !self.lazy && io.disk().get(&cell).is_some() {
            // Sync before reads too: a crashed process may have left data that was written but not
            // synced.
            io.disk().sync(&cell);
        }
        let number = |bytes: &[u8]| bytes.iter().fold(0, |n, byte| n << 8 | u64::from(*byte));
        let kept = io.disk().get(&cell).map(number);
        io.ok(id, kept.filter(|_| matches!(op, Get(_))));
    }

    fn view(&self) {}
}

fn store(lazy: bool) -> Check<Store> {
    let claim = Nemesis::new().crashes().power_loss();
    check(move |_: &mut Io<Store>| Store { lazy })
        .nodes(1)
        .survives(claim)
        .linearizable()
        .cases(200)
        .seed(1)
}

/// A command line with the correct store as a target, and the lazy one as a mutant.
fn command() -> Cli {
    cli().check("store", "a store on one machine", store(false)).mutant(
        "lazy",
        "what it acknowledges is not synced",
        &["linearizable"],
        2,
        store(true),
    )
}

/// The result of a command.
struct Ran {
    code: u8,
    out: String,
    err: String,
}

/// Runs the command with these arguments.
fn run(words: &[&str]) -> Ran {
    run_with(words, "")
}

/// Like [`run`], with this text as standard input.
fn run_with(words: &[&str], input: &str) -> Ran {
    run_of(&command(), words, input)
}

/// A command line with a store that reports Raft's elections, but none of its other steps.
fn telling() -> Cli {
    let tells = |io: &mut Io<Store>| {
        io.record_fact(schism_reference::fact::Fact::BecameCandidate { term: 1 });
        Store { lazy: false }
    };
    let claim = Nemesis::new().crashes().power_loss();
    let teller = check(tells).nodes(1).survives(claim).linearizable().cases(50).seed(1);
    command().check("teller", "the same, and it talks like Raft", teller)
}

/// Runs `command` with these arguments and this text as standard input.
fn run_of(command: &Cli, words: &[&str], input: &str) -> Ran {
    let (mut out, mut err) = (Vec::new(), Vec::new());
    let mut input = input.as_bytes();
    let mut streams = Streams { input: &mut input, out: &mut out, err: &mut err, terminal: false };
    let code = command.run(&[&["schism"], words].concat(), &mut streams);
    let text = |bytes| String::from_utf8(bytes).expect("all that is printed is text");
    Ran { code, out: text(out), err: text(err) }
}

/// A temporary folder that is removed after the test.
struct Folder(PathBuf);

impl Folder {
    fn new(test: &str) -> Folder {
        let name = format!("schism-cli-{test}-{}", std::process::id());
        let folder = Folder(std::env::temp_dir().join(name));
        std::fs::create_dir_all(&folder.0).expect("a temporary folder can be made");
        folder
    }

    fn path(&self) -> &str {
        self.0.to_str().expect("the name was made above")
    }

    /// Writes a file, and returns its path.
    fn file(&self, name: &str, text: &str) -> String {
        let path: &Path = &self.0.join(name);
        std::fs::write(path, text).expect("a temporary folder can be written");
        path.display().to_string()
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        // Ignore errors, so that a failing test does not panic a second time.
        let _ = std::fs::remove_dir_all(&self.0);
    }
}
