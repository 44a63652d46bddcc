//! The property that nodes keep to the protocol: they run until they are ended, and print valid messages.

use super::{MaelstromNode, Workload};
use crate::output::last_words_of;
use schism::verdict::{Failure, Verdict, Violation};
use schism_core::secrets::{Secrets, without_digests};
use schism_history::internal::failure_name::NODE_EXIT;
use schism_linux_node::Defect;
use schism_properties::judge::Property;
use schism_recording::observation::Observation;

/// A violation of the protocol by a node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ProtocolError {
    /// The kind of mistake, in a few words.
    pub(super) clause: &'static str,
    /// The whole sentence, with the node and the message.
    pub(super) text: String,
    /// Set if a signal has ended the node. The text is its name, or empty if that is unknown.
    pub(super) signal: Option<String>,
    /// The crash by which the node has ended, if its stack is known.
    pub(super) crash: Option<Box<Defect>>,
}

impl ProtocolError {
    pub(super) fn hide_secrets(&mut self, secrets: &Secrets) {
        secrets.hide_in_sentence_with_message(&mut self.text, '\n');
        self.crash.iter_mut().for_each(|crash| secrets.hide_in_message(&mut crash.cause));
    }
}

/// The property that no node makes a [`ProtocolError`].
pub(super) struct FollowsProtocol;

const PROPERTY: &str = "protocol";
pub(super) const EXIT: &str = NODE_EXIT;

impl<W: Workload> Property<MaelstromNode<W>> for FollowsProtocol {
    fn name(&self) -> &str {
        PROPERTY
    }

    fn can_check_prefix(&self) -> bool {
        true
    }

    fn judge(&self, observation: &Observation<'_, MaelstromNode<W>>) -> Verdict {
        let mut errors =
            observation.views().iter().filter_map(|record| Some((record, record.view.as_ref()?)));
        let Some((record, error)) = errors.next() else { return Verdict::Pass };
        let mut failure =
            Failure { property: PROPERTY.to_owned(), clause: error.clause.to_owned() };
        if let Some(crash) = &error.crash {
            failure = crash.identify(failure);
        } else if error.clause == EXIT {
            // The node's output follows the first line.
            let printed = error.text.split_once('\n').map_or("", |(_, printed)| printed);
            let words = last_words_of(printed, error.signal.is_some());
            failure = failure.with_cause(&words.or(error.signal.clone()).unwrap_or_default());
        }
        Verdict::Fail(Violation {
            failure,
            headline: error.clause.to_owned(),
            explanation: without_digests(&error.text),
            rule: "a node runs until it is ended, and prints one JSON message a line (Maelstrom, \
                   protocol)"
                .to_owned(),
            at: record.at.time,
            nodes: vec![record.node],
            operations: Vec::new(),
        })
    }
}
