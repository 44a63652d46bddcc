//! A Markdown page with a generated part between two marker lines.

use crate::console::CliError;
use std::path::{Path, PathBuf};

/// A page that a command fills in.
pub(crate) struct GeneratedPage {
    path: PathBuf,
    before: String,
    after: String,
}

impl GeneratedPage {
    /// Reads the page and finds the marker lines of a command. This happens before the work of the
    /// command, so that a wrong path does not waste it.
    pub(crate) fn open(path: &Path, command: &str) -> Result<GeneratedPage, CliError> {
        let name = path.display();
        let text = std::fs::read_to_string(path)
            .map_err(|error| CliError::new(format!("cannot read {name}: {error}")))?;
        let (before, after) = around(&text, command).ok_or_else(|| {
            let [begin, end] = markers(command);
            CliError::new(format!("{name} has no place for tables: add the lines\n{begin}\n{end}"))
        })?;
        Ok(GeneratedPage { path: path.to_owned(), before, after })
    }

    /// Replaces the generated part.
    pub(crate) fn write(&self, generated: &str) -> Result<(), CliError> {
        let text = format!("{}\n{}\n{}", self.before, generated.trim(), self.after);
        schism_base::result_file::write(&self.path, text).map_err(|error| {
            CliError::new(format!("cannot write {}: {error}", self.path.display()))
        })
    }
}

/// The marker lines of a command.
fn markers(command: &str) -> [String; 2] {
    ["from", "to"].map(|word| format!("<!-- {command}: {word} here -->"))
}

/// Splits the page into the parts before and after the generated one. Both keep their marker line.
fn around(text: &str, command: &str) -> Option<(String, String)> {
    let [begin, end] = markers(command);
    let (before, rest) = text.split_once(&format!("{begin}\n"))?;
    let (_, after) = rest.split_once(&end)?;
    Some((format!("{before}{begin}\n"), format!("\n{end}{after}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_text_between_the_markers_is_replaced() {
        let [begin, end] = markers("calibrate");
        assert_eq!(begin, "<!-- calibrate: from here -->");
        let page = format!("# Power\n\n{begin}\nold\n{end}\n\nThe rest.\n");
        let (before, after) = around(&page, "calibrate").expect("it has the place");
        assert_eq!(before, format!("# Power\n\n{begin}\n"));
        assert_eq!(after, format!("\n{end}\n\nThe rest.\n"));
        assert_eq!(around(&page, "matrix"), None);
        assert_eq!(around(&format!("{end}\n{begin}\n"), "calibrate"), None);
    }
}
