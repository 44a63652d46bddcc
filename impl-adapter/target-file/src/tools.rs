//! The programs without which Compose files and the images of an engine cannot be read. The caller runs them.

use std::io;
use std::path::Path;

/// The result of `compose config`.
pub struct ComposeOutput {
    pub config: Vec<u8>,
    /// Its standard error, without escape sequences.
    pub log: String,
}

/// Docker Compose, and the container engines.
pub trait ContainerTools {
    /// Runs `compose config` for a file, with these options.
    fn print_config(&self, path: &Path, options: &[&str]) -> Result<ComposeOutput, String>;

    /// Runs an engine such as `docker`, and returns its output or its last error. The error has the kind
    /// [`NotFound`](io::ErrorKind::NotFound) if the engine is not installed.
    fn ask_engine(&self, engine: &str, arguments: &[&str]) -> io::Result<String>;
}

/// A computer that has none of the tools.
#[cfg(test)]
pub(crate) struct NoTools;

#[cfg(test)]
impl ContainerTools for NoTools {
    fn print_config(&self, _: &Path, _: &[&str]) -> Result<ComposeOutput, String> {
        Err("Compose is not installed".to_owned())
    }

    fn ask_engine(&self, _: &str, _: &[&str]) -> io::Result<String> {
        Err(io::ErrorKind::NotFound.into())
    }
}
