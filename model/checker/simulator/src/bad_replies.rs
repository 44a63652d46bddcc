//! Carries out the forms of `intercept` that edit a connection: errors, replies that end early, and slow ones. This
//! module chooses the reply and the time. A [`ReplyEditor`] knows the protocol, and changes the packets.
//!
//! The editor sits directly in front of the server. It gets a caller's packets as they arrive, and the server's packets
//! before they meet the network. So the record shows the traffic as the caller has seen it.

use super::process::{DownCause, PendingCrash};
use super::{DeferredAction, Run, Simulator};
use schism_core::fault::{CrashPoint, Interception, ReplyLoss, ReplyPart, ServerError};
use schism_core::node::{Event, Node};
use schism_history::id::NodeId;
use schism_history::seed::Seed;
use schism_recording::traffic::ReplyFault;
use std::time::Duration;

/// The rest of a slow reply arrives at once after this number of pieces.
const PIECES_MAX: u32 = 500;
/// The faults end only when the caller has given an abandoned connection up, or after this time. It outlasts the usual
/// timeouts of up to a minute.
const PATIENCE: Duration = Duration::from_secs(70);

/// Takes the kind of a request and the errors that it can get. Returns the step that answers it, if any.
pub type ChooseError<'a> = &'a mut dyn FnMut(&str, &[ServerError]) -> Option<(usize, ServerError)>;

/// Changes the bytes of connections for the steps of a run. A link is a sender and a receiver.
pub trait ReplyEditor<Message> {
    /// Offers each request that begins in a message which has just arrived.
    fn offer_requests(&self, link: [NodeId; 2], message: &Message, choose: ChooseError<'_>);

    /// Begins to edit the reply whose first segment is about to be sent.
    ///
    /// # Errors
    /// Why the step has no effect.
    fn edit_reply(
        &self,
        link: [NodeId; 2],
        reply: &Message,
        step: usize,
        edit: ReplyEdit,
    ) -> Result<(), &'static str>;

    /// Translates a message that has just arrived, or else one that is about to be sent.
    fn relay(&self, link: [NodeId; 2], message: Message, has_arrived: bool) -> Relayed<Message>;

    /// The messages with the next bytes that a step holds back, at most this number. Empty if there are none.
    fn release(&self, step: usize, bytes: Option<u32>) -> Vec<Message>;

    /// Cancels the edits that have not begun, and lets all bytes pass that are held back.
    fn end_edits(&self);
}

/// A change of one reply that needs no knowledge of its meaning.
#[derive(Clone, Copy, Debug)]
pub enum ReplyEdit {
    /// The bytes after this part become [`Relayed::rest`].
    Divide(ReplyPart),
    /// The bytes after this part are held back, because the server crashes.
    Withhold(ReplyPart),
    /// The connection is closed after this part.
    Close(ReplyPart),
    /// The server's end of the connection vanishes after this part.
    Abandon(ReplyPart),
    /// The bytes after this number wait for [`ReplyEditor::release`].
    Trickle(u32),
}

/// The messages that replace one message.
pub struct Relayed<Message> {
    /// For its receiver.
    pub forward: Vec<Message>,
    /// Also for its receiver, but after the part of a [`ReplyEdit::Divide`].
    pub rest: Vec<Message>,
    /// For its sender.
    pub back: Vec<Message>,
    /// The steps that have acted now, or the reasons why they never will.
    pub outcomes: Vec<(usize, Result<ReplyFault, &'static str>)>,
}

impl<Message> Relayed<Message> {
    /// Only these messages for the receiver.
    #[must_use]
    pub const fn new(forward: Vec<Message>) -> Relayed<Message> {
        Relayed { forward, rest: Vec::new(), back: Vec::new(), outcomes: Vec::new() }
    }
}

/// A step that has found its reply or its request.
pub(super) struct Hit {
    pub step: usize,
    pub loss: ReplyLoss,
    pub part: Option<ReplyPart>,
    /// The server and the caller.
    pub link: [NodeId; 2],
    pub request: Option<String>,
}

impl<'a, N: Node> Simulator<'a, N> {
    pub(super) fn editor(&self) -> Option<&'a dyn ReplyEditor<N::Message>> {
        self.environment.harness?.editor()
    }

    /// Passes a step to the editor. It acts once the editor reports its outcome.
    pub(super) fn begin_edit(&mut self, hit: Hit, reply: &N::Message) {
        let part = hit.part.unwrap_or(ReplyPart::Bytes(0));
        let edit = match hit.loss {
            ReplyLoss::Close => ReplyEdit::Close(part),
            ReplyLoss::Abandon => ReplyEdit::Abandon(part),
            ReplyLoss::Crash => ReplyEdit::Withhold(part),
            ReplyLoss::Trickle { bytes, .. } => ReplyEdit::Trickle(bytes),
            _ => ReplyEdit::Divide(part),
        };
        match self.editor().map(|editor| editor.edit_reply(hit.link, reply, hit.step, edit)) {
            Some(Err(reason)) => self.plan.record(hit.step).note = Some(reason.to_owned()),
            _ => self.await_outcome(hit),
        }
    }

    fn await_outcome(&mut self, hit: Hit) {
        self.plan.extend(self.now);
        self.transport.replies.is_relaying = true;
        self.transport.replies.edits.push(hit);
    }

    /// Whether a message that arrives may be changed, or be an injection point.
    #[inline]
    pub(super) fn may_edit_arrival(&self, body: &N::Message) -> bool {
        self.transport.replies.is_relaying
            || (N::tcp_segment(body).is_some() && self.schedule.claim.has_bad_replies())
    }

    /// Returns the messages that the receiver gets in place of one that has arrived.
    #[cold]
    pub(super) fn edit_arrival(
        &mut self,
        link @ [caller, server]: [NodeId; 2],
        body: N::Message,
        key: u64,
    ) -> Vec<N::Message> {
        let Some(editor) = self.editor() else { return vec![body] };
        if self.is_request([server, caller], &body) {
            editor.offer_requests(link, &body, &mut |request, errors| {
                self.list_request([server, caller], request, errors);
                self.note_impossible_error([server, caller], request, errors);
                let is_selected = |what: &Interception, _| {
                    what.loss.error().is_some_and(|it| errors.contains(&it))
                };
                let hit =
                    self.take_due_step([server, caller], Some(request.to_owned()), is_selected)?;
                let (step, error) = (hit.step, hit.loss.error()?);
                self.await_outcome(hit);
                Some((step, error))
            });
        }
        let Relayed { forward, back, outcomes, .. } = editor.relay(link, body, true);
        for (step, outcome) in outcomes {
            self.end_edit(step, outcome);
        }
        self.transmit_all([server, caller], back, Seed(key).fork(1).0);
        forward
    }

    /// Whether a message has data of a node, or of a client that waits.
    fn is_request(&self, [_, caller]: [NodeId; 2], body: &N::Message) -> bool {
        N::tcp_segment(body).is_some_and(|segment| segment.size > 0)
            && match self.environment.operator {
                Some(operator) if self.is_operator(caller) => operator.is_answer(body),
                _ => true,
            }
    }

    /// Sends the messages that the editor makes of one message.
    #[cold]
    pub(super) fn send_edited(&mut self, link: [NodeId; 2], body: N::Message, key: u64) {
        let Some(editor) = self.editor() else { return };
        let segment = N::tcp_segment(&body);
        let Relayed { forward, mut rest, outcomes, .. } = editor.relay(link, body, false);
        self.transmit_all(link, forward, key);
        for (step, outcome) in outcomes {
            let Some((hit, segment)) = self.end_edit(step, outcome).zip(segment) else { continue };
            match hit.loss {
                ReplyLoss::Close | ReplyLoss::Error(_) | ReplyLoss::LastingError(..) => {}
                ReplyLoss::Crash => {
                    let (point, down) = (CrashPoint::AfterEffect(0), DownCause::Crash);
                    self.process(link[0]).pending_crash =
                        Some(PendingCrash { point, down, step, awaits_file: false, matches: 0 });
                }
                ReplyLoss::Abandon => self.begin_cut(&hit, segment, PATIENCE),
                ReplyLoss::Trickle { every, .. } => {
                    self.begin_cut(&hit, segment, every.saturating_mul(PIECES_MAX));
                    self.defer(every, DeferredAction::SendQueued { step });
                }
                _ => {
                    let first = rest.drain(..).next();
                    rest.extend(first.and_then(|body| self.lose_reply(&hit, body, segment)));
                }
            }
        }
        self.transmit_all(link, rest, Seed(key).fork(2).0);
    }

    /// Records the outcome of a step. Returns the step if it acts.
    fn end_edit(&mut self, step: usize, outcome: Result<ReplyFault, &str>) -> Option<Hit> {
        let edits = &mut self.transport.replies.edits;
        let hit = edits.remove(edits.iter().position(|hit| hit.step == step)?);
        let takes_down = matches!(hit.loss, ReplyLoss::Crash | ReplyLoss::Pause(_));
        let outcome = outcome.map_err(str::to_owned).and_then(|fault| {
            // Another node may have gone down since the reply began.
            if takes_down { self.may_go_down(hit.link[0]).and(Ok(fault)) } else { Ok(fault) }
        });
        match outcome {
            Ok(fault) => {
                self.record_hit(&hit, Some(&fault));
                Some(hit)
            }
            Err(reason) => {
                let record = self.plan.record(step);
                record.note = (!record.took_effect).then_some(reason);
                self.release_bytes(step, hit.link, None);
                None
            }
        }
    }

    /// Sends the next piece of a slow reply, or all that a step holds back. Returns whether there was any.
    pub(super) fn release_bytes(
        &mut self,
        step: usize,
        link: [NodeId; 2],
        most: Option<u32>,
    ) -> bool {
        let editor = self.editor().filter(|_| !self.processes[link[0].index()].is_down());
        let messages = editor.map_or_else(Vec::new, |editor| editor.release(step, most));
        let has_any = !messages.is_empty();
        self.transmit_all(link, messages, Seed(self.plan.key(step)).fork(self.now.0).0);
        has_any
    }

    /// The first message has this key.
    fn transmit_all(&mut self, [from, to]: [NodeId; 2], messages: Vec<N::Message>, mut key: u64) {
        for body in messages {
            self.transmit(from, to, body, key);
            key = Seed(key).fork(3).0;
        }
    }

    /// Lets a node handle the messages that replace one which has arrived. `sent` is the event that has sent that.
    #[cold]
    pub(super) fn deliver_edited(
        &mut self,
        link @ [from, to]: [NodeId; 2],
        body: N::Message,
        (key, sent): (u64, u64),
    ) {
        for body in self.edit_arrival(link, body, key) {
            if self.end.is_none() && !self.process(to).is_down() {
                self.handle_event(to, Event::Message { from, body }, key, Some(sent));
            }
        }
    }
}

impl<N: Node> Run<'_, '_, N> {
    /// Lets a node handle a message of the operator's machine.
    pub fn deliver(&mut self, link @ [from, to]: [NodeId; 2], body: N::Message) {
        if self.node(to).is_none() || !self.0.may_edit_arrival(&body) {
            return self.handle(to, Event::Message { from, body });
        }
        let key = self.0.node_key(to, self.0.now.0);
        for body in self.0.edit_arrival(link, body, key) {
            self.handle(to, Event::Message { from, body });
        }
    }
}
