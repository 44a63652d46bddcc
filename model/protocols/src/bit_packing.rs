//! Encodes states bit by bit into a few bytes, and decodes them.
//!
//! A search keeps many thousands of states in memory. An unpacked state always takes the space of
//! the largest possible one; the packed form takes about a tenth of that. Equal states have equal
//! bytes.

#[cfg(test)]
mod tests;

use schism_reference::Clause;
use schism_reference::internal::InlineList;

/// A value with a compact binary form.
pub trait BitPack: Sized {
    /// Writes the value's fields.
    fn write(&self, to: &mut BitWriter<'_>);

    /// Reads the fields in the order in which [`BitPack::write`] wrote them.
    fn read(from: &mut BitReader<'_>) -> Self;

    /// Appends the packed value to `to`.
    #[inline]
    fn pack(&self, to: &mut Vec<u8>) {
        let mut writer = BitWriter { to, word: 0, filled: 0 };
        self.write(&mut writer);
        writer.finish();
    }

    /// The packed value as a unique number. Only for values that take at most 7 bytes.
    fn packed_number(&self) -> u64 {
        let mut bytes = Vec::new();
        self.pack(&mut bytes);
        assert!(bytes.len() <= 7, "what is larger has no number");
        bytes.resize(7, 0);
        bytes.iter().fold(0, |number, byte| number << 8 | u64::from(*byte))
    }

    /// Decodes the bytes that [`BitPack::pack`] wrote.
    #[inline]
    fn unpack(bytes: &[u8]) -> Self {
        Self::read(&mut BitReader { from: bytes, word: 0, left: 0 })
    }
}

/// Appends numbers to a buffer, bit by bit.
#[derive(Debug)]
pub struct BitWriter<'a> {
    to: &'a mut Vec<u8>,
    word: u64,
    filled: u32,
}

impl BitWriter<'_> {
    /// Writes the lowest `bits` bits of a number, at most 16. The number must fit into them.
    #[inline]
    pub fn write_bits(&mut self, number: impl Into<u64>, bits: u32) {
        let number = number.into();
        assert!(bits <= 16 && number >> bits == 0, "{number} has more than {bits} bits");
        self.word |= number << self.filled;
        self.filled += bits;
        if self.filled >= 32 {
            self.to.extend_from_slice(&(self.word as u32).to_le_bytes());
            self.word >>= 32;
            self.filled -= 32;
        }
    }

    /// Writes the length of a list (at most 15), then calls `each` for every item.
    #[inline]
    pub fn list<T, const N: usize>(
        &mut self,
        list: &InlineList<T, N>,
        each: impl Fn(&mut Self, &T),
    ) {
        self.write_bits(list.len() as u64, 4);
        for item in list.iter() {
            each(self, item);
        }
    }

    /// Writes which clause was broken, if any.
    pub fn clause(&mut self, broken: Option<Clause>) {
        let place = |clause| Clause::ALL.iter().position(|other| *other == clause);
        self.write_bits(broken.and_then(place).map_or(0, |place| place as u64 + 1), 5);
    }

    #[inline]
    fn finish(self) {
        let bytes = self.filled.div_ceil(8) as usize;
        self.to.extend_from_slice(&self.word.to_le_bytes()[..bytes]);
    }
}

/// Reads numbers in the order in which they were written.
#[derive(Debug)]
pub struct BitReader<'a> {
    from: &'a [u8],
    word: u64,
    left: u32,
}

impl BitReader<'_> {
    /// Reads a number of at most 8 bits.
    #[inline]
    pub fn read_u8(&mut self, bits: u32) -> u8 {
        self.read_u16(bits) as u8
    }

    /// Reads a number of at most 16 bits.
    #[inline]
    pub fn read_u16(&mut self, bits: u32) -> u16 {
        if self.left < bits {
            self.fill();
        }
        let number = self.word & ((1 << bits) - 1);
        self.word >>= bits;
        self.left -= bits;
        number as u16
    }

    #[inline]
    fn fill(&mut self) {
        if let Some((four, rest)) = self.from.split_first_chunk() {
            self.word |= u64::from(u32::from_le_bytes(*four)) << self.left;
            self.left += 32;
            self.from = rest;
            return;
        }
        for byte in std::mem::take(&mut self.from) {
            self.word |= u64::from(*byte) << self.left;
            self.left += 8;
        }
    }

    /// Reads one bit.
    #[inline]
    pub fn read_bool(&mut self) -> bool {
        self.read_u8(1) == 1
    }

    /// Reads a list, with one call of `each` for every item.
    #[inline]
    pub fn list<T: Copy + Default, const N: usize>(
        &mut self,
        each: impl Fn(&mut Self) -> T,
    ) -> InlineList<T, N> {
        let len = self.read_u8(4);
        (0..len).map(|_| each(self)).collect()
    }

    /// Reads which clause was broken, if any.
    pub fn clause(&mut self) -> Option<Clause> {
        let place = self.read_u8(5).checked_sub(1)?;
        Some(Clause::ALL[place as usize])
    }
}
