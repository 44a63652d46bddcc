//! A file for results, which an option may name. Its path is tried before the work starts, so that a long search is not
//! lost. The file exists only once it is complete, so a killed command leaves neither an empty nor an outdated result.

use crate::console::{CliError, Console};
use crate::history::write::write_atomically;
use std::fs::{self, File, Permissions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

pub(crate) struct OutputFile(Option<(Destination, PathBuf)>);

enum Destination {
    /// A regular file, with its real path and the permissions that it had.
    Replaced(PathBuf, Permissions),
    /// A pipe, a device, or a file that cannot be replaced, such as a mount point.
    Open(File),
}

impl Destination {
    fn open(path: &Path) -> io::Result<Destination> {
        let file = File::create(path)?;
        let metadata = file.metadata()?;
        // `/dev/stdout` can lead to a file that the shell holds open.
        let is_descriptor = ["/dev/fd", "/dev/stdout", "/dev/stderr", "/proc"]
            .iter()
            .any(|special| path.starts_with(special));
        match path.canonicalize() {
            Ok(real) if metadata.is_file() && !is_descriptor && fs::remove_file(&real).is_ok() => {
                Ok(Destination::Replaced(real, metadata.permissions()))
            }
            _ => Ok(Destination::Open(file)),
        }
    }

    fn write(self, text: &str) -> io::Result<()> {
        match self {
            Destination::Replaced(path, permissions) => {
                write_atomically(&path, text)?;
                // Ignore errors: some file systems have no permissions.
                let _ = fs::set_permissions(path, permissions);
                Ok(())
            }
            Destination::Open(mut file) => file.write_all(text.as_bytes()),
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
        if let Err(error) = file.write(&text()) {
            console.report_write_error(&CliError::cannot_write(&path, &error));
        }
    }
}
