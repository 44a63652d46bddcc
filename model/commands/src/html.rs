//! `--html`: writes the results of a command as one page.

use crate::console::{CliError, Console};
use crate::output_file::OutputFile;
use schism_report::html_report::{Article, page};
use std::path::Path;

/// The file for the page.
pub(crate) struct HtmlOutput(OutputFile);

impl HtmlOutput {
    pub(crate) fn open(path: Option<&Path>) -> Result<HtmlOutput, CliError> {
        OutputFile::open(path).map(HtmlOutput)
    }

    /// Writes the page, if one was requested.
    pub(crate) fn write(
        self,
        title: &str,
        articles: impl IntoIterator<Item = Article>,
        console: &mut Console<'_, '_>,
    ) {
        self.0.write(|| page(title, &Vec::from_iter(articles)), console);
    }
}
