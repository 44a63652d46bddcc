//! Reads the facts of real processes from their files and their output. Each is read some time after it was written, so
//! only the facts of one node are in order.

use super::real::RealCluster;
use crate::processes::system::MatchedPatterns;
use crate::processes::workload::Workload;
use schism::fact::{Accuracy, ReportedFact};
use schism::fact_reader::{FactReader, Record};
use schism::kernel_version::KernelVersion;
use schism::trace::Remarks;
use schism::{Fact, NodeId, Time};
use schism_linux_node::FactFile;
use std::fs::File;
use std::io::{Read, Result, Seek, SeekFrom};
use std::net::IpAddr;
use std::path::{Path, PathBuf};

/// The facts of all nodes in one run.
pub(super) struct RealFacts {
    reader: FactReader,
    nodes: Vec<NodeSources>,
    matched: MatchedPatterns,
    has_logged_facts: bool,
    /// The record of the set-up is thrown away, so these wait for that of the run.
    remarks: Remarks,
    unrecorded: Vec<(NodeId, u32, ReportedFact, Vec<Fact>)>,
}

/// The files of a node's latest life.
#[derive(Default)]
struct NodeSources {
    incarnation: u32,
    rejoins: u32,
    facts: Option<(Tail, FactFile)>,
    /// The output, with its unfinished line.
    output: Option<(Tail, Vec<u8>)>,
}

/// A file that another process appends to.
struct Tail {
    path: PathBuf,
    offset: u64,
}

impl Tail {
    fn read_new(&mut self) -> Result<Vec<u8>> {
        let mut bytes = Vec::new();
        let mut file = match File::open(&self.path) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(bytes),
            file => file?,
        };
        if file.metadata()?.len() < self.offset {
            return Err(std::io::Error::other("its file was truncated; open it to append"));
        }
        file.seek(SeekFrom::Start(self.offset))?;
        self.offset += file.read_to_end(&mut bytes)? as u64;
        Ok(bytes)
    }
}

impl RealFacts {
    pub(super) fn new(addresses: Vec<IpAddr>, has_logged_facts: bool) -> RealFacts {
        RealFacts {
            nodes: addresses.iter().map(|_| NodeSources::default()).collect(),
            reader: FactReader::new(addresses.into_iter().map(Some), &[], Accuracy::Durable),
            matched: MatchedPatterns::new(),
            has_logged_facts,
            remarks: Remarks::default(),
            unrecorded: Vec::new(),
        }
    }

    /// Call it before a node's program starts with these files.
    pub(super) fn watch(&mut self, node: NodeId, facts: &Path, output: &Path) {
        let end = std::fs::metadata(output).map_or(0, |file| file.len());
        let sources = &mut self.nodes[node.index()];
        sources.incarnation += u32::from(sources.facts.is_some());
        sources.facts = Some((Tail { path: facts.to_owned(), offset: 0 }, FactFile::default()));
        sources.output = Some((Tail { path: output.to_owned(), offset: end }, Vec::new()));
        self.reader.begin_life(node, sources.incarnation, self.has_logged_facts);
    }
}

impl<W: Workload> RealCluster<W> {
    /// Records the facts that the nodes have reported since the last call.
    pub(super) fn read_facts(&mut self) {
        for node in self.state.ids() {
            let before = self.hosts.facts.reader.leadership(node);
            let lines = self.read_lines(node).unwrap_or_else(|error| vec![Err(error.to_string())]);
            let RealFacts { reader, nodes, remarks, unrecorded, .. } = &mut self.hosts.facts;
            let (sources, rejoins) = (&mut nodes[node.index()], self.nodes[node.index()].rejoins);
            if std::mem::replace(&mut sources.rejoins, rejoins) != rejoins {
                reader.replace_node(node);
            }
            for line in lines {
                let record = Record { history: &self.state.recorder.trace.history, remarks };
                let facts = reader.read(node, line.as_ref(), record);
                unrecorded.extend(line.map(|line| (node, sources.incarnation, line, facts)));
            }
            if let Some(now) = reader.leadership(node).filter(|now| Some(*now) != before)
                && self.system.takes_roles_from_facts(KernelVersion::LATEST)
            {
                self.take_leadership(node, now.leader, now.term);
            }
        }
        if self.state.has_begun {
            self.record_facts(self.state.now());
        }
    }

    pub(super) fn record_facts(&mut self, now: Time) {
        for (node, incarnation, line, facts) in self.hosts.facts.unrecorded.drain(..) {
            self.state.recorder.record_line((node, incarnation), &line, facts, now);
        }
    }

    fn read_lines(
        &mut self,
        node: NodeId,
    ) -> Result<Vec<std::result::Result<ReportedFact, String>>> {
        let RealFacts { nodes, matched, .. } = &mut self.hosts.facts;
        let NodeSources { facts, output, .. } = &mut nodes[node.index()];
        let mut lines = Vec::new();
        if let Some((tail, file)) = facts {
            lines = file.append(&tail.read_new()?);
        }
        if let Some((tail, rest)) = output.as_mut().filter(|_| !self.system.facts.is_empty()) {
            rest.extend(tail.read_new()?);
            let end = rest.iter().rposition(|byte| *byte == b'\n').map_or(0, |last| last + 1);
            for line in String::from_utf8_lossy(&rest[..end]).lines() {
                lines.extend(self.system.facts.find(line, matched).into_iter().map(Ok));
            }
            rest.drain(..end);
        }
        Ok(lines)
    }

    /// Reads the last facts, and adds what else their reader has noticed to the record.
    pub(super) fn finish_facts(&mut self) {
        self.read_facts();
        let (facts, remarks) = (&mut self.hosts.facts, &mut self.state.recorder.trace.remarks);
        remarks.doubts.append(&mut facts.remarks.doubts);
        remarks.account.merge(&facts.remarks.account);
        self.system.count_patterns(&facts.matched, &mut remarks.account);
    }
}
