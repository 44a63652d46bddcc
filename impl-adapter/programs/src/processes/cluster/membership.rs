//! Compares the members that the nodes know with those that the cluster should have.

use super::reader::Reader;
use super::{Hosts, ProcessCluster};
use crate::processes::operator_protocol::Notice;
use crate::processes::system::Group;
use schism::NodeId;
use schism_real_time::runner::backend::Backend;
use schism_real_time::runner::quiesce::run_for;
use schism_real_time::runner::state::Clause;
use schism_search::any_node::AnyNode;
use std::collections::BTreeSet;
use std::io::{Error, Result};
use std::time::Duration;
use tokio::time::Instant;

/// Time between two comparisons of the members.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// No cluster has more members.
const NAMES_MAX: u64 = 100;

const DISAGREEMENT: Clause = Clause {
    property: "converges",
    name: "the members disagree",
    rule: "after all faults have ended, each node counts exactly the nodes of the cluster as members",
};

/// The members that a node reports.
#[derive(PartialEq, Eq)]
enum Members {
    Names(BTreeSet<String>),
    Number(u64),
}

impl Members {
    async fn read(reader: &Reader) -> Result<Members> {
        if reader.is_metric() {
            reader.number().await.map(Members::Number)
        } else {
            reader.lines().await.map(|lines| Members::Names(lines.into_iter().collect()))
        }
    }

    /// A metric has no names, so its members get numbers.
    fn into_names(self) -> Vec<String> {
        match self {
            Members::Names(names) => names.into_iter().collect(),
            Members::Number(count) => {
                (1..=count.min(NAMES_MAX)).map(|it| format!("#{it}")).collect()
            }
        }
    }

    fn count(&self) -> u64 {
        match self {
            Members::Names(names) => names.len() as u64,
            Members::Number(count) => *count,
        }
    }
}

/// The views of replicas that do not all count exactly each other as members.
struct Disagreement {
    group: Group,
    /// The number of replicas.
    size: u64,
    views: Vec<(NodeId, Members)>,
}

fn describe_members(views: &[(NodeId, Members)]) -> String {
    let describe = |(node, members): &(NodeId, Members)| match members {
        Members::Names(names) => {
            let names: Vec<&str> = names.iter().map(String::as_str).collect();
            format!("{node} counts {} ({})", names.len(), names.join("; "))
        }
        Members::Number(count) => format!("{node} counts {count}"),
    };
    views.iter().map(describe).collect::<Vec<String>>().join(", ")
}

impl<H: Hosts> ProcessCluster<H>
where
    Self: Backend<Node = AnyNode>,
{
    /// Shows that `list-members` works in a cluster that has had no fault.
    pub(super) async fn try_members(&mut self) -> Result<()> {
        match self.await_agreement().await? {
            Some(Disagreement { group, size, views }) => Err(Error::other(format!(
                "`list-members` must show the same {size} members at each node{}, but before any fault {}",
                group.suffix(),
                describe_members(&views)
            ))),
            None => Ok(()),
        }
    }

    /// Fails the run unless each member comes to count all members, and no other node.
    pub(super) async fn compare_members(&mut self) -> Result<()> {
        let Some(Disagreement { group, size, views }) = self.await_agreement().await? else {
            return Ok(());
        };

        let is_wrong = |members: &Members| {
            let equal = views.iter().filter(|(_, other)| other == members).count() as u64;
            members.count() != size || equal * 2 <= views.len() as u64
        };
        let wrong = views.iter().filter(|(_, members)| is_wrong(members)).map(|(node, _)| *node);
        let text = format!(
            "the cluster{} has {size} nodes, but {:?} after all faults had ended, {}.",
            group.suffix(),
            self.state.timing.settle,
            describe_members(&views)
        );
        self.state.fail_unless_stalled(&DISAGREEMENT, wrong.collect(), text);
        Ok(())
    }

    /// Tells the simulator the members of a node, as soon as that has named them.
    pub(super) fn report_members(&self, node: NodeId) {
        let Some(query) = &self.spec_of(node).replication.queries.list_members else { return };
        let reader = self.reader(query, node);
        tokio::spawn(async move {
            if let Ok(members) = Members::read(&reader).await {
                Notice::Members(node.0, members.into_names()).send();
            }
        });
    }

    /// Waits until the nodes agree. Returns their views if they do not within the settle time.
    async fn await_agreement(&mut self) -> Result<Option<Disagreement>> {
        let deadline = Instant::now() + self.state.timing.settle;

        while !self.is_over() {
            let is_last = Instant::now() >= deadline;
            match self.find_disagreement().await {
                Ok(None) => break,
                result if is_last => return result,
                _ => run_for(self, RETRY_PAUSE).await?,
            }
        }
        Ok(None)
    }

    /// Asks the nodes that have `list-members`, and returns the first set of replicas with a wrong answer.
    async fn find_disagreement(&self) -> Result<Option<Disagreement>> {
        for (group, replicas) in self.replica_sets() {
            let (size, mut views) = (replicas.len() as u64, Vec::new());
            for node in replicas {
                let Some(query) = &group.queries(self.spec_of(node)).list_members else { continue };
                let members = Members::read(&self.reader(query, node)).await;
                let context = |error| Error::other(format!("`list-members` of {node}: {error}"));
                views.push((node, members.map_err(context)?));
            }
            if views.iter().any(|(_, members)| members.count() != size || *members != views[0].1) {
                return Ok(Some(Disagreement { group, size, views }));
            }
        }
        Ok(None)
    }
}
