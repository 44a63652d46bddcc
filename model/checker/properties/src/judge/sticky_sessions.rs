//! Judges the session guarantees of a system whose clients must stay at one node.
//!
//! Generated clients do stay, but the shrinker, a neighbour or a written schedule can move one. It then begins a new
//! session, so that no failure lies outside of the system's promise.

use super::Property;
use schism_core::node::Node;
use schism_history::id::ClientId;
use schism_history::verdict::Verdict;
use schism_recording::observation::Observation;
use std::collections::BTreeMap;
use std::sync::Arc;

/// A property that sees a separate client for each pair of client and node.
struct StickySessions<N: Node>(Arc<dyn Property<N>>);

/// Binds sessions to nodes, if the property is about sessions.
pub fn with_sticky_sessions<N: Node>(property: Arc<dyn Property<N>>) -> Arc<dyn Property<N>> {
    let name = property.name();
    if name == "consistent" || name.starts_with("strong-session-") {
        Arc::new(StickySessions(property))
    } else {
        property
    }
}

impl<N: Node> Property<N> for StickySessions<N> {
    fn name(&self) -> &str {
        self.0.name()
    }

    fn can_check_prefix(&self) -> bool {
        self.0.can_check_prefix()
    }

    fn allows_stale_reads(&self) -> bool {
        self.0.allows_stale_reads()
    }

    fn judge(&self, observation: &Observation<'_, N>) -> Verdict {
        let mut history = observation.history.clone();
        let clients = history.operations.iter().filter(|it| !it.is_probe());
        let unused = clients.map(|it| it.request.client.0 + 1).max().unwrap_or(0);
        let (mut first_nodes, mut later_sessions) = (BTreeMap::new(), BTreeMap::new());
        for operation in history.operations.iter_mut().filter(|it| !it.is_probe()) {
            let (client, Some(node)) = (&mut operation.request.client, operation.node) else {
                continue;
            };
            if *first_nodes.entry(*client).or_insert(node) != node {
                let next = ClientId(unused.wrapping_add(later_sessions.len() as u32));
                *client = *later_sessions.entry((*client, node)).or_insert(next);
            }
        }
        let mut verdict = Verdict::Pass;
        observation.with_values(&history, observation.backups, observation.views, &mut |run| {
            verdict = self.0.judge(run);
        });
        if let Verdict::Fail(violation) = &mut verdict {
            for ((client, node), session) in later_sessions {
                let is_its = |index: &usize| history.operations[*index].request.client == session;
                if violation.operations.iter().any(is_its) {
                    violation.explanation +=
                        &format!(" {session} is {client}'s session at {node}.");
                }
            }
        }
        verdict
    }
}
