//! Carries out the step `intercept`, which loses a reply after its request has arrived, and shows replies to the search
//! as injection points.

use super::process::{DownCause, PendingCrash};
use super::run_step::{FaultStart, NOTE_NOT_TRIGGERED, NoEffectReason};
use super::{MessageInTransit, Simulator};
use schism_base::invariant;
use schism_core::fault::{Caller, CrashPoint, EffectKind, Interception, LINK_RESETS, LinkFault};
use schism_core::fault::{Fault, ReplyKind, ReplyLoss, Seen, Segment};
use schism_core::node::{Effect, Node};
use schism_history::id::NodeId;
use schism_history::seed::{Ratio, Seed};
use schism_history::time::Time;
use schism_recording::trace::{EventKind, LossCause};
use std::net::SocketAddr;
use std::time::Duration;

/// A cut postpones the quiesce phase for at most this number of events. A busy cluster would spend most of a search
/// waiting for callers that have no timeout.
const CUT_EVENTS_MAX: u64 = 10_000;
/// The first replies of a connection are kinds of their own, because they belong to handshakes and logins.
const DISTINCT_REPLIES: u32 = 4;

/// The steps `intercept` that wait for a reply, and the cuts that they have begun.
#[derive(Default)]
pub(super) struct LostReplies {
    waiting: Vec<WaitingStep>,
    cuts: Vec<Cut>,
}

struct WaitingStep {
    step: usize,
    /// The server and the caller; `None` for any node.
    link: [Option<NodeId>; 2],
    /// Its `nth` counts down.
    what: Interception,
    /// The kinds of requests whose replies it has let pass.
    other_kinds: Vec<String>,
    is_note_full: bool,
}

/// A reply that is blocked until its caller gives up.
struct Cut {
    step: usize,
    loss: ReplyLoss,
    /// The server and the caller, and their addresses.
    link: [NodeId; 2],
    ends: [SocketAddr; 2],
    until: Time,
    /// The number of events before it.
    events: u64,
}

/// Whether the reply, and the later messages of its link, arrive when the fault ends.
const fn keeps_messages(loss: ReplyLoss) -> bool {
    matches!(loss, ReplyLoss::Hold(_) | ReplyLoss::Delay(_) | ReplyLoss::Pause(_))
}

impl WaitingStep {
    /// Records a kind of request that the step has let pass. If the kind is new, returns the step's note, which lists
    /// the kinds so that a typo shows.
    fn add_other_kind(&mut self, kind: &str) -> Option<String> {
        const NOTE_MAX: usize = 300;
        if self.is_note_full || self.other_kinds.iter().any(|other| other == kind) {
            return None;
        }
        let mut note = format!("{NOTE_NOT_TRIGGERED}; other replies were to ");
        if !self.other_kinds.is_empty() {
            note += &format!("`{}`", self.other_kinds.join("`, `"));
            self.is_note_full = note.len() >= NOTE_MAX;
            note += ", ";
        }
        self.other_kinds.push(kind.to_owned());
        Some(if self.is_note_full { format!("{note}…") } else { format!("{note}`{kind}`") })
    }
}

/// Tells the replies of an unknown protocol apart, by their positions in their connections and by their sizes.
pub(super) fn shape_of_reply(reply: Segment) -> (u32, u32) {
    (reply.reply.min(DISTINCT_REPLIES), reply.size.max(1).ilog(4))
}

impl<N: Node> Simulator<'_, N> {
    #[deny(clippy::wildcard_enum_match_arm)]
    pub(super) fn await_reply(
        &mut self,
        step: usize,
        what: &Interception,
    ) -> Result<FaultStart, NoEffectReason> {
        invariant!(
            self.transport.replies.waiting.iter().all(|waiting| waiting.step != step),
            "step {step} waits for two replies"
        );
        if !self.processes.iter().any(|process| process.io.host.is_simulated) {
            return Err("only programs and tokio services have connections".to_owned());
        }
        let server = what.server.as_ref().map(|server| self.resolve(server)).transpose()?;
        let caller = match &what.caller {
            Caller::AnyNode => None,
            Caller::Node(node) => Some(self.resolve(node)?),
            Caller::Clients => {
                self.environment.operator.ok_or("only the clients of a target file have links")?;
                Some(NodeId::from_index(self.processes.len()))
            }
            _ => unreachable!(),
        };
        if what.loss == ReplyLoss::Reset && ReplyLoss::reset_word(&self.schedule.claim).is_none() {
            return Err(format!("the fault model does not name {LINK_RESETS}"));
        }
        if what.caller == Caller::Clients && keeps_messages(what.loss) {
            return Err("only a reply to a node can be held back".to_owned());
        }
        if let ReplyLoss::Pause(_) = what.loss {
            self.may_go_down(server.ok_or("a pause needs the node that replies")?)?;
        }
        if what.loss == ReplyLoss::Crash {
            let id = server.ok_or("a crash needs the node that replies")?;
            self.may_go_down(id)?;
            let point = CrashPoint::Before(EffectKind::Answer);
            self.process(id).pending_crash = Some(PendingCrash {
                point,
                down: DownCause::Crash,
                step,
                awaits_file: true,
                matches: 0,
            });
        }
        self.transport.replies.waiting.push(WaitingStep {
            step,
            link: [server, caller],
            what: what.clone(),
            other_kinds: Vec::new(),
            is_note_full: false,
        });
        Ok(server.map_or(FaultStart::LaterAnywhere, FaultStart::Later))
    }

    /// The kind of the request that a reply answers, if its protocol is known.
    pub(super) fn kind_of_request(&self, link: [NodeId; 2], reply: &N::Message) -> Option<String> {
        self.traffic()?.kind_of_request(link, reply)
    }

    /// Whether a segment begins a reply that would reach a node, or a client that waits.
    pub(super) fn is_reply(
        &self,
        [server, caller]: [NodeId; 2],
        body: &N::Message,
        segment: Segment,
    ) -> bool {
        segment.reply > 0
            && match self.environment.operator {
                Some(operator) if self.is_operator(caller) => operator.is_answer(body),
                _ => {
                    caller.index() < self.processes.len()
                        && !self.transport.network.links.is_cut(server, caller)
                        && self
                            .transport
                            .replies
                            .cuts
                            .iter()
                            .all(|cut| cut.link != [server, caller])
                }
            }
    }

    /// Counts a reply for the selected steps, and removes the first one that has waited for it.
    fn take_due_step(
        &mut self,
        link: [NodeId; 2],
        body: &N::Message,
        is_selected: impl Fn(&WaitingStep) -> bool,
    ) -> Option<(usize, ReplyLoss)> {
        self.transport.replies.waiting.first()?;
        let (request, is_for_node) = (self.kind_of_request(link, body), !self.is_operator(link[1]));
        let mut due = None;
        for (index, waiting) in self.transport.replies.waiting.iter_mut().enumerate() {
            if is_selected(waiting)
                && waiting.link[0].is_none_or(|server| server == link[0])
                && waiting.link[1].map_or(is_for_node, |caller| caller == link[1])
            {
                if waiting.what.request.is_none() || waiting.what.request == request {
                    waiting.what.nth = waiting.what.nth.saturating_sub(1);
                    due = due.or((waiting.what.nth == 0).then_some(index));
                } else if let Some(note) =
                    request.as_ref().and_then(|it| waiting.add_other_kind(it))
                {
                    self.plan.record(waiting.step).note = Some(note);
                }
            }
        }
        let WaitingStep { step, what, .. } = self.transport.replies.waiting.remove(due?);
        self.plan.record(step).node = Some(link[0]);
        self.plan.extend(self.now);
        self.mark_effective(step);
        self.describe_lost_reply(link, request, what.loss);
        Some((step, what.loss))
    }

    #[deny(clippy::wildcard_enum_match_arm)]
    fn describe_lost_reply(&mut self, link: [NodeId; 2], request: Option<String>, loss: ReplyLoss) {
        if !self.records_events() {
            return;
        }
        let [server, caller] =
            link.map(|id| match self.schedule.claim.named_nodes.get(id.index()) {
                Some(node) => node.name.clone(),
                None if self.is_operator(id) => "a client".to_owned(),
                None => id.to_string(),
            });
        let request = request.map_or("a request".to_owned(), |kind| format!("`{kind}`"));
        let fault = match loss {
            ReplyLoss::Reset => "the connection was reset",
            ReplyLoss::Cut(_) => "the link back was cut",
            ReplyLoss::Hold(_) | ReplyLoss::Delay(_) => "the link back began to hold messages",
            ReplyLoss::Lose(_) => "the link back began to lose messages",
            ReplyLoss::Pause(_) => "it was paused",
            ReplyLoss::Crash => "it crashed",
            _ => unreachable!(),
        };
        let text = format!("{server} got {request} from {caller}, but {fault} as it replied");
        self.trace.remarks.notes.push(("no reply", format!("{text}, at {}", self.now)));
        self.record(Some(self.order), Some(link[0]), || EventKind::Note(text));
    }

    fn capture_lost_reply(&mut self, [from, to]: [NodeId; 2], body: &N::Message, cause: LossCause) {
        let (body, sent) = (body.clone(), self.order);
        let message = MessageInTransit { from, to, body, key: 0, sent, cause: self.cause };
        self.capture_fate(&message, Some(cause));
    }

    /// Whether the pending crash of this step belongs before an effect, because that sends its reply.
    pub(super) fn reaches_reply(&mut self, id: NodeId, step: usize, effect: &Effect<N>) -> bool {
        let Effect::Send { to, body } = effect else { return false };
        let link = [id, *to];
        let is_due = N::tcp_segment(body).is_some_and(|it| self.is_reply(link, body, it))
            && self.take_due_step(link, body, |waiting| waiting.step == step).is_some();
        if is_due {
            self.capture_lost_reply(link, body, LossCause::Dropped);
        }
        is_due
    }

    /// Returns the message that is sent in place of this one, if any.
    #[inline]
    pub(super) fn intercept(&mut self, link: [NodeId; 2], body: N::Message) -> Option<N::Message> {
        let Some(segment) = N::tcp_segment(&body) else { return Some(body) };
        self.record_split_write(Some(link[0]), link[1], segment);
        if self.is_reply(link, &body, segment) {
            self.note_reply(link, &body, segment);
            let may_pause =
                !self.transport.replies.waiting.is_empty() && self.may_go_down(link[0]).is_ok();
            let is_selected = |it: &WaitingStep| match it.what.loss {
                ReplyLoss::Pause(_) => may_pause,
                loss => loss != ReplyLoss::Crash,
            };
            if let Some((step, mut loss)) = self.take_due_step(link, &body, is_selected) {
                let Some(&mut lasts) = loss.blocks_for() else {
                    self.capture_lost_reply(link, &body, LossCause::Dropped);
                    // The server learns of the reset when it sends its reply again.
                    return N::reset_instead(&body);
                };
                self.begin_cut((step, loss), link, segment, lasts);
            }
        }
        // The clients share their machine with the operator, so only their connection is cut.
        let is_hit = |cut: &Cut| cut.ends == segment.ends && self.now < cut.until;
        if self.is_operator(link[1]) && self.transport.replies.cuts.iter().any(is_hit) {
            self.capture_lost_reply(link, &body, LossCause::Cut);
            return None;
        }
        Some(body)
    }

    fn begin_cut(
        &mut self,
        (step, loss): (usize, ReplyLoss),
        link: [NodeId; 2],
        reply: Segment,
        lasts: Duration,
    ) {
        invariant!(!self.has_cut(step), "step {step} blocks a second reply");
        invariant!(
            !keeps_messages(loss) || !self.is_operator(link[1]),
            "a reply to a client is held back"
        );
        let (until, events) = (self.now + lasts, self.trace.counts.events);
        self.transport.replies.cuts.push(Cut { step, loss, link, ends: reply.ends, until, events });
        if let ReplyLoss::Pause(_) = loss {
            self.pause(link[0]);
        }
        if keeps_messages(loss) {
            // Ignore the error: another step may hold the link already.
            let hold = Fault::Hold { from: link[0].into(), to: link[1].into() };
            let _ = self.apply_network_fault(step, &hold);
        }
        if self.is_operator(link[1]) || keeps_messages(loss) {
            self.defer(lasts, super::DeferredAction::EndLinkFault { step });
        } else {
            // Properties ask the network which links have faults.
            let all = LinkFault::Loses { ratio: Ratio::new(1, 1) };
            self.start_link_fault(step, (link[0], link[1]), all, lasts);
        }
    }

    #[inline]
    pub(super) fn is_cut_at_reply(&self, link: [NodeId; 2]) -> bool {
        self.transport.replies.cuts.iter().any(|cut| cut.link == link && !keeps_messages(cut.loss))
    }

    /// Ends the cut of a connection that its caller gives up with this message. The cut has then outlasted the caller's
    /// timeout, and the next attempt gets through.
    #[inline]
    pub(super) fn end_cut_at_close(&mut self, body: &N::Message) {
        if let Some(Segment { ends: [caller, server], closes: true, .. }) = N::tcp_segment(body) {
            while let Some(cut) =
                self.transport.replies.cuts.iter().find(|it| it.ends == [server, caller])
            {
                self.end_link_fault(cut.step);
            }
        }
    }

    /// Forgets the cut of a step, if it has one, and leaves the caller time to react.
    pub(super) fn forget_cut(&mut self, step: usize) {
        let Some(index) = self.transport.replies.cuts.iter().position(|cut| cut.step == step)
        else {
            return;
        };
        let Cut { loss, link: [server, caller], .. } = self.transport.replies.cuts.remove(index);
        if keeps_messages(loss) {
            // Ignore the error: another step may have released the link.
            let release = Fault::Release { from: server.into(), to: caller.into() };
            let _ = self.apply_network_fault(step, &release);
        }
        if let ReplyLoss::Pause(_) = loss {
            self.resume(server);
        }
        self.plan.extend(self.now);
        self.recorders.timeline.mark_changed();
    }

    pub(super) fn has_cut(&self, step: usize) -> bool {
        self.transport.replies.cuts.iter().any(|cut| cut.step == step)
    }

    /// The time at which the quiesce phase may begin.
    #[inline]
    pub(super) fn fault_phase_end(&self) -> Time {
        let is_awaited = |cut: &&Cut| self.trace.counts.events < cut.events + CUT_EVENTS_MAX;
        let ends = self.transport.replies.cuts.iter().filter(is_awaited).map(|cut| cut.until);
        ends.fold(self.plan.fault_phase_end(), Time::max)
    }

    fn note_reply(&mut self, link: [NodeId; 2], body: &N::Message, reply: Segment) {
        let (claim, caller) = (&self.schedule.claim, Some(link[1]));
        let caller = caller.filter(|id| !self.is_operator(*id));
        if !self.processes[link[0].index()].io.host.is_watched
            || ReplyLoss::claimed(claim, caller.is_none(), Duration::ZERO).next().is_none()
        {
            return;
        }
        let request = self.kind_of_request(link, body);
        let roles = link.map(|id| claim.named_nodes.get(id.index()).map(|node| &node.role));
        let shape = shape_of_reply(reply);
        let digest = Seed(0).fork_by_hash((roles, request.is_none().then_some(shape))).0;
        self.note_sighting(link[0], Seen::Reply(ReplyKind { digest, caller, request }));
    }
}
