//! The options of `schism history`. Doc comments here are the text of `--help`.

use super::check_file::DEFAULT_BUDGET;
use crate::args::values::{cases, number};
use crate::args::{Html, Json};
use schism_history::isolation::Isolation;
use schism_history::spec::workload::Workload;
use schism_reference::Protocol;
use std::path::PathBuf;

#[derive(clap::Args, Debug)]
#[command(allow_negative_numbers = true)]
pub(crate) struct History {
    /// Files with recorded histories or facts, gzipped or
    /// not; `-` reads standard input
    #[arg(required_unless_present = "expect", value_name = "FILE", verbatim_doc_comment)]
    pub files: Vec<PathBuf>,
    /// Format of the files: hist, edn, porcupine-kv,
    /// json-lines, jepsen-log, csv, interval-rows, awdit,
    /// plume or facts [default: detected]
    #[arg(long, value_name = "F", verbatim_doc_comment)]
    pub format: Option<String>,
    /// Type of the object, if the file does not say:
    /// register, counter, set, queue, ...
    #[arg(long, value_name = "S", verbatim_doc_comment)]
    pub spec: Option<String>,
    /// Initial value of each register
    #[arg(long, value_name = "V")]
    pub init: Option<String>,
    /// Check a weaker guarantee than linearizability:
    /// sequential, session (all of the next four),
    /// read-your-writes, monotonic-reads, monotonic-writes
    /// or writes-follow-reads
    #[arg(long, value_name = "P", verbatim_doc_comment)]
    pub consistency: Option<String>,
    /// Check transactions against an isolation level:
    /// read-uncommitted, read-committed, read-atomic,
    /// causal, repeatable-read, snapshot-isolation,
    /// serializable or strict-serializable; the prefix
    /// strong-session- or strong- adds the order of
    /// sessions or of real time
    #[arg(long, value_name = "LEVEL", verbatim_doc_comment)]
    #[arg(conflicts_with_all = ["consistency", "witness", "write"])]
    pub isolation: Option<Isolation>,
    /// Check only the invariants of a workload: set,
    /// counter, bank, unique-ids, long-fork, queue, ...
    /// [default: detected]
    #[arg(long, value_name = "W", conflicts_with = "spec", verbatim_doc_comment)]
    pub workload: Option<Workload>,
    #[command(flatten)]
    pub invariants: InvariantOptions,
    /// Protocol whose rules apply to a file of facts: raft,
    /// paxos, viewstamped, zab, in-sync, chain or lease
    #[arg(long, value_name = "NAME", verbatim_doc_comment)]
    pub protocol: Option<Protocol>,
    /// Trust the order of the lines, and ignore timestamps.
    /// A file of facts must also be complete
    #[arg(long, verbatim_doc_comment)]
    pub line_order: bool,
    /// In Jepsen's files, a read of nil found nothing;
    /// by default it can prevent a pass, but never fails
    #[arg(long, verbatim_doc_comment)]
    pub check_nil_reads: bool,
    /// If a history is linearizable, print an order of its
    /// operations that proves it
    #[arg(long, verbatim_doc_comment)]
    pub witness: bool,
    /// Compare with the verdicts in a table that has the
    /// columns path, format, init and verdict
    #[arg(long, value_name = "TSV", verbatim_doc_comment)]
    pub expect: Option<PathBuf>,
    /// If a history is not linearizable, draw the
    /// conflicting operations into FILE, as SVG
    #[arg(long, value_name = "FILE", verbatim_doc_comment)]
    pub svg: Option<PathBuf>,
    /// Also write the history to FILE: as EDN for Jepsen
    /// (.edn) or as JSON lines (.jsonl)
    #[arg(long, value_name = "FILE", verbatim_doc_comment)]
    pub write: Option<PathBuf>,
    /// Limit of search steps for each independent part of
    /// a history, such as one key
    #[arg(long, value_name = "N", default_value_t = DEFAULT_BUDGET, verbatim_doc_comment)]
    #[arg(value_parser = cases)]
    pub budget: u64,
    /// Limit of memory for each file. Larger histories
    /// are checked while reading them, without keeping
    /// them
    #[arg(long, value_name = "MIB", default_value = "1024", verbatim_doc_comment)]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=1 << 24))]
    pub memory: u64,
    /// Number of files to check at once
    /// [default: the number of cores]
    #[arg(verbatim_doc_comment)]
    #[arg(long, value_name = "J", value_parser = |text: &str| number(text, 1_024, "jobs"))]
    pub jobs: Option<u32>,
    #[command(flatten)]
    pub html: Html,
    #[command(flatten)]
    pub json: Json,
}

// Options for the invariants of a workload. (clap would print a doc comment here as help.)
#[derive(clap::Args, Debug)]
pub(crate) struct InvariantOptions {
    /// Require only the last read of a set or counter to
    /// be complete
    #[arg(long, verbatim_doc_comment)]
    pub stale_reads: bool,
    /// Sum of a bank's balances [default: the first read]
    #[arg(long, value_name = "N")]
    pub total: Option<i64>,
    /// Allow a bank's balances to be negative
    #[arg(long)]
    pub negative_balances: bool,
}
