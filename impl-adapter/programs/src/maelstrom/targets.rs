//! The built-in workloads without their types, for a command line.

use super::runner::{SaveHistory, build_workload};
use super::{Broadcast, Echo, GCounter, Kafka, LinKv, SharedWorkload, Workload};
use schism::Error;
use schism::check::Check;
use schism_search::any_node::AnyNode;

type NewCheck = dyn Fn(&[String], &[(&str, &str)]) -> Result<Check<AnyNode>, Error> + Send + Sync;

/// A workload that a command line can select.
pub struct Target {
    /// Its name in Maelstrom.
    pub name: &'static str,
    /// The property that is checked, in one line.
    pub description: &'static str,
    /// Creates its check from the command of a node and Maelstrom's options.
    pub check: Box<NewCheck>,
}

impl Target {
    /// All built-in workloads. Only the histories of registers can be saved.
    #[must_use]
    pub fn all(save_history: SaveHistory<LinKv>) -> Vec<Target> {
        let mut all = vec![
            Target::of(save_history),
            Target::of::<GCounter>(|_| Vec::new()),
            Target::of::<Broadcast>(|_| Vec::new()),
            Target::of::<Kafka>(|_| Vec::new()),
            Target::of::<Echo>(|_| Vec::new()),
        ];
        all.extend(SharedWorkload::ALL.iter().map(|workload| Target {
            name: workload.name(),
            description: workload.description(),
            check: Box::new(|command, options| Ok(workload.build(command, options)?.erase())),
        }));
        all
    }

    fn of<W: Workload>(save: SaveHistory<W>) -> Target {
        Target {
            name: W::NAME,
            description: W::DESCRIPTION,
            check: Box::new(move |command, options| {
                Ok(build_workload(command, options, save)?.erase())
            }),
        }
    }
}
