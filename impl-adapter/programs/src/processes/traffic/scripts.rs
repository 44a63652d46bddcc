//! Remembers the scripts that Redis gets in a run, since a call by digest does not show which refusals are possible.

use super::request::Refusals;
use sha1::{Digest, Sha1};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

/// All connections share them, as they share the scripts of a server.
#[derive(Clone, Default)]
pub(super) struct Scripts(Arc<Mutex<BTreeMap<String, Refusals>>>);

impl Scripts {
    /// Calls `analyse` only for a new source.
    pub(super) fn load(&self, source: &[u8], analyse: fn(&[u8]) -> Refusals) -> Refusals {
        let digest = String::from_iter(Sha1::digest(source).iter().map(|it| format!("{it:02x}")));
        let mut known = self.0.lock().expect("no holder panics");
        *known.entry(digest).or_insert_with(|| analyse(source))
    }

    /// An unknown script gets no refusals.
    pub(super) fn find(&self, digest: &str) -> Refusals {
        let known = self.0.lock().expect("no holder panics");
        known.get(&digest.to_ascii_lowercase()).copied().unwrap_or_default()
    }
}
