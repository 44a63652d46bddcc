//! Runs a judge, and tells its verdict from its own failure. Most interpreters exit with 1 after an error in
//! a script, which is also the code for a run that fails.

use crate::processes::judge_files::Invocation;
use crate::processes::process_tree::ProcessTree;
use schism::internal::Stopwatch;
use schism_base::text::without_mark;
use schism_core::campaign::is_cancelled;
use std::io::{BufRead, BufReader, PipeReader, Read, Write};
use std::process::{Command, ExitStatus, Stdio};
use std::sync::mpsc::{Receiver, Sender, SyncSender, channel, sync_channel};
use std::thread::Builder;
use std::time::Duration;

/// Number of lines that are kept of each output.
pub(super) const LINES_MAX: usize = 200;
/// The rest of a longer line is dropped.
const LINE_BYTES_MAX: u64 = 2_000;
/// Parts of the errors with which Python, Node, Java, Ruby, Lua, Go, Rust and shells end.
const CRASH_SIGNS: [&str; 12] = [
    "Traceback (most recent call last)",
    "\n    at ",
    "\n\tat ",
    "Exception in thread",
    ":in `",
    ":in '",
    "stack traceback:",
    "\ngoroutine ",
    "panicked at",
    ": not found",
    "command not found",
    "No such file or directory",
];

/// A verdict, with the lines of its message. A failure has at least one.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Decision {
    Pass(Vec<String>),
    Fail(Vec<String>),
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum NoVerdict {
    Timeout,
    /// Holds the rest of a sentence that begins with "the command".
    Broken(String),
}

impl From<std::io::Error> for NoVerdict {
    fn from(error: std::io::Error) -> NoVerdict {
        NoVerdict::Broken(format!("cannot run: {error}"))
    }
}

#[derive(Clone, Copy)]
enum Stream {
    Output,
    Errors,
}

/// The last lines of both streams that are not blank.
#[derive(Default)]
struct Printed {
    output: Vec<String>,
    errors: Vec<String>,
}

impl Printed {
    fn add(&mut self, stream: Stream, line: String) {
        let lines = match stream {
            Stream::Output => &mut self.output,
            Stream::Errors => &mut self.errors,
        };
        lines.extend((!line.is_empty()).then_some(line));
        lines.drain(..lines.len().saturating_sub(LINES_MAX));
    }

    /// Completes the text with the line that says most about an error.
    fn broken(&self, text: &str) -> NoVerdict {
        let names_error = |line: &&String| line.contains("Error") && !line.starts_with(' ');
        let error = self.errors.iter().rfind(names_error).or(self.errors.last());
        NoVerdict::Broken(match error.or(self.output.last()) {
            Some(line) => format!("{text}: {}", line.trim()),
            None => text.to_owned(),
        })
    }

    /// The message of a failed assertion, if it blames an event. Other assertions may be about the judge itself.
    fn failed_assertion(&self) -> Option<String> {
        let message = |line: &String| {
            Some(line.split_once("AssertionError")?.1.split_once(": ")?.1.to_owned())
        };
        self.errors.iter().rev().find_map(message).filter(|message| blames_event(message))
    }

    /// The verdict of a judge that has left `unread` of the `size` bytes of its input.
    fn decide(self, status: ExitStatus, unread: usize, size: usize) -> Result<Decision, NoVerdict> {
        let errors = self.errors.join("\n");
        let has_crashed = CRASH_SIGNS.iter().any(|sign| errors.contains(sign));
        if let (Some(1), Some(message)) = (status.code(), self.failed_assertion()) {
            return Ok(Decision::Fail(vec![message]));
        }
        let message = [&self.output[..], &self.errors].concat();
        let prints_failure =
            self.output.iter().any(|line| matches!(read_verdict(line), Some((false, _))));
        let problem = match status.code() {
            Some(1) if has_crashed => "crashed".to_owned(),
            Some(0 | 1) if unread == size => format!("ended ({status}) before it read its input"),
            Some(0) if unread > 0 => "passed a run without reading all of it".to_owned(),
            Some(0) if prints_failure => {
                "printed `fail`, but exited with 0; it may need `judge-stays-alive`".to_owned()
            }
            Some(0) => return Ok(Decision::Pass(message)),
            Some(1) if !message.is_empty() => return Ok(Decision::Fail(message)),
            Some(1) => "exited with 1, but printed no message".to_owned(),
            _ => format!("ended without a verdict ({status})"),
        };
        Err(self.broken(&problem))
    }
}

/// Whether a line has the form `event 12: ...`.
pub(super) fn blames_event(line: &str) -> bool {
    let number = line.strip_prefix("event ").and_then(|rest| rest.split_once(':'));
    number.is_some_and(|(number, _)| number.parse::<usize>().is_ok())
}

/// Whether a line such as `pass 57` passes a run, and its number; 0 if it has none.
fn read_verdict(line: &str) -> Option<(bool, usize)> {
    let lower = line.trim().to_ascii_lowercase();
    let (word, number) = lower.split_once(' ').unwrap_or((&lower, "0"));
    ["pass", "fail"].contains(&word).then_some(word == "pass").zip(number.trim().parse().ok())
}

/// A running judge. Dropping this ends all its processes.
pub(super) struct JudgeProcess {
    tree: ProcessTree,
    /// Its input is closed when this is dropped.
    inputs: Option<Sender<String>>,
    /// Has what the judge has not read.
    unread: PipeReader,
    /// `None` is the end of a stream.
    lines: Receiver<Option<(Stream, String)>>,
    /// Lets `lines` wait after both streams have ended.
    _sender: SyncSender<Option<(Stream, String)>>,
    open_streams: u32,
    timeout: Duration,
}

/// The next thing that a judge does.
enum Activity {
    Prints(Stream, String),
    Ends(ExitStatus),
}

fn forward_lines(
    pipe: impl Read + Send + 'static,
    stream: Stream,
    sender: SyncSender<Option<(Stream, String)>>,
) -> std::io::Result<()> {
    let mut pipe = BufReader::new(pipe);
    let forward = move || {
        let mut line = Vec::new();
        while let Ok(1..) = pipe.by_ref().take(LINE_BYTES_MAX).read_until(b'\n', &mut line) {
            let text = String::from_utf8_lossy(&line);
            let text = without_mark(&text).trim_end().to_owned();
            if sender.send(Some((stream, text))).is_err()
                || !line.ends_with(b"\n") && pipe.skip_until(b'\n').is_err()
            {
                break;
            }
            line.clear();
        }
        // Ignore errors: nobody may wait for the judge any longer.
        let _ = sender.send(None);
    };
    Builder::new().spawn(forward).map(drop)
}

impl JudgeProcess {
    /// Starts the command in the current folder.
    pub(super) fn start(judge: &Invocation) -> Result<JudgeProcess, NoVerdict> {
        let Invocation { words, path, .. } = judge;
        let (unread, mut input) = std::io::pipe()?;
        let mut command = Command::new(&words[0]);
        command.args(&words[1..]).env("PATH", path).env("PYTHONUNBUFFERED", "1");
        command.stdin(unread.try_clone()?).stdout(Stdio::piped()).stderr(Stdio::piped());
        let (tree, child) = ProcessTree::spawn(command)?;
        let (sender, lines) = sync_channel(LINES_MAX);
        forward_lines(child.stdout.expect("it is a pipe"), Stream::Output, sender.clone())?;
        forward_lines(child.stderr.expect("it is a pipe"), Stream::Errors, sender.clone())?;
        let (inputs, texts) = channel::<String>();
        Builder::new()
            .spawn(move || texts.iter().try_for_each(|text| input.write_all(text.as_bytes())))?;
        Ok(JudgeProcess {
            tree,
            inputs: Some(inputs),
            unread,
            lines,
            _sender: sender,
            open_streams: 2,
            timeout: judge.timeout,
        })
    }

    fn send(&self, input: &str) {
        // Ignore errors: the end of the judge shows by itself.
        let _ = self.inputs.as_ref().map(|inputs| inputs.send(input.to_owned()));
    }

    /// Waits for a line, or for the end after the last one.
    fn next_activity(&mut self, clock: &Stopwatch) -> Result<Activity, NoVerdict> {
        /// A process that the judge has left behind may keep its streams open.
        const QUIET_MAX: Duration = Duration::from_millis(200);
        const EXIT_POLL: Duration = Duration::from_millis(1);
        loop {
            if clock.elapsed() >= self.timeout {
                return Err(NoVerdict::Timeout);
            } else if is_cancelled() {
                return Err(NoVerdict::Broken("was stopped".to_owned()));
            }
            let status = self.tree.main_status();
            let pause = if self.open_streams == 0 { EXIT_POLL } else { QUIET_MAX };
            match (self.lines.recv_timeout(pause), status) {
                (Ok(Some((stream, line))), _) => return Ok(Activity::Prints(stream, line)),
                (Ok(None), _) => self.open_streams -= 1,
                // If no process is left, the streams are about to end.
                (Err(_), Some(status)) if self.open_streams == 0 || !self.tree.is_empty() => {
                    return Ok(Activity::Ends(status));
                }
                (Err(_), _) => {}
            }
        }
    }

    /// Gives the judge one run, and waits for its exit code.
    pub(super) fn judge_only_run(mut self, input: &str) -> Result<Decision, NoVerdict> {
        self.send(input);
        self.inputs = None;
        let (clock, mut printed) = (Stopwatch::start(), Printed::default());
        let status = loop {
            match self.next_activity(&clock)? {
                Activity::Prints(stream, line) => printed.add(stream, line),
                Activity::Ends(status) => break status,
            }
        };
        let unread = self.unread.read_to_end(&mut Vec::new())?;
        printed.decide(status, unread, input.len())
    }

    /// Gives a judge that stays alive a run, and waits for a verdict with the number of its `last` event. That shows
    /// that the judge has read all of it, and that the verdict is not one about an earlier run.
    pub(super) fn judge_next_run(
        &mut self,
        input: &str,
        last: usize,
    ) -> Result<Decision, NoVerdict> {
        self.send(input);
        let (clock, mut printed) = (Stopwatch::start(), Printed::default());
        let expected = format!("`pass {last}` or `fail {last}`");
        loop {
            let line = match self.next_activity(&clock)? {
                Activity::Prints(Stream::Output, line) => line,
                Activity::Prints(stream, line) => {
                    printed.add(stream, line);
                    continue;
                }
                Activity::Ends(status) => {
                    return Err(printed.broken(&format!("ended ({status}) before {expected}")));
                }
            };
            match read_verdict(&line) {
                Some((_, number)) if number != last => {
                    return Err(NoVerdict::Broken(format!(
                        "printed `{line}`; expected {expected}"
                    )));
                }
                Some((true, _)) => return Ok(Decision::Pass(printed.output)),
                Some(_) if printed.output.is_empty() => {
                    return Err(printed.broken("printed no message before `fail`"));
                }
                Some(_) => return Ok(Decision::Fail(printed.output)),
                None => printed.add(Stream::Output, line),
            }
        }
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    const RUN: &str = "first\nsecond\n";

    fn start(script: &str) -> JudgeProcess {
        let judge = Invocation {
            words: ["sh", "-c", script].map(str::to_owned).into(),
            path: "/usr/bin:/bin".to_owned(),
            input: String::new(),
            timeout: Duration::from_secs(60),
        };
        JudgeProcess::start(&judge).expect("there is a shell")
    }

    fn describe(result: Result<Decision, NoVerdict>) -> String {
        match result {
            Ok(Decision::Pass(_)) => "pass".to_owned(),
            Ok(Decision::Fail(message)) => format!("fail: {}", message.join("|")),
            Err(NoVerdict::Broken(text)) => text,
            Err(NoVerdict::Timeout) => "timeout".to_owned(),
        }
    }

    #[test]
    fn an_exit_code_is_a_verdict_only_if_the_judge_has_worked() {
        for (script, expected) in [
            ("cat", "pass"),
            ("cat /dev/stdin; sleep 600 &", "pass"),
            (r"read a; printf 'one\r\n\ntwo'; echo warning >&2; exit 1", "fail: one|two|warning"),
            ("read a; echo wrong >&2; exit 1", "fail: wrong"),
            ("cat; echo event 2: wrong >&2; exit 1", "fail: first|second|event 2: wrong"),
            ("cat; echo AssertionError: event 2: wrong >&2; exit 1", "fail: event 2: wrong"),
            (
                "cat; echo fail 2",
                "printed `fail`, but exited with 0; it may need `judge-stays-alive`: fail 2",
            ),
            ("true", "ended (exit status: 0) before it read its input"),
            ("read a", "passed a run without reading all of it"),
            (
                "echo no module; exit 1",
                "ended (exit status: 1) before it read its input: no module",
            ),
            ("read a; exit 1", "exited with 1, but printed no message"),
            ("read a; echo oops; exit 2", "ended without a verdict (exit status: 2): oops"),
            ("read a; kill -9 $$", "ended without a verdict (signal: 9 (SIGKILL))"),
            (
                r"cat; printf 'Traceback (most recent call last):\nKeyError: 1\n' >&2; exit 1",
                "crashed: KeyError: 1",
            ),
        ] {
            assert_eq!(describe(start(script).judge_only_run(RUN)), expected, "{script}");
        }
    }

    #[test]
    fn a_long_run_does_not_block_a_judge_that_prints_or_does_not_read() {
        let run = RUN.repeat(20_000);
        assert_eq!(describe(start("cat").judge_only_run(&run)), "pass");
        assert!(describe(start("true").judge_only_run(&run)).ends_with("before it read its input"));
        let mut stuck = start("sleep 600");
        stuck.timeout = Duration::from_millis(1);
        assert_eq!(describe(stuck.judge_only_run(&run)), "timeout");
    }

    #[test]
    fn a_judge_that_stays_alive_names_the_last_event_of_each_run() {
        let mut judge = start(
            "read a; echo pass 2; read b; echo wrong; echo fail 3; read c; echo pass; read d; exit 1",
        );
        let verdicts = [2, 3, 4, 5].map(|last| describe(judge.judge_next_run("run\n", last)));
        let expected = [
            "pass",
            "fail: wrong",
            "printed `pass`; expected `pass 4` or `fail 4`",
            "ended (exit status: 1) before `pass 5` or `fail 5`",
        ];
        assert_eq!(verdicts, expected);
    }
}
