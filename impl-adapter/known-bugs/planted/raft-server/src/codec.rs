//! The binary form of messages, log records and snapshots.

#[derive(Default)]
pub struct Writer(pub Vec<u8>);

impl Writer {
    pub fn numbers(&mut self, numbers: &[u64]) -> &mut Self {
        self.0.extend(numbers.iter().flat_map(|n| n.to_le_bytes()));
        self
    }

    pub fn bytes(&mut self, bytes: &[u8]) -> &mut Self {
        self.numbers(&[bytes.len() as u64]).0.extend(bytes);
        self
    }
}

/// Reads data that has passed a checksum or came over TCP, so it panics on data that is too short.
pub struct Reader<'a>(pub &'a [u8]);

impl<'a> Reader<'a> {
    fn take(&mut self, length: usize) -> &'a [u8] {
        let (head, rest) = self.0.split_at(length);
        self.0 = rest;
        head
    }

    pub fn number(&mut self) -> u64 {
        u64::from_le_bytes(self.take(8).try_into().unwrap())
    }

    pub fn bytes(&mut self) -> Vec<u8> {
        let length = self.number() as usize;
        self.take(length).to_vec()
    }
}

/// FNV-1a.
pub fn checksum(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, |sum, &byte| {
        (sum ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3)
    })
}

/// The payload with its checksum and length.
pub fn seal(payload: &[u8]) -> Vec<u8> {
    let mut out = Writer::default();
    out.numbers(&[checksum(payload)]).bytes(payload);
    out.0
}

/// The first payload and the remaining bytes, or `None` if it is torn or damaged.
pub fn unseal(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (header, body) = bytes.split_at_checked(16)?;
    let mut header = Reader(header);
    let (sum, length) = (header.number(), header.number());
    body.split_at_checked(length as usize).filter(|(payload, _)| checksum(payload) == sum)
}
