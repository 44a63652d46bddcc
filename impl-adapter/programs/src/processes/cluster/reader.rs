//! Reads something from a node by a command or by a metric, such as its term.

use super::monitor::{Endpoint, scrape};
use super::{Hosts, ProcessCluster};
use crate::printable;
use crate::processes::shell::Shell;
use crate::processes::system::Query;
use schism::NodeId;
use schism_real_time::runner::backend::Backend;
use schism_recording::scrape::sum_of;
use schism_search::any_node::AnyNode;
use std::io::{Error, Result};

/// A [`Query`] for one node.
pub(super) enum Reader {
    Command(Shell, Vec<String>),
    Metric(Endpoint, String),
}

impl Reader {
    pub(super) const fn is_metric(&self) -> bool {
        matches!(self, Reader::Metric(..))
    }

    /// The lines that the command prints, without empty ones; or the value of the metric.
    pub(super) async fn lines(&self) -> Result<Vec<String>> {
        match self {
            Reader::Command(shell, words) => {
                let output = shell.run(words).await?;
                let lines = output.lines().map(str::trim).filter(|line| !line.is_empty());
                Ok(lines.map(printable).collect())
            }
            Reader::Metric(endpoint, selector) => {
                let page = scrape(endpoint).await.map_err(Error::other)?;
                let value = sum_of(&page, selector).map_err(Error::other)?;
                let value = value.ok_or_else(|| Error::other(format!("there is no {selector}")))?;
                Ok(vec![value.to_string()])
            }
        }
    }

    /// The whole number that is the only output.
    pub(super) async fn number(&self) -> Result<u64> {
        let text = self.lines().await?.join(" ");
        text.parse().map_err(|_| Error::other(format!("expected a whole number, found `{text}`")))
    }
}

impl<H: Hosts> ProcessCluster<H>
where
    Self: Backend<Node = AnyNode>,
{
    pub(super) fn reader(&self, query: &Query, node: NodeId) -> Reader {
        match query {
            Query::Command(command) => {
                Reader::Command(self.hosts.shell(node), self.fill(command, node))
            }
            Query::Metric(selector) => {
                let endpoint = self.metrics_endpoint(node).expect("the target file was validated");
                Reader::Metric(endpoint, selector.clone())
            }
        }
    }
}
