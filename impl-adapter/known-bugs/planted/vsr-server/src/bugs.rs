//! Selects the planted bug. The two lists are in separate files, so that you can read one and
//! remain unaware of the other.

use std::sync::OnceLock;

macro_rules! bugs {
    ($($(#[$doc:meta])* $constant:ident = $name:literal,)*) => {
        impl super::Bug {
            $($(#[$doc])* pub const $constant: Self = Self($name);)*
        }
        pub const ALL: &[super::Bug] = &[$(super::Bug::$constant,)*];
    };
}

mod held_out;
mod tuning;

static SELECTED: OnceLock<Bug> = OnceLock::new();

#[derive(Clone, Copy, PartialEq)]
pub struct Bug(&'static str);

impl Bug {
    pub fn is_on(self) -> bool {
        SELECTED.get() == Some(&self)
    }
}

/// Switches on the bug with this name, or none if the name is empty.
pub fn select(name: &str) -> Result<(), String> {
    match tuning::ALL.iter().chain(held_out::ALL).find(|bug| bug.0 == name) {
        Some(bug) => SELECTED.set(*bug).map_err(|_| "a bug is already selected".into()),
        None if name.is_empty() => Ok(()),
        None => Err(format!("unknown bug `{name}`")),
    }
}
