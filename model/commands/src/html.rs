//! `--html`: writes the results of a command as one page.

use crate::console::{CliError, Console};
use schism::html_report::{Article, page};
use std::fs::File;
use std::io::Write;
use std::path::Path;

/// The file for the page. It is opened before the work starts, so that a long search is not lost.
pub(crate) struct HtmlOutput(Option<(File, String)>);

impl HtmlOutput {
    pub(crate) fn open(path: Option<&Path>) -> Result<HtmlOutput, CliError> {
        let Some(path) = path else { return Ok(HtmlOutput(None)) };
        let name = path.display().to_string();
        let file = File::create(path)
            .map_err(|error| CliError::new(format!("cannot write {name}: {error}")))?;
        Ok(HtmlOutput(Some((file, name))))
    }

    /// Writes the page, if one was requested. An error is printed, and changes the exit code only if
    /// nothing failed.
    pub(crate) fn write(
        self,
        title: &str,
        articles: impl IntoIterator<Item = Article>,
        console: &mut Console<'_, '_>,
    ) {
        let HtmlOutput(Some((mut file, name))) = self else { return };
        let articles: Vec<Article> = articles.into_iter().collect();
        if let Err(error) = file.write_all(page(title, &articles).as_bytes()) {
            console.report_write_error(&CliError::new(format!("cannot write {name}: {error}")));
        }
    }
}
