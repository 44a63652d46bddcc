//! The arguments of `report` and `init`, and the options that say where results go. Doc comments here are
//! the text of `--help`.

use super::{Html, Json};
use std::path::PathBuf;

// `--store`. (clap would print a doc comment here as help.)
#[derive(clap::Args, Debug)]
pub(crate) struct Store {
    /// Directory for the reports and logs [default:
    /// SCHISM_STORE, or target/schism/runs]
    #[arg(long, value_name = "DIR", verbatim_doc_comment)]
    pub store: Option<PathBuf>,
}

// `--junit`.
#[derive(clap::Args, Debug)]
pub(crate) struct Junit {
    /// Also write the result to FILE, as JUnit XML
    #[arg(id = "junit", long, value_name = "FILE")]
    pub file: Option<PathBuf>,
}

#[derive(clap::Args, Debug)]
pub(crate) struct Report {
    /// Directories with runs of `check` or of tests, at any depth
    /// [default: SCHISM_STORE, or target/schism/runs]
    #[arg(value_name = "FOLDER", verbatim_doc_comment)]
    pub folders: Vec<PathBuf>,
    /// Say which failures are new or gone since the report
    /// whose JSON is in FILE
    #[arg(long, value_name = "FILE", verbatim_doc_comment)]
    pub compare: Option<PathBuf>,
    /// Replay the schedules of each failure, to see whether it
    /// is fixed
    #[arg(long, verbatim_doc_comment)]
    pub replay: bool,
    /// With --replay: do not run neighbours of a
    /// failure that passes now
    #[arg(long, requires = "replay", verbatim_doc_comment)]
    pub no_neighbours: bool,
    /// Merge the cases with new coverage into DIR, for
    /// `check --corpus`
    #[arg(long, value_name = "DIR", verbatim_doc_comment)]
    pub corpus: Option<PathBuf>,
    #[command(flatten)]
    pub html: Html,
    #[command(flatten)]
    pub json: Json,
    #[command(flatten)]
    pub junit: Junit,
}

#[derive(clap::Args, Debug)]
pub(crate) struct Init {
    /// Kind of files; without it, all kinds are listed
    #[arg(value_name = "KIND")]
    pub kind: Option<String>,
    /// Output directory [default: this one; for Rust, a new one]
    #[arg(value_name = "FOLDER")]
    pub folder: Option<PathBuf>,
    /// Git address or clone of Schism, for Rust and `github`
    /// [default: the place that this program was built from]
    #[arg(long, value_name = "PLACE", verbatim_doc_comment)]
    pub from: Option<String>,
    /// Target of the scenario
    #[arg(long, value_name = "TARGET")]
    pub on: Option<String>,
    /// For `github` and `kubernetes`: the command that searches
    /// [default: one for system.toml or Cargo.toml]
    #[arg(last = true, value_name = "COMMAND", verbatim_doc_comment)]
    pub search: Vec<String>,
}
