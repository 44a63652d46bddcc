//! Selects the planted bugs. Each is listed in `bugs/tuning.rs`, and is used as
//! `Bug::Name.is_on()`.

use std::sync::OnceLock;

macro_rules! bugs {
    ($($(#[$doc:meta])* $variant:ident = $name:literal,)*) => {
        #[derive(Clone, Copy, PartialEq)]
        pub enum Bug { $($(#[$doc])* $variant,)* }
        pub const NAMES: &[(Bug, &str)] = &[$((Bug::$variant, $name),)*];
    };
}

mod tuning;

pub use tuning::Bug;
use tuning::NAMES;

impl Bug {
    /// Whether the variable `BUG` names this bug. Commas separate several names.
    pub fn is_on(self) -> bool {
        static CHOSEN: OnceLock<Vec<Bug>> = OnceLock::new();
        let find = |name: &str| {
            NAMES.iter().find(|(_, known)| *known == name).expect("BUG names known bugs").0
        };
        CHOSEN
            .get_or_init(|| {
                std::env::var("BUG").unwrap_or_default().split_terminator(',').map(find).collect()
            })
            .contains(&self)
    }
}
