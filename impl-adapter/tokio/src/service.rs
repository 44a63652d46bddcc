//! Presents the process of a service to the simulator as a [`Node`].

use crate::failures::{NodePanic, PanicCause, describe_frames};
use crate::give_ups::{GiveUps, Life};
use crate::journal::{BadRecovery, Journal};
use crate::program::{Command, Notice, Start, decode, encode};
use crate::{Message, Setup, Timer, View};
use schism::spec::Spec;
use schism::verdict::Failure;
use schism::{ClusterView, Event, Fact, Io, Node, NodeId, Role};
use schism_core::node::{RemotePanic, Unreliable};
use schism_core::warning::{Survey, SurveyScope, Warning, WarningKind};
use schism_linux_kernel::{Boot, BootNetwork, Input, Limits, Machine, Nanoseconds, Output, Step};
use schism_linux_node::{
    Defect, Launch, NodeMachine, OutputScanner, Program, is_logging, log, refusal,
};
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::panic::panic_any;
use std::sync::Arc;

/// One life of a node that runs a service.
pub struct Service<S> {
    machine: NodeMachine,
    reports: Reports,
    serves_clients: bool,
    has_teardown: bool,
    _life: Life,
    spec: PhantomData<S>,
}

/// The reports of the test's code in the node.
struct Reports {
    view: View,
    disturbances: Vec<String>,
    /// For each location, the whole path and the frames of the last panic there.
    backtraces: BTreeMap<String, (String, Vec<i32>)>,
    bad_recovery: Option<BadRecovery>,
    /// The cause of the last panic.
    cause: Option<PanicCause>,
}

impl<S: Spec<Ret: DeserializeOwned>> Service<S> {
    pub(crate) fn boot(
        setup: &Setup,
        give_ups: &GiveUps,
        start: &dyn Fn(&Boot) -> Result<Machine, String>,
        io: &mut Io<Self>,
    ) -> Self {
        let id = io.id();
        if id == NodeId(1) && io.incarnation() == 0 {
            give_ups.begin_run();
        }
        if let Some((_, delay)) = setup.late_starts.iter().rfind(|(node, _)| *node == id) {
            NodeMachine::postpone_first_start(*delay, io);
        }
        let mut limits = Limits::default();
        if let Some(time) = setup.computing_limit {
            limits.computing = time.as_nanos().try_into().unwrap_or(Nanoseconds::MAX);
        }
        let boot = Boot {
            environment: setup.environment.clone(),
            limits,
            network: BootNetwork { names: setup.aliases.clone(), ..BootNetwork::default() },
            ..Boot::default()
        };
        let life = give_ups.begin_life();
        let unsupported = Arc::clone(&life.reason);
        let launch = Launch { boot, start, grace_period: setup.grace_period, unsupported };
        let mut service = Service {
            machine: NodeMachine::start(launch, io),
            reports: Reports {
                view: View::new(id),
                disturbances: Vec::new(),
                backtraces: BTreeMap::new(),
                bad_recovery: None,
                cause: None,
            },
            serves_clients: !setup.without_clients.contains(&id),
            has_teardown: setup.is_crash_test,
            _life: life,
            spec: PhantomData,
        };
        let texts = setup.fatal_texts.clone();
        service.machine.scanner = OutputScanner::with_fatal_lines(move |line| {
            texts.iter().any(|text| line.contains(text))
        });
        if let Some(delay) = setup.restart_after {
            service.machine.supervise(delay);
        }
        let nodes = io.peers().len() as u32 + 1;
        let start = Start { id, nodes, incarnation: io.incarnation(), workers: setup.workers };
        let message = match setup.is_crash_test {
            true => encode(&(io.host.case_seed, start.incarnation == 0, &*io.notes::<Journal>())),
            false => encode(&start),
        };
        service.send(message, io);
        service
    }

    /// Passes a message to the test's code in the node.
    fn send(&mut self, message: Vec<u8>, io: &mut Io<Self>) {
        self.machine.run(Some(Input::Message(message)), &mut self.reports, io);
    }
}

impl<S: Spec<Ret: DeserializeOwned>> Program<Service<S>> for Reports {
    fn handle_output(&mut self, output: Output, io: &mut Io<Service<S>>) -> Result<(), String> {
        let Output::Message(bytes) = output else { return Ok(()) };
        match decode::<Notice>(&bytes) {
            Notice::Answer(request, json) => match serde_json::from_str(&json) {
                Ok(outcome) => io.answer(request, outcome),
                Err(error) => return Err(format!("gave the unreadable answer {json}: {error}")),
            },
            Notice::Change(change) => self.view.apply(change, io),
            Notice::MemberFact(text) => match text.parse() {
                Ok(fact) => io.record_fact(Fact::Member(fact)),
                Err(error) => return Err(format!("recorded the invalid fact `{text}`: {error}")),
            },
            Notice::GroupRole { group, role, term } => {
                io.group(&group).set_role(Role::named(schism_core::group::intern(&role), term));
            }
            Notice::GroupMembers(group, members) => io.group(&group).set_members(members),
            Notice::KnowsDisturbance(name) => self.disturbances.push(name),
            Notice::Progress(progress) => io.notes::<Journal>().apply(progress),
            Notice::BadRecovery(reason, _) => self.bad_recovery = Some(reason),
            Notice::Panicked(panic) => {
                self.cause = Some(panic.cause());
                let NodePanic { message, location, place, frames, .. } = panic;
                log(&format!("ERROR panicked at {place}: {message}"));
                let text = format!("survived a panic at {place}: {message}");
                let warning = Warning::new(WarningKind::Exception, io.id(), &location, text);
                io.host.event.warnings.push(warning);
                self.backtraces.insert(location, (place, frames));
            }
        }
        Ok(())
    }

    fn accepts_excuse(&self) -> bool {
        match &self.cause {
            None | Some(PanicCause::Error) => true,
            Some(PanicCause::WrongData) => false,
            Some(PanicCause::Unclear(message)) => panic_any(Unreliable(format!(
                "after a disk error, `check_invariants` panicked with `{message}`, which may mean wrong data or an \
                 error; use `assert_eq!` for data, and `unwrap` or `expect` for errors"
            ))),
        }
    }

    fn find_panic(&self, step: &Step, may_survive: bool) -> Option<RemotePanic> {
        step.outputs.iter().find_map(|output| {
            let Output::Message(bytes) = output else { return None };
            match decode::<Notice>(bytes) {
                Notice::Panicked(NodePanic { message, location, is_in_test, .. }) => {
                    (is_in_test || !may_survive).then_some(RemotePanic { message, location })
                }
                Notice::BadRecovery(_, message) => {
                    Some(RemotePanic { message, location: String::new() })
                }
                _ => None,
            }
        })
    }

    fn fail(&mut self, failure: RemotePanic, crash: Option<Defect>, io: &mut Io<Service<S>>) {
        let cannot_open = matches!(self.bad_recovery, Some(BadRecovery::CannotOpen));
        if io.notes::<Journal>().is_ambiguous && !cannot_open {
            panic_any(Unreliable(format!(
                "`assert_holds` accepted different states after a restart, so the model may be in the wrong one; \
                 let it compare all data. The test then failed: {}",
                failure.message
            )));
        }
        if let Some(reason) = self.bad_recovery.take().filter(|_| failure.location.is_empty()) {
            let mut violation = reason.violation(failure.message.clone());
            violation.nodes.push(io.id());
            io.host.event.violation = Some(Box::new(violation));
        } else if let Some((place, frames)) = self.backtraces.remove(&failure.location) {
            if is_logging() {
                io.host.event.backtrace = [vec![place], describe_frames(&frames)].concat();
            }
        } else if let Some(crash) = crash {
            let (node, clause) = (io.id(), failure.location.clone());
            let mut exit =
                crash.violation(node, io.now(), format!("{node} ended: {}", failure.message));
            exit.failure = crash.identify(Failure { clause, ..exit.failure });
            exit.headline = format!("{node} ended without being stopped");
            (io.host.event.violation, io.host.event.backtrace) =
                (Some(Box::new(exit)), crash.lines);
        }
        panic_any(failure)
    }
}

impl<S: Spec<Ret: DeserializeOwned>> Node for Service<S> {
    type Spec = S;
    type Message = Message;
    type Timer = Timer;
    type View = View;

    const CONTAINS_ESCAPES: bool = true;

    fn step(&mut self, event: Event<Self>, io: &mut Io<Self>) {
        match event {
            Event::Request { id, op } if self.has_teardown && io.host.is_quiescing => {
                self.send(encode(&Command::LastRequest(id, op.to_string())), io);
            }
            Event::Request { id, op } => {
                self.send(encode(&Command::Request(id, op.to_string())), io);
            }
            Event::Message { from, body } => {
                self.machine.receive(from, body, &mut self.reports, io);
            }
            Event::Timer(timer) => self.machine.fire(timer, &mut self.reports, io),
            Event::Stop => self.machine.stop(&mut self.reports, io),
            _ => {}
        }
    }

    fn view(&self) -> View {
        self.reports.view.clone()
    }

    fn role(&self) -> Role {
        self.reports.view.role
    }

    fn is_recovering(&self) -> bool {
        self.reports.view.recovering
    }

    fn serves_clients(&self) -> bool {
        self.serves_clients
    }

    fn cluster_view(&self) -> ClusterView {
        self.reports.view.cluster
    }

    fn disturb(&mut self, name: &str, argument: u64, io: &mut Io<Self>) -> bool {
        if self.machine.disturb(name, argument, &mut self.reports, io) {
            return true;
        }
        let is_known = self.reports.disturbances.iter().any(|known| known == name);
        if is_known {
            self.send(encode(&Command::Disturb(name.to_owned(), argument)), io);
        }
        is_known
    }

    fn expect_branch(&mut self) {
        self.machine.expect_branch();
    }

    fn survey_machine(&mut self, scope: SurveyScope) -> Option<Survey> {
        self.machine.survey(scope)
    }

    fn is_shutting_down(&self) -> bool {
        self.machine.is_shutting_down()
    }

    fn messages_at_exit(&self, io: &mut Io<Self>) -> Vec<(NodeId, Message)> {
        self.machine.messages_at_exit(io)
    }

    fn ip_packets(message: &Message) -> Vec<schism_simulator::IpPacket> {
        schism_linux_node::ip_packets(message)
    }

    fn tcp_segment(message: &Message) -> Option<schism_core::fault::Segment> {
        schism_linux_node::tcp_segment(message)
    }

    fn reset_instead(message: &Message) -> Option<Message> {
        schism_linux_node::reset_instead(message)
    }

    fn reply_after_exit(message: &Message) -> Option<Message> {
        refusal(message)
    }
}
