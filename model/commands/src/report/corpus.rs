//! Merges the unusual schedules of many runs into the corpus for the next search.

use super::stored_run::{StoredRun, describe_skipped};
use crate::console::{CliError, Console};
use schism::internal::run_folder::{CORPUS_FOLDER, read_corpus_files};
use schism::internal::run_folder::{merge_corpora, target_folder, write_corpus};
use std::collections::BTreeMap;
use std::path::Path;

/// Writes a corpus for each target below `folder`, and returns the number of schedules.
pub(super) fn merge(
    runs: &[StoredRun],
    folder: &Path,
    console: &mut Console<'_, '_>,
) -> Result<usize, CliError> {
    let mut sources: BTreeMap<&str, Vec<Vec<String>>> = BTreeMap::new();
    for run in runs {
        let schedules = read_corpus(&run.folder.join(CORPUS_FOLDER), console);
        if !schedules.is_empty() {
            sources.entry(&run.target).or_default().push(schedules);
        }
    }
    let mut count = 0;
    for (target, corpora) in &sources {
        let folder = folder.join(target_folder(target));
        let merged = merge_corpora(corpora, &read_corpus(&folder, console));
        write_corpus(&folder, &merged).map_err(|error| CliError::cannot_write(&folder, &error))?;
        count += merged.len();
    }
    Ok(count)
}

/// The schedules in a folder. Warns about the files that are left out.
fn read_corpus(folder: &Path, console: &mut Console<'_, '_>) -> Vec<String> {
    let mut texts = Vec::new();
    for (path, text) in read_corpus_files(folder) {
        match text {
            // Otherwise a folder could put other files into the corpus.
            Ok(_) if path.is_symlink() => console.warn(&[describe_skipped(&path, "it is a link")]),
            Ok(text) => texts.push(text),
            Err(error) => console.warn(&[describe_skipped(&path, &error.to_string())]),
        }
    }
    texts
}
