//! Merges the unusual schedules of many runs into the corpus for the next search.

use super::stored_run::{StoredRun, read_file};
use crate::console::CliError;
use schism::run_folder::{CORPUS_FOLDER, CORPUS_MAX, corpus_file_name};
use schism::run_folder::{merge_corpora, target_folder, write_corpus};
use std::collections::BTreeMap;
use std::path::Path;

/// Writes a corpus for each target below `folder`, and returns the number of schedules.
pub(super) fn merge(runs: &[StoredRun], folder: &Path) -> Result<usize, CliError> {
    let mut sources: BTreeMap<&str, Vec<Vec<String>>> = BTreeMap::new();
    for run in runs {
        let schedules = read_corpus(&run.folder.join(CORPUS_FOLDER));
        if !schedules.is_empty() {
            sources.entry(&run.target).or_default().push(schedules);
        }
    }
    let mut count = 0;
    for (target, corpora) in &sources {
        let folder = folder.join(target_folder(target));
        let merged = merge_corpora(corpora, &read_corpus(&folder));
        write_corpus(&folder, &merged).map_err(|error| CliError::cannot_write(&folder, &error))?;
        count += merged.len();
    }
    Ok(count)
}

fn read_corpus(folder: &Path) -> Vec<String> {
    (0..CORPUS_MAX)
        .filter_map(|number| read_file(&folder.join(corpus_file_name(number))).ok())
        .collect()
}
