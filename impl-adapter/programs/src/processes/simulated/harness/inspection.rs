//! The part of the harness that looks inside a run: it runs a command of the user on the machines of the nodes, and
//! says how to start a node on its exported files. The operator and its clients stand still meanwhile.

use super::{ServerRun, SystemHarness, Transit};
use crate::platform::exit_status;
use crate::processes::cluster::simulated::ClusterFacts;
use crate::processes::operator_protocol::{Place, Printed, Request};
use crate::processes::simulated::server::{Message, Server};
use schism::internal::env_var;
use schism::{Event, NodeId, Time};
use schism_core::quote;
use schism_linux_kernel::{Ending, JobId};
use schism_linux_types::{FOLDER, address_of};
use schism_simulator::{CommandOutput, Inspector};
use schism_target_file::sources::{files_below, read_text};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// The operator counts its commands from 1, and the programs of a node have the highest numbers.
const JOB: JobId = JobId::MAX / 2;
/// The time in which a killed command delivers its output.
const KILL_TIME: Duration = Duration::from_secs(1);

fn has_machine(run: &ServerRun<'_, '_>, node: NodeId) -> bool {
    run.node(node).is_some_and(|server| !server.machine.has_ended())
}

impl SystemHarness {
    /// The words of a command for each node. Outside of an image, it also finds the programs in the user's `PATH`.
    fn fill_for_nodes(
        &self,
        run: &ServerRun<'_, '_>,
        nodes: &[NodeId],
        command: &str,
    ) -> Result<Vec<Vec<String>>, String> {
        let term =
            |node| run.node(node)?.status.role.filter(|(leads, _)| *leads).map(|(_, term)| term);
        let mut leaders: Vec<NodeId> = self.nodes().filter(|node| term(*node).is_some()).collect();
        leaders.sort_by_key(|node| term(*node));
        let paths = self.system.paths();
        let facts = ClusterFacts {
            source: &paths.source.with_settings(&self.header.header.settings),
            nodes: self.header.nodes,
            kernel: self.system.kernel.to_byte(),
            leaders,
            upgraded: &self.upgraded.borrow(),
        };
        let path = format!("PATH={}:{}", paths.programs, env_var("PATH").unwrap_or_default());
        let prefix = |node: NodeId| match self.system.system.spec_of(node).container() {
            Some(_) => Vec::new(),
            None => vec!["env".to_owned(), path.clone()],
        };
        nodes.iter().map(|node| Ok([prefix(*node), facts.fill(command, *node)?].concat())).collect()
    }

    fn send_to(&self, run: &mut ServerRun<'_, '_>, node: NodeId, request: Request) {
        let body = Message::Request(request, Arc::default());
        run.handle(node, Event::Message { from: self.own_id(), body });
    }

    /// Takes the results of the command from the messages to the operator. The exit of a program ends no run now.
    fn take_results(&self, results: &mut BTreeMap<NodeId, Printed>) {
        self.state.borrow_mut().operator.transits.retain(|(_, transit)| match transit {
            Transit::From(node, Message::Ended(JOB, printed)) => {
                results.insert(*node, printed.clone());
                false
            }
            transit => !matches!(transit, Transit::From(_, Message::Exited { .. })),
        });
    }

    /// Lets the nodes run until the command has ended at each of these, at most until `deadline`.
    fn await_results(
        &self,
        run: &mut ServerRun<'_, '_>,
        nodes: &[NodeId],
        deadline: Time,
    ) -> BTreeMap<NodeId, Printed> {
        let mut results = BTreeMap::new();
        loop {
            self.take_results(&mut results);
            self.deliver(run);
            self.take_results(&mut results);
            let is_open = |node: &NodeId| !results.contains_key(node) && has_machine(run, *node);
            if run.is_over() || run.now() >= deadline || !nodes.iter().any(is_open) {
                return results;
            }
            let state = self.state.borrow();
            let wait = state
                .operator
                .transits
                .front()
                .map(|(at, _)| at.since(run.now() + state.operator.offset));
            drop(state);
            run.wait_without_operator(wait.map_or(deadline, |wait| deadline.min(run.now() + wait)));
        }
    }

    /// A word of a command for a shell whose current folder stands for that of the node.
    fn script_word(&self, word: &str) -> String {
        let word = self.with_real_paths(word.to_owned());
        let quoted = |part| {
            if word.contains(FOLDER) && str::is_empty(part) {
                String::new()
            } else {
                quote::shell(part)
            }
        };
        Vec::from_iter(word.split(FOLDER).map(quoted)).join("\"$PWD\"")
    }
}

/// The lines of a script that put the current folder into the text files that name that of the node.
fn relocation(folder: &Path) -> Vec<String> {
    let names_folder = |file: &PathBuf| read_text(file).is_some_and(|text| text.contains(FOLDER));
    let files = files_below(folder).into_iter().filter(names_folder);
    let edit = |file: PathBuf| {
        let file = Path::new(".").join(file.strip_prefix(folder).unwrap_or(&file));
        format!("sed -i \"s|{FOLDER}|$here|g\" {}", quote::shell(&file.display().to_string()))
    };
    // In the replacement of sed, these characters and a line break have a meaning.
    let escape = r#"here=$(printf '%s\n' "$PWD" | sed 's/[\\|&]/\\&/g; $!s/$/\\/')"#;
    let edits: Vec<String> = files.map(edit).collect();
    (!edits.is_empty()).then(|| escape.to_owned()).into_iter().chain(edits).collect()
}

impl Inspector<Server> for SystemHarness {
    fn run_command(
        &self,
        run: &mut ServerRun<'_, '_>,
        nodes: &[NodeId],
        command: &str,
    ) -> Result<Vec<CommandOutput>, String> {
        for (node, words) in nodes.iter().zip(self.fill_for_nodes(run, nodes, command)?) {
            if !has_machine(run, *node) {
                run.replace_machine(*node);
            }
            self.send_to(
                run,
                *node,
                Request::Run { job: JOB, words, place: Place::Node, transfer: None },
            );
        }
        let limit = self.system.system.command_limit();
        let mut results = self.await_results(run, nodes, run.now() + limit);
        let mut late = nodes.to_vec();
        late.retain(|node| !results.contains_key(node) && has_machine(run, *node));
        late.iter().for_each(|node| self.send_to(run, *node, Request::Cancel(JOB)));
        results.extend(self.await_results(run, &late, run.now() + KILL_TIME));
        let describe = |node: &NodeId| {
            let result = results.remove(node);
            let failure = match result.as_ref().map(|printed| printed.ending) {
                _ if late.contains(node) => Some(format!("was killed after {} s", limit.as_secs())),
                Some(Ending::Status(0)) => None,
                Some(Ending::Status(status)) => Some(format!("ended with status {status}")),
                Some(Ending::Signal(signal)) => Some(format!("ended ({})", exit_status(signal))),
                Some(Ending::GaveUp) | None => Some("ended with its node".to_owned()),
            };
            let (output, errors) = result.map(|it| (it.output, it.errors)).unwrap_or_default();
            CommandOutput { output, errors, failure }
        };
        Ok(nodes.iter().map(describe).collect())
    }

    fn start_script(&self, node: NodeId, folder: &Path) -> Option<String> {
        let launches = self.observations.launches.borrow();
        // The files of a container need its image.
        let (program, sidecar) = launches
            .get(&node)
            .filter(|_| self.system.system.spec_of(node).container().is_none())?;
        let line = |words: &[String]| {
            Vec::from_iter(words.iter().map(|it| self.script_word(it))).join(" ")
        };
        let name = self.system.system.name_of(node);
        let mut lines = vec![
            "#!/bin/sh".to_owned(),
            format!("# Starts {name} as it last started in the run. That changes its folder."),
        ];
        if !self.system.boot().network.shares_loopback {
            lines.push(format!(
                "# It had the address {}. This shell has the addresses of all nodes on a loopback of its own:\n\
                 #   unshare -rn sh -c 'ip link set lo up; ip address add 198.18.0.1/15 dev lo; exec sh'",
                address_of(node.0 as u8)
            ));
        }
        lines.push(format!("cd \"$(dirname \"$0\")\"/{} || exit", quote::shell(&name)));
        lines.extend(relocation(folder));
        lines.push(format!(
            "export PATH={}:\"$PATH\"",
            self.script_word(&self.system.paths().programs)
        ));
        lines.extend(sidecar.as_deref().map(|words| format!("{} &", line(words))));
        lines.push(format!("exec {}\n", line(program)));
        Some(lines.join("\n"))
    }
}
