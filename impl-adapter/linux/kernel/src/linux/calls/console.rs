//! The standard streams of the first process, which its children inherit.

use super::descriptors::{Body, OpenFlags};
use super::pipes::PipeEnd;
use super::processes::Id;
use super::threads::Wait;
use crate::linux::{CallResult, Kernel, NEVER, emit};
use crate::{Output, Stream};
use std::collections::VecDeque;

#[derive(Default)]
pub(crate) struct Console {
    /// The incomplete line of each stream.
    lines: [Vec<u8>; 2],
    input: VecDeque<u8>,
    has_input_ended: bool,
    /// The outer end of standard input, if that is a pipe.
    pipe: Option<PipeEnd>,
}

impl Console {
    /// Appends to an incomplete line, and logs the lines that are then complete.
    fn log(&mut self, stream: Stream, bytes: &[u8]) {
        let line = &mut self.lines[stream as usize];
        line.extend_from_slice(bytes);
        let Some(rest) = bytes.iter().rev().position(|byte| *byte == b'\n') else { return };
        let end = line.len() - rest;
        for text in String::from_utf8_lossy(&line[..end]).lines().filter(|text| !text.is_empty()) {
            emit(Output::Log(text.to_owned()));
        }
        line.drain(..end);
    }

    /// Logs the incomplete lines of a program that has ended.
    pub(crate) fn flush(&mut self) {
        self.log(Stream::Output, b"\n");
        self.log(Stream::Error, b"\n");
    }
}

impl Kernel {
    pub(crate) fn open_standard_streams(&mut self, process: Id) {
        self.descriptors.current = process;
        if self.boot.streams.has_piped_input {
            self.console.pipe = Some(self.open_outer_pipe());
        } else {
            self.descriptors.create(Body::Console(Stream::Output), OpenFlags::NONE);
        }
        for stream in [Stream::Output, Stream::Error] {
            self.descriptors.create(Body::Console(stream), OpenFlags::NONE);
        }
    }

    pub(crate) fn print(&mut self, stream: Stream, bytes: Vec<u8>) {
        self.note_output(&bytes);
        if let Some(job) = self.current_tool().or_else(|| self.current_test()) {
            emit(Output::ToolPrinted(job, stream, bytes));
        } else if self.boot.streams.has_raw_streams {
            emit(Output::Printed(stream, bytes));
        } else {
            self.console.log(stream, &bytes);
        }
    }

    /// The test answers at the same virtual time, so the input counts as always ready, like a file.
    pub(crate) fn read_input(&mut self, limit: usize) -> CallResult<Vec<u8>> {
        let Console { input, has_input_ended, .. } = &mut self.console;
        if input.is_empty() && !*has_input_ended && self.boot.streams.has_raw_streams {
            emit(Output::NeedsInput);
            return self.wait_despite_signals(Wait::Input, NEVER).map(|()| Vec::new());
        }
        Ok(input.drain(..limit.min(input.len())).collect())
    }

    pub(crate) fn deliver_input(&mut self, bytes: &[u8]) {
        if let Some(pipe) = self.console.pipe.clone() {
            return self.fill_pipe(&pipe, bytes);
        }
        self.console.input.extend(bytes);
        self.console.has_input_ended |= bytes.is_empty();
        self.threads.wake(Wait::Input);
    }
}
