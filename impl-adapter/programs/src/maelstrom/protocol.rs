//! The property that nodes keep to the protocol: they run until they are ended, and print valid messages.

use super::{MaelstromNode, Workload};
use schism::judge::Property;
use schism::observation::Observation;
use schism::verdict::{Failure, Verdict, Violation};

/// A violation of the protocol by a node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ProtocolError {
    /// The kind of mistake, in a few words.
    pub(super) clause: &'static str,
    /// The whole sentence, with the node and the message.
    pub(super) text: String,
}

/// The property that no node makes a [`ProtocolError`].
pub(super) struct FollowsProtocol;

const PROPERTY: &str = "protocol";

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
        Verdict::Fail(Violation {
            failure: Failure { property: PROPERTY.to_owned(), clause: error.clause.to_owned() },
            headline: error.clause.to_owned(),
            explanation: error.text.clone(),
            rule: "a node runs until it is ended, and prints one JSON message a line (Maelstrom, \
                   protocol)"
                .to_owned(),
            at: record.at.time,
            nodes: vec![record.node],
            operations: Vec::new(),
        })
    }
}
