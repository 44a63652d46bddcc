//! A file for results, which an option may name. Its path is tried before the work starts, so that a long search is not
//! lost. An earlier result stays until the new one is complete.

use crate::console::{CliError, Console};
use schism_base::result_file;
use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

pub(crate) struct OutputFile(Option<(Destination, PathBuf)>);

enum Destination {
    File,
    /// A pipe or a device. It is opened only once, since the reader of a pipe ends when it is closed.
    Stream(File),
}

impl Destination {
    fn open(path: &Path) -> io::Result<Destination> {
        if result_file::is_stream(path) {
            return File::create(path).map(Destination::Stream);
        }
        result_file::check_writable(path).map(|()| Destination::File)
    }

    fn write(self, path: &Path, text: &str) -> io::Result<()> {
        match self {
            Destination::File => result_file::write(path, text),
            Destination::Stream(mut file) => file.write_all(text.as_bytes()),
        }
    }
}

impl OutputFile {
    pub(crate) fn open(path: Option<&Path>) -> Result<OutputFile, CliError> {
        let Some(path) = path else { return Ok(OutputFile(None)) };
        let file = Destination::open(path).map_err(|error| CliError::cannot_write(path, &error))?;
        Ok(OutputFile(Some((file, path.to_owned()))))
    }

    /// Writes the text, if a file was named. An error is printed, and changes the exit code only if
    /// nothing failed.
    pub(crate) fn write(self, text: impl FnOnce() -> String, console: &mut Console<'_, '_>) {
        let OutputFile(Some((file, path))) = self else { return };
        if let Err(error) = file.write(&path, &text()) {
            console.report_write_error(&CliError::cannot_write(&path, &error));
        }
    }
}
