//! The binary encoding of messages and files, and the frames that add a length and a checksum.

use std::io::{self, ErrorKind, Read};

const FRAME_HEADER: usize = 8;

#[derive(Default)]
pub struct Encoder(pub Vec<u8>);

impl Encoder {
    /// Appends seven bits per byte, the lowest first.
    pub fn number(&mut self, mut number: u64) -> &mut Self {
        while number >= 0x80 {
            self.0.push(number as u8 | 0x80);
            number >>= 7;
        }
        self.0.push(number as u8);
        self
    }

    pub fn bytes(&mut self, bytes: &[u8]) -> &mut Self {
        self.number(bytes.len() as u64).0.extend_from_slice(bytes);
        self
    }

    /// Returns the content behind its length and its checksum.
    pub fn frame(&self) -> Vec<u8> {
        let length = u32::try_from(self.0.len()).expect("a frame is below 4 GiB");
        [&length.to_le_bytes()[..], &checksum(&self.0).to_le_bytes(), &self.0].concat()
    }
}

/// Reads the content of a frame. The checksum has matched, so malformed content causes a panic.
pub struct Decoder<'a>(pub &'a [u8]);

impl Decoder<'_> {
    pub fn number(&mut self) -> u64 {
        let last = self.0.iter().position(|byte| byte & 0x80 == 0).expect("a number follows");
        let (digits, rest) = self.0.split_at(last + 1);
        self.0 = rest;
        digits.iter().rev().fold(0, |number, digit| number << 7 | u64::from(digit & 0x7f))
    }

    pub fn bytes(&mut self) -> Vec<u8> {
        let length = self.number() as usize;
        let (bytes, rest) = self.0.split_at(length);
        self.0 = rest;
        bytes.to_vec()
    }
}

/// Returns the content of the next frame, or an error if the frame is incomplete or damaged.
pub fn read_frame(input: &mut impl Read) -> io::Result<Vec<u8>> {
    let mut header = [0; FRAME_HEADER];
    input.read_exact(&mut header)?;
    let header = u64::from_le_bytes(header);
    let (length, expected) = (header & 0xffff_ffff, (header >> 32) as u32);
    let mut content = Vec::new();
    input.take(length).read_to_end(&mut content)?;
    if content.len() as u64 != length || checksum(&content) != expected {
        return Err(ErrorKind::InvalidData.into());
    }
    Ok(content)
}

/// FNV-1a. It is not zero for empty input, so a run of zeros is not a valid frame.
pub fn checksum(bytes: &[u8]) -> u32 {
    bytes.iter().fold(0x811c_9dc5, |hash, &byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193))
}
