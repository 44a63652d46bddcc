//! Gives a real folder a path that is the same in each checkout. The length of a path moves a program's heap, and
//! with it the order of everything that the program keeps by address.

use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};

/// The end of each alias. The folders on its way stand for the parents of the real one, so `..` works.
const ENDING: &str = "up/up/up/here";

/// A real folder that programs also see at a fixed path.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Alias {
    name: String,
    real: PathBuf,
    /// Whether programs may change its files. Only their own machine sees the changes.
    pub is_writable: bool,
}

impl Alias {
    /// `name` is one word that no other alias of the machine has.
    #[must_use]
    pub fn new(name: &str, real: &Path) -> Alias {
        let real = real.canonicalize().unwrap_or_else(|_| real.to_owned());
        Alias { name: name.to_owned(), real, is_writable: false }
    }

    /// The path that programs see.
    #[must_use]
    pub fn path(&self) -> String {
        format!("/schism/{}/{ENDING}", self.name)
    }

    /// That path and those of its parents, each with the real one.
    #[must_use]
    pub fn levels(&self) -> Vec<(String, PathBuf)> {
        let path = PathBuf::from(self.path());
        let real = self.real.ancestors().chain(std::iter::repeat(Path::new("/")));
        let levels = path.ancestors().zip(real).take(ENDING.split('/').count() + 1);
        levels.map(|(path, real)| (path.display().to_string(), real.to_owned())).collect()
    }

    /// Replaces these aliases in a text for people by the real paths.
    pub fn resolve_in(aliases: &[Alias], text: &mut String) {
        if text.contains("/up/") {
            for (path, real) in aliases.iter().flat_map(Alias::levels) {
                *text = text.replace(&path, &real.to_string_lossy());
            }
        }
    }
}
