//! Carries out the step `intercept`, which loses a reply after its request has arrived, and shows replies to the search
//! as injection points. The forms that change the bytes of a reply are in [`super::bad_replies`].

use super::bad_replies::Hit;
use super::process::{DownCause, PendingCrash};
use super::run_step::{FaultStart, NOTE_NOT_TRIGGERED, NoEffectReason};
use super::{MessageInTransit, Simulator};
use schism_base::invariant;
use schism_core::fault::{Caller, CrashPoint, EffectKind, Interception, LinkFault};
use schism_core::fault::{Fault, ReplyKind, ReplyLoss, ReplyPart, Seen, Segment, ServerError};
use schism_core::node::{Effect, Node};
use schism_history::id::NodeId;
use schism_history::numbers::format_count;
use schism_history::seed::{Ratio, Seed};
use schism_history::time::Time;
use schism_recording::trace::{EventKind, LossCause};
use schism_recording::traffic::ReplyFault;
use std::net::SocketAddr;
use std::time::Duration;

/// A cut postpones the quiesce phase for at most this number of events. A busy cluster would spend most of a search
/// waiting for callers that have no timeout.
const CUT_EVENTS_MAX: u64 = 10_000;
/// The first replies of a connection are kinds of their own, because they belong to handshakes and logins.
const DISTINCT_REPLIES: u32 = 4;
/// A lasting error ends after this number of requests, because some callers repeat theirs without a pause.
const LASTING_ERRORS_MAX: u32 = 30;

/// The steps `intercept` that wait for a reply, and the cuts that they have begun.
#[derive(Default)]
pub(super) struct LostReplies {
    waiting: Vec<WaitingStep>,
    cuts: Vec<Cut>,
    /// The steps that wait for the outcome of their edits.
    pub edits: Vec<Hit>,
    /// Whether any connection has been edited. Its packets must be translated until it ends.
    pub is_relaying: bool,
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
    note_subject: NoteSubject,
    /// Set once a lasting error has begun.
    outage: Option<Outage>,
}

/// The traffic that the note of a waiting step describes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum NoteSubject {
    Nothing,
    /// A request that cannot get the step's error. No request so far could.
    UnsuitableRequest,
    /// The requests or replies to which the step's fault can apply.
    Candidates,
}

/// The time in which each request that matches gets an error.
#[derive(Clone, Copy)]
struct Outage {
    until: Time,
    /// The number of events before it, and of the requests that have got the error.
    events: u64,
    errors: u32,
}

/// A reply that is blocked or slow until its caller gives up.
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

/// Whether it affects the other connections of its link, too.
const fn blocks_link(loss: ReplyLoss) -> bool {
    !matches!(loss, ReplyLoss::Stall(_) | ReplyLoss::Abandon | ReplyLoss::Trickle { .. })
}

impl WaitingStep {
    fn watches(&self, [server, caller]: [NodeId; 2], is_for_node: bool) -> bool {
        self.link[0].is_none_or(|own| own == server)
            && self.link[1].map_or(is_for_node, |own| own == caller)
    }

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
        if let Some(word) = what.loss.words().first()
            && what.loss.word_in(&self.schedule.claim).is_none()
        {
            return Err(format!("the fault model does not name {word}"));
        }
        if what.edits_reply() && self.editor().is_none() {
            return Err("only the replies of a target file's programs can be changed".to_owned());
        }
        if what.caller == Caller::Clients && keeps_messages(what.loss) {
            return Err("only a reply to a node can be held back".to_owned());
        }
        if let ReplyLoss::Pause(_) = what.loss {
            self.may_go_down(server.ok_or("a pause needs the node that replies")?)?;
        }
        if what.loss == ReplyLoss::Crash {
            self.may_go_down(server.ok_or("a crash needs the node that replies")?)?;
        }
        if let (ReplyLoss::Crash, None, Some(id)) = (what.loss, what.part, server) {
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
            note_subject: NoteSubject::Nothing,
            outage: None,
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
                            .all(|cut| cut.link != [server, caller] || !blocks_link(cut.loss))
                }
            }
    }

    /// Counts a reply for the steps that `is_selected` accepts by their faults and numbers, and removes the first one
    /// that has waited for it.
    pub(super) fn take_due_step(
        &mut self,
        link: [NodeId; 2],
        request: Option<String>,
        is_selected: impl Fn(&Interception, usize) -> bool,
    ) -> Option<Hit> {
        let is_for_node = !self.is_operator(link[1]);
        let (mut due, now) = (None, self.now);
        self.transport.replies.waiting.retain(|it| it.outage.is_none_or(|it| now < it.until));
        for (index, waiting) in self.transport.replies.waiting.iter_mut().enumerate() {
            if is_selected(&waiting.what, waiting.step) && waiting.watches(link, is_for_node) {
                let subject = std::mem::replace(&mut waiting.note_subject, NoteSubject::Candidates);
                if subject == NoteSubject::UnsuitableRequest {
                    self.plan.record(waiting.step).note = Some(NOTE_NOT_TRIGGERED.to_owned());
                }
                if waiting.what.request.is_none() || waiting.what.request == request {
                    waiting.what.nth = waiting.what.nth.saturating_sub(1);
                    due = due.or((waiting.what.nth == 0).then_some(index));
                } else if let Some(note) = request
                    .as_ref()
                    .filter(|_| waiting.outage.is_none())
                    .and_then(|it| waiting.add_other_kind(it))
                {
                    self.plan.record(waiting.step).note = Some(note);
                }
            }
        }
        let waiting = &mut self.transport.replies.waiting[due?];
        let Interception { loss, part, .. } = waiting.what;
        let hit = Hit { step: waiting.step, loss, part, link, request };
        if let ReplyLoss::LastingError(_, lasts) = loss {
            let first = Outage { until: now + lasts, events: self.trace.counts.events, errors: 0 };
            waiting.outage.get_or_insert(first).errors += 1;
        }
        if waiting.outage.is_none_or(|it| it.errors == LASTING_ERRORS_MAX) {
            self.transport.replies.waiting.remove(due?);
        }
        Some(hit)
    }

    /// Explains why steps wait in vain, if a request can get only other errors than theirs, as in another protocol.
    pub(super) fn note_impossible_error(
        &mut self,
        link: [NodeId; 2],
        request: &str,
        errors: &[ServerError],
    ) {
        let is_for_node = !self.is_operator(link[1]);
        for waiting in &mut self.transport.replies.waiting {
            if let Some(error) = waiting.what.loss.error()
                && waiting.note_subject == NoteSubject::Nothing
                && waiting.watches(link, is_for_node)
                && !errors.is_empty()
                && !errors.contains(&error)
            {
                waiting.note_subject = NoteSubject::UnsuitableRequest;
                let possible = Vec::from_iter(errors.iter().map(|it| it.word())).join(", ");
                self.plan.record(waiting.step).note = Some(format!(
                    "no request could get {}; for example, `{request}` can get only {possible}",
                    error.word()
                ));
            }
        }
    }

    /// Like [`Self::take_due_step`], for the first segment of a reply.
    fn take_step_at_reply(
        &mut self,
        link: [NodeId; 2],
        body: &N::Message,
        is_selected: impl Fn(&Interception, usize) -> bool,
    ) -> Option<Hit> {
        self.transport.replies.waiting.first()?;
        self.take_due_step(link, self.kind_of_request(link, body), is_selected)
    }

    /// Records that a step acts. `edit` is the change of the reply's bytes, if there is one.
    pub(super) fn record_hit(&mut self, hit: &Hit, edit: Option<&ReplyFault>) {
        let server = hit.link[0];
        let is_first = !self.plan.record(hit.step).took_effect;
        self.plan.record(hit.step).node = Some(server);
        self.plan.extend(self.now);
        self.mark_effective(hit.step);
        if is_first && self.records_events() {
            let text = self.describe_hit(hit, edit);
            let is_lost = matches!(edit, None | Some(ReplyFault::Truncated(0)));
            let label = if is_lost { "no reply" } else { "bad reply" };
            self.trace.remarks.notes.push((label, format!("{text}, at {}", self.now)));
            self.record(Some(self.order), Some(server), || EventKind::Note(text));
        }
    }

    #[deny(clippy::wildcard_enum_match_arm)]
    fn describe_hit(&self, hit: &Hit, edit: Option<&ReplyFault>) -> String {
        let Hit { link, loss, ref request, .. } = *hit;
        let [server, caller] =
            link.map(|id| match self.schedule.claim.named_nodes.get(id.index()) {
                Some(node) => node.name.clone(),
                None if self.is_operator(id) => "a client".to_owned(),
                None => id.to_string(),
            });
        let request = request.as_ref().map_or("a request".to_owned(), |kind| format!("`{kind}`"));
        let fault = match loss {
            ReplyLoss::Reset => "the connection was reset",
            ReplyLoss::Cut(_) => "the link back was cut",
            ReplyLoss::Hold(_) | ReplyLoss::Delay(_) => "the link back began to hold messages",
            ReplyLoss::Lose(_) => "the link back began to lose messages",
            ReplyLoss::Pause(_) => "it was paused",
            ReplyLoss::Crash => "it crashed",
            ReplyLoss::Close => "the connection was closed",
            ReplyLoss::Abandon => "the connection fell silent for good",
            ReplyLoss::Stall(_) => "the connection fell silent",
            ReplyLoss::Trickle { bytes, .. } => {
                let size = format_count(bytes.into(), "byte");
                return format!(
                    "{server} got {request} from {caller}, and replied in pieces of {size}"
                );
            }
            ReplyLoss::Error(error) | ReplyLoss::LastingError(error, _) if error.is_refusal() => {
                let error = error.word();
                return format!("{request} from {caller} to {server} was refused with {error}");
            }
            ReplyLoss::Error(error) | ReplyLoss::LastingError(error, _) => {
                let error = error.word();
                return format!(
                    "{server} handled {request} from {caller}, but {error} replaced its reply"
                );
            }
            _ => unreachable!(),
        };
        let time = match edit {
            Some(ReplyFault::Truncated(bytes @ 1..)) => {
                format!("after {} of its reply", format_count(*bytes, "byte"))
            }
            _ => "as it replied".to_owned(),
        };
        format!("{server} got {request} from {caller}, but {fault} {time}")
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
        let is_reply = N::tcp_segment(body).is_some_and(|it| self.is_reply(link, body, it));
        let hit = is_reply.then(|| self.take_step_at_reply(link, body, |_, own| own == step));
        let Some(hit) = hit.flatten() else { return false };
        self.record_hit(&hit, None);
        self.capture_lost_reply(link, body, LossCause::Dropped);
        true
    }

    /// Returns the message that is sent in place of this one, if any.
    #[inline]
    pub(super) fn intercept(&mut self, link: [NodeId; 2], body: N::Message) -> Option<N::Message> {
        let Some(segment) = N::tcp_segment(&body) else { return Some(body) };
        self.record_split_write(Some(link[0]), link[1], segment);
        if !self.is_reply(link, &body, segment) {
            return Some(body);
        }
        self.note_reply(link, &body, segment);
        let may_go_down =
            !self.transport.replies.waiting.is_empty() && self.may_go_down(link[0]).is_ok();
        let may_crash = may_go_down && self.process(link[0]).pending_crash.is_none();
        let is_selected = |what: &Interception, _| match what.loss {
            ReplyLoss::Pause(_) => may_go_down,
            ReplyLoss::Crash => may_crash && what.part.is_some(),
            loss => loss.error().is_none(),
        };
        let Some(mut hit) = self.take_step_at_reply(link, &body, is_selected) else {
            return Some(body);
        };
        if hit.loss == ReplyLoss::Reset && self.transport.replies.is_relaying {
            // The record needs the lost segment in its edited form.
            hit.part.get_or_insert(ReplyPart::Bytes(0));
        }
        if hit.part.is_some() || hit.loss.is_edit() {
            self.begin_edit(hit, &body);
            return Some(body);
        }
        self.record_hit(&hit, None);
        self.lose_reply(&hit, body, segment)
    }

    /// Resets or blocks the connection of a segment. Returns the message that is sent in its place, if any.
    pub(super) fn lose_reply(
        &mut self,
        hit: &Hit,
        body: N::Message,
        segment: Segment,
    ) -> Option<N::Message> {
        let Some(&mut lasts) = { hit.loss }.blocks_for() else {
            self.capture_lost_reply(hit.link, &body, LossCause::Dropped);
            // The server learns of the reset when it sends its reply again.
            return N::reset_instead(&body);
        };
        self.begin_cut(hit, segment, lasts);
        Some(body)
    }

    /// Loses a message if only its connection is cut. That is always so for the clients, because they share their
    /// machine with the operator.
    #[inline]
    pub(super) fn loses_on_silent_connection(
        &mut self,
        link: [NodeId; 2],
        body: &N::Message,
    ) -> bool {
        let Some(segment) = N::tcp_segment(body) else { return false };
        let is_hit = |cut: &Cut| {
            let is_silent = matches!(cut.loss, ReplyLoss::Stall(_))
                || (blocks_link(cut.loss) && self.is_operator(link[1]));
            is_silent && cut.ends == segment.ends && self.now < cut.until
        };
        let is_lost = self.transport.replies.cuts.iter().any(is_hit);
        if is_lost {
            self.capture_lost_reply(link, body, LossCause::Cut);
        }
        is_lost
    }

    /// Continues the slow reply of this step, if it has one.
    pub(super) fn send_next_piece(&mut self, step: usize) {
        let cut = self.transport.replies.cuts.iter().find(|cut| cut.step == step);
        if let Some(&Cut { loss: ReplyLoss::Trickle { bytes, every }, link, .. }) = cut {
            match self.release_bytes(step, link, Some(bytes)) {
                true => self.defer(every, super::DeferredAction::SendQueued { step }),
                false => self.forget_cut(step),
            }
        }
    }

    /// Cancels all steps `intercept`.
    pub(super) fn end_reply_faults(&mut self) {
        let is_relaying = self.transport.replies.is_relaying;
        self.transport.replies = LostReplies { is_relaying, ..LostReplies::default() };
        if let Some(editor) = self.editor().filter(|_| is_relaying) {
            editor.end_edits();
        }
    }

    pub(super) fn begin_cut(&mut self, hit: &Hit, reply: Segment, lasts: Duration) {
        let Hit { step, loss, link, .. } = *hit;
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
        if self.is_operator(link[1]) || keeps_messages(loss) || !blocks_link(loss) {
            self.defer(lasts, super::DeferredAction::EndLinkFault { step });
        } else {
            // Properties ask the network which links have faults.
            let all = LinkFault::Loses { ratio: Ratio::new(1, 1) };
            self.start_link_fault(step, (link[0], link[1]), all, lasts);
        }
    }

    #[inline]
    pub(super) fn is_cut_at_reply(&self, link: [NodeId; 2]) -> bool {
        let is_cut = |cut: &Cut| blocks_link(cut.loss) && !keeps_messages(cut.loss);
        self.transport.replies.cuts.iter().any(|cut| cut.link == link && is_cut(cut))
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
        if let ReplyLoss::Trickle { .. } = loss {
            self.release_bytes(step, [server, caller], None);
        }
        self.plan.extend(self.now);
        self.recorders.timeline.mark_changed();
    }

    pub(super) fn has_cut(&self, step: usize) -> bool {
        let LostReplies { cuts, waiting, .. } = &self.transport.replies;
        let lasts = |it: &WaitingStep| it.outage.is_some_and(|outage| self.now < outage.until);
        cuts.iter().any(|cut| cut.step == step)
            || waiting.iter().any(|it| it.step == step && lasts(it))
    }

    /// The time at which the quiesce phase may begin.
    #[inline]
    pub(super) fn fault_phase_end(&self) -> Time {
        let LostReplies { cuts, waiting, .. } = &self.transport.replies;
        let outages = waiting.iter().filter_map(|it| it.outage).map(|it| (it.events, it.until));
        let all = cuts.iter().map(|cut| (cut.events, cut.until)).chain(outages);
        let ends = all
            .filter(|(events, _)| self.trace.counts.events < events + CUT_EVENTS_MAX)
            .map(|(_, until)| until);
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
