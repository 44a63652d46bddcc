//! The options of `schism history`. Doc comments here are the text of `--help`.

use crate::args::values::{cases, number};
use crate::args::{Html, Json};
use std::path::PathBuf;

#[derive(clap::Args, Debug)]
#[command(allow_negative_numbers = true)]
pub(crate) struct History {
    /// Files with recorded histories, gzipped or not; `-`
    /// reads standard input
    #[arg(required_unless_present = "expect", value_name = "FILE", verbatim_doc_comment)]
    pub files: Vec<PathBuf>,
    /// Format of the files: hist, edn, porcupine-kv,
    /// json-lines, jepsen-log or interval-rows
    /// [default: detected]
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
    #[arg(long, value_name = "N", default_value = "10000000", verbatim_doc_comment)]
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
