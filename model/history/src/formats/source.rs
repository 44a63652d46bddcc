//! Turns a file or pipe into pieces of text. It unpacks gzip, and decodes UTF-16.

use super::{Options, Problem};
use crate::error::Error;
use encoding_rs::{Encoding, UTF_8};
use encoding_rs_io::DecodeReaderBytesBuilder;
use flate2::read::MultiGzDecoder;
use std::fs::File;
use std::io::{self, Cursor, Read, Write};
use std::path::Path;

/// The first bytes of a gzip file.
const GZIP: [u8; 2] = [0x1f, 0x8b];

/// Normal size of a piece in bytes.
const PIECE: usize = 1 << 20;

/// Largest size of a piece, and so of a line or event.
const PIECE_MAX: usize = 64 << 20;

pub(super) const NOT_TEXT: &str = "it is not UTF-8 text; save it as UTF-8";

/// The character U+FFFD, which the decoder writes in place of invalid UTF-16.
const REPLACEMENT: &[u8] = "\u{fffd}".as_bytes();

/// Gets a piece, whether it is the last one, and the number of its first line. Advances the line,
/// and returns the number of bytes that it has used.
type ParsePiece<'p> = &'p mut dyn FnMut(&str, bool, &mut usize) -> Result<usize, Problem>;

/// A file or pipe. Only one piece of it is in memory, which grows only if an event is longer.
pub struct Source<'a> {
    name: String,
    input: Box<dyn Read + 'a>,
    is_compressed: bool,
    is_utf16: bool,
    length: Option<u64>,
    /// Bytes that were read but not parsed, and the number of their first line.
    unparsed: Vec<u8>,
    line: usize,
    /// Size of a piece in bytes.
    piece: usize,
    has_ended: bool,
    is_done: bool,
    parsed: u64,
    progress: Box<dyn Fn(u64) + 'a>,
}

impl<'a> Source<'a> {
    /// Opens a file.
    ///
    /// # Errors
    /// Its beginning cannot be read.
    pub fn open(path: &Path) -> Result<Source<'a>, Error> {
        let name = path.display().to_string();
        let failed = |error: io::Error| Error::new(format!("cannot read {name}: {error}"));
        if path.is_dir() {
            return Err(failed(io::Error::other("it is a directory; name the files in it")));
        }
        let file = File::open(path).map_err(failed)?;
        let metadata = file.metadata().map_err(failed)?;
        let source = Source::new(file, &name)?;
        let length = (!source.is_compressed && metadata.is_file()).then_some(metadata.len());
        Ok(Source { length, ..source })
    }

    /// Starts reading bytes. Errors begin with `name`.
    ///
    /// # Errors
    /// The beginning cannot be read.
    pub fn new(input: impl Read + 'a, name: &str) -> Result<Source<'a>, Error> {
        let mut source = Source {
            name: name.to_owned(),
            input: Box::new(input),
            is_compressed: false,
            is_utf16: false,
            length: None,
            unparsed: Vec::new(),
            line: 1,
            piece: PIECE,
            has_ended: false,
            is_done: false,
            parsed: 0,
            progress: Box::new(|_| {}),
        };
        source.choose_decoders()?;
        Ok(source)
    }

    fn choose_decoders(&mut self) -> Result<(), Error> {
        self.fill()?;
        if self.unparsed.starts_with(&GZIP) {
            self.is_compressed = true;
            self.input = Box::new(MultiGzDecoder::new(self.take_input()));
            self.fill()?;
        }
        if let Some((encoding, _)) = Encoding::for_bom(&self.unparsed) {
            self.is_utf16 = encoding != UTF_8;
            // Invalid UTF-8 passes unchanged, so that its error can name the line.
            let mut decoder = DecodeReaderBytesBuilder::new();
            self.input =
                Box::new(decoder.utf8_passthru(true).strip_bom(true).build(self.take_input()));
            self.fill()?;
        }
        Ok(())
    }

    /// Removes and returns all bytes that were not parsed.
    fn take_input(&mut self) -> Box<dyn Read + 'a> {
        let first = Cursor::new(std::mem::take(&mut self.unparsed));
        let rest = std::mem::replace(&mut self.input, Box::new(io::empty()));
        if std::mem::take(&mut self.has_ended) {
            Box::new(first)
        } else {
            Box::new(first.chain(rest))
        }
    }

    /// Length of the file in bytes, unless it is compressed or a pipe.
    #[must_use]
    pub const fn length(&self) -> Option<u64> {
        self.length
    }

    /// Reports the number of parsed bytes after each piece.
    #[must_use]
    pub fn with_progress(self, progress: impl Fn(u64) + 'a) -> Source<'a> {
        Source { progress: Box::new(progress), ..self }
    }

    /// Sets the size of the pieces in bytes. The default is 1 MiB.
    #[must_use]
    pub fn in_pieces_of(self, piece: usize) -> Source<'a> {
        Source { piece: piece.clamp(1, PIECE_MAX), ..self }
    }

    /// Writes the text elsewhere, so that a pipe can be read more than once.
    ///
    /// # Errors
    /// Reading or writing fails.
    pub fn copy_to(mut self, output: &mut dyn Write) -> io::Result<()> {
        self.piece = PIECE;
        while !self.has_ended {
            // The last bytes stay, so that `fill` sees each character whole.
            let length = self.unparsed.len().saturating_sub(REPLACEMENT.len());
            output.write_all(self.unparsed.drain(..length).as_slice())?;
            self.fill().map_err(io::Error::other)?;
        }
        output.write_all(&self.unparsed)
    }

    /// The text that is in memory, and whether all its bytes are valid.
    #[doc(hidden)]
    #[must_use]
    pub fn beginning(&self) -> (&str, bool) {
        valid_text(&self.unparsed, self.has_ended)
    }

    pub(super) const fn is_done(&self) -> bool {
        self.is_done
    }

    pub(super) fn error(&self, (line, why): Problem) -> Error {
        Error::new(format!("{}:{line}: {why}", self.name))
    }

    /// Fails if this number of bytes is more than the options allow for a history in memory.
    pub(super) fn check_memory(&self, bytes: u64, options: &Options) -> Result<(), Error> {
        if options.memory.is_some_and(|memory| bytes > memory) {
            return Err(self.error((self.line, "the history needs a larger --memory".to_owned())));
        }
        Ok(())
    }

    /// Parses the next piece, and returns the number of bytes that were used.
    pub(super) fn read_piece(&mut self, parse: ParsePiece<'_>) -> Result<usize, Error> {
        self.fill()?;
        let length = self.unparsed.len().min(self.piece);
        let last = self.has_ended && length == self.unparsed.len();
        let (text, is_valid) = valid_text(&self.unparsed[..length], last);
        // Report errors in the text before the first invalid byte.
        let taken =
            parse(text, last && is_valid, &mut self.line).map_err(|problem| self.error(problem))?;
        if !is_valid {
            let line = self.line + text[taken..].matches('\n').count();
            return Err(self.error((line, NOT_TEXT.to_owned())));
        }
        if taken == 0 && !last {
            if self.piece >= PIECE_MAX {
                let why = format!("a line or event is longer than {} MiB", PIECE_MAX >> 20);
                return Err(self.error((self.line, why)));
            }
            self.piece = (self.piece * 2).min(PIECE_MAX);
        }
        self.unparsed.drain(..taken);
        self.is_done = last;
        self.parsed += taken as u64;
        (self.progress)(self.parsed);
        Ok(taken)
    }

    fn fill(&mut self) -> Result<(), Error> {
        if self.has_ended {
            return Ok(());
        }
        let wanted = self.piece.saturating_sub(self.unparsed.len());
        let read = (&mut self.input).take(wanted as u64).read_to_end(&mut self.unparsed);
        let gzip = if self.is_compressed { "it starts like a gzip file, but " } else { "" };
        self.has_ended =
            read.map_err(|why| self.error((self.line, format!("{gzip}{why}"))))? < wanted;
        // Different values could otherwise become equal.
        if self.is_utf16 && self.unparsed.windows(REPLACEMENT.len()).any(|it| it == REPLACEMENT) {
            return Err(self.error((self.line, "it is invalid UTF-16 text".to_owned())));
        }
        Ok(())
    }
}

/// The valid text at the start of these bytes, and whether all of them are valid. A character may
/// be cut off at the end of every piece but the last.
fn valid_text(bytes: &[u8], last: bool) -> (&str, bool) {
    match std::str::from_utf8(bytes) {
        Ok(text) => (text, true),
        Err(error) => {
            let text = std::str::from_utf8(&bytes[..error.valid_up_to()]).unwrap_or_default();
            (text, !last && error.error_len().is_none())
        }
    }
}
