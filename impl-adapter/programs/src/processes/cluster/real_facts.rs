//! Reads the facts of real processes from their files and their output. Each is read some time after it was written, so
//! only the facts of one node are in order.

use crate::processes::system::{FactPatterns, MatchedPatterns, Topology};
use schism::history::History;
use schism::{Node, NodeId, Spec, Time};
use schism_linux_node::FactFile;
use schism_real_time::runner::state::ClusterState;
use schism_recording::fact_reader::{FactReader, Leadership, Reading, Record};
use schism_recording::trace::Remarks;
use schism_reference::fact::{Accuracy, ReportedFact};
use std::fs::File;
use std::io::{Read, Result, Seek, SeekFrom};
use std::net::IpAddr;
use std::path::{Path, PathBuf};

/// The first bytes of a file of facts. They stay as long as all writers append.
pub(super) const MARK: &[u8] = b" \t \t\n";

/// The facts of all nodes in one run.
pub(super) struct RealFacts {
    reader: FactReader,
    nodes: Vec<NodeSources>,
    matched: MatchedPatterns,
    patterns: FactPatterns,
    writers: WriterWatch,
    /// The record of the set-up is thrown away, so these wait for that of the run.
    remarks: Remarks,
    unrecorded: Vec<(NodeId, u32, ReportedFact, Reading)>,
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

/// Notices that a process had a file open for writing. It only adds a note to a pass, so errors are ignored.
#[derive(Default)]
struct WriterWatch(Option<File>);

impl WriterWatch {
    #[cfg(target_os = "linux")]
    fn add(&mut self, path: &Path) {
        use rustix::fs::inotify::{CreateFlags, WatchFlags, add_watch, init};
        let new = || init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK).ok().map(File::from);
        self.0 = self.0.take().or_else(new);
        self.0.iter().for_each(|events| _ = add_watch(events, path, WatchFlags::CLOSE_WRITE));
    }

    #[cfg(not(target_os = "linux"))]
    fn add(&mut self, _: &Path) {}

    /// Call it after the processes have ended.
    fn had_writer(&mut self) -> bool {
        self.0.take().is_some_and(|mut events| matches!(events.read(&mut [0; 256]), Ok(1..)))
    }
}

/// A file that another process appends to.
struct Tail {
    path: PathBuf,
    offset: u64,
    /// The bytes with which it begins.
    start: &'static [u8],
}

impl Tail {
    fn read_new(&mut self) -> Result<Vec<u8>> {
        let mut bytes = Vec::new();
        let mut file = match File::open(&self.path) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(bytes),
            file => file?,
        };
        (&file).take(self.start.len() as u64).read_to_end(&mut bytes)?;
        if std::mem::take(&mut bytes) != self.start || file.metadata()?.len() < self.offset {
            return Err(std::io::Error::other("its file was truncated; open it to append"));
        }
        file.seek(SeekFrom::Start(self.offset))?;
        self.offset += file.read_to_end(&mut bytes)? as u64;
        Ok(bytes)
    }
}

impl RealFacts {
    pub(super) fn new(addresses: &[IpAddr], system: &Topology) -> RealFacts {
        let mut reader =
            FactReader::new(addresses.iter().copied().map(Some), &[], Accuracy::Durable);
        for node in (0..addresses.len()).map(NodeId::from_index) {
            reader.set_default_group(node, system.group_of_facts(node));
        }
        RealFacts {
            nodes: addresses.iter().map(|_| NodeSources::default()).collect(),
            reader,
            matched: MatchedPatterns::default(),
            writers: WriterWatch::default(),
            patterns: system.only_spec().facts.clone(),
            remarks: Remarks::default(),
            unrecorded: Vec::new(),
        }
    }

    /// Call it before a node's program starts with these files.
    pub(super) fn watch(&mut self, node: NodeId, facts: &Path, output: &Path) {
        self.writers.add(facts);
        let end = std::fs::metadata(output).map_or(0, |file| file.len());
        let sources = &mut self.nodes[node.index()];
        sources.incarnation += u32::from(sources.facts.is_some());
        sources.facts =
            Some((Tail { path: facts.to_owned(), offset: 0, start: MARK }, FactFile::default()));
        sources.output =
            Some((Tail { path: output.to_owned(), offset: end, start: &[] }, Vec::new()));
        self.reader.begin_life(node, sources.incarnation, self.patterns.are_judged());
    }

    /// Reads what a node has reported since the last call. It was added again `rejoins` times. Returns its leader if
    /// that has changed.
    pub(super) fn read<S: Spec>(
        &mut self,
        node: NodeId,
        rejoins: u32,
        history: &History<S>,
    ) -> Option<Leadership> {
        let before = self.reader.leadership(node);
        let lines = self.read_lines(node).unwrap_or_else(|error| vec![Err(error.to_string())]);
        let sources = &mut self.nodes[node.index()];
        if std::mem::replace(&mut sources.rejoins, rejoins) != rejoins {
            self.reader.replace_node(node);
        }
        for line in lines {
            let facts = self.reader.read_line(
                node,
                line.as_ref(),
                Record { history, remarks: &mut self.remarks },
            );
            self.unrecorded.extend(line.map(|line| (node, sources.incarnation, line, facts)));
        }
        self.reader.leadership(node).filter(|now| Some(*now) != before)
    }

    fn read_lines(
        &mut self,
        node: NodeId,
    ) -> Result<Vec<std::result::Result<ReportedFact, String>>> {
        let NodeSources { facts, output, .. } = &mut self.nodes[node.index()];
        let mut lines = Vec::new();
        if let Some((tail, file)) = facts {
            lines = file.append(&tail.read_new()?);
        }
        if let Some((tail, rest)) = output.as_mut().filter(|_| !self.patterns.is_empty()) {
            rest.extend(tail.read_new()?);
            let end = rest.iter().rposition(|byte| *byte == b'\n').map_or(0, |last| last + 1);
            for line in String::from_utf8_lossy(&rest[..end]).lines() {
                lines.extend(self.patterns.find(line, &mut self.matched).into_iter().map(Ok));
            }
            rest.drain(..end);
        }
        Ok(lines)
    }

    /// Moves the facts that were read to the record.
    pub(super) fn record<N: Node>(&mut self, state: &mut ClusterState<N>, now: Time) {
        for (node, incarnation, line, reading) in self.unrecorded.drain(..) {
            state.recorder.record_line((node, incarnation), &line, reading.facts, now);
            for (group, report) in reading.of_groups {
                state.record_in_life((node, incarnation), group, report);
            }
        }
    }

    /// Adds what else the reader has noticed.
    pub(super) fn finish(&mut self, system: &Topology, remarks: &mut Remarks) {
        remarks.doubts.append(&mut self.remarks.doubts);
        remarks.account.merge(&self.remarks.account);
        self.matched.has_opened_file = self.writers.had_writer();
        system.count_patterns(&self.matched, remarks);
    }
}
