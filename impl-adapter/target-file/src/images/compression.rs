//! Decompresses archives and layers. Their content decides how, since some tools give layers a wrong type.

use ruzstd::decoding::errors::{FrameDecoderError, ReadFrameHeaderError};
use ruzstd::decoding::{BlockDecodingStrategy, FrameDecoder};
use std::io::{BufRead, BufReader, Error, Read, Result};

const GZIP: &[u8] = b"\x1f\x8b";
const ZSTD: &[u8] = b"\x28\xb5\x2f\xfd";
const OTHERS: [(&[u8], &str); 2] = [(b"\xfd7zXZ\0", "xz"), (b"BZh91AY", "bzip2")];
const BUFFER_SIZE: usize = 1 << 17;

/// Reads all frames of a stream of Zstandard (RFC 8878). Podman can write one for each file.
struct Frames<R> {
    source: R,
    frame: FrameDecoder,
}

impl<R: BufRead> Read for Frames<R> {
    fn read(&mut self, buffer: &mut [u8]) -> Result<usize> {
        while self.frame.can_collect() == 0 {
            if !self.frame.is_finished() {
                let amount = BlockDecodingStrategy::UptoBlocks(1);
                self.frame.decode_blocks(&mut self.source, amount).map_err(Error::other)?;
            } else if self.source.fill_buf()?.is_empty() {
                return Ok(0);
            } else if let Err(error) = self.frame.reset(&mut self.source) {
                let FrameDecoderError::ReadFrameHeaderError(ReadFrameHeaderError::SkipFrame {
                    length,
                    ..
                }) = error
                else {
                    return Err(Error::other(error));
                };
                std::io::copy(&mut (&mut self.source).take(length.into()), &mut std::io::sink())?;
            }
        }
        self.frame.read(buffer)
    }
}

/// Whether the bytes that begin like this need [`decompress`].
pub(super) fn is_compressed(start: &[u8]) -> bool {
    [GZIP, ZSTD]
        .into_iter()
        .chain(OTHERS.map(|(magic, _)| magic))
        .any(|magic| start.starts_with(magic))
}

/// The plain bytes of a stream.
pub(super) fn decompress<'a>(source: impl Read + 'a) -> Result<Box<dyn Read + 'a>> {
    let mut source = BufReader::with_capacity(BUFFER_SIZE, source);
    let start = source.fill_buf()?;
    if let Some((_, name)) = OTHERS.iter().find(|(magic, _)| start.starts_with(magic)) {
        return Err(Error::other(format!(
            "it is compressed with {name}; use gzip, zstd or nothing"
        )));
    }
    Ok(if start.starts_with(GZIP) {
        Box::new(flate2::bufread::MultiGzDecoder::new(source))
    } else if start.starts_with(ZSTD) {
        Box::new(Frames { source, frame: FrameDecoder::new() })
    } else {
        Box::new(source)
    })
}
