//! Reads the two JSON files of a run directory. The version in `run.json` is that of the whole directory.

use super::{elements, parse_versioned, upgrade_failure_name, upgrade_identity};
use crate::report::stored_run::{StoredArticle, StoredRun};
use schism::internal::run_folder::VERSION;
use schism_base::text::without_mark;
use serde_json::Value;

/// Parses `run.json`.
pub(crate) fn parse_run(text: &str) -> Result<StoredRun, String> {
    parse_versioned(text, VERSION, "a run", upgrade_run)
}

fn upgrade_run(run: &mut Value) {
    for failure in elements(run, "failures") {
        upgrade_failure_name(failure);
        failure.get_mut("identity").into_iter().for_each(upgrade_identity);
    }
}

/// Parses `page.json`. Earlier releases labelled the command `reproduce` as `elsewhere`.
pub(crate) fn parse_article(text: &str) -> Result<StoredArticle, String> {
    let mut article: StoredArticle =
        serde_json::from_str(without_mark(text)).map_err(|error| error.to_string())?;
    for (label, _) in article.commands.iter_mut().filter(|(label, _)| label == "elsewhere") {
        "reproduce".clone_into(label);
    }
    Ok(article)
}
