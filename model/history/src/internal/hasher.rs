//! The hasher behind forked seeds and the digests of traces.

use crate::seed::mix;
use std::hash::Hasher;

/// A hasher whose result depends only on the hashed data: not on the process, the machine's word
/// size, or the version of a library.
#[derive(Clone, Copy, Default, Debug)]
pub struct StableHasher(u64);

impl StableHasher {
    /// Creates a hasher that starts from `seed`.
    #[must_use]
    pub const fn new(seed: u64) -> StableHasher {
        StableHasher(seed)
    }

    /// Hashes one word.
    #[inline]
    pub const fn write_word(&mut self, word: u64) {
        self.0 = mix(self.0, word);
    }
}

impl Hasher for StableHasher {
    #[inline]
    fn finish(&self) -> u64 {
        self.0
    }
    #[inline]
    fn write(&mut self, bytes: &[u8]) {
        let (words, rest) = bytes.as_chunks();
        for word in words {
            self.write_word(u64::from_le_bytes(*word));
        }
        let mut word = [0; 8];
        word[..rest.len()].copy_from_slice(rest);
        self.write_word(u64::from_le_bytes(word) ^ ((bytes.len() as u64) << 56));
    }
    #[inline]
    fn write_u8(&mut self, n: u8) {
        self.write_word(u64::from(n));
    }
    #[inline]
    fn write_u16(&mut self, n: u16) {
        self.write_word(u64::from(n));
    }
    #[inline]
    fn write_u32(&mut self, n: u32) {
        self.write_word(u64::from(n));
    }
    #[inline]
    fn write_u64(&mut self, n: u64) {
        self.write_word(n);
    }
    #[inline]
    fn write_usize(&mut self, n: usize) {
        self.write_word(n as u64);
    }
}
