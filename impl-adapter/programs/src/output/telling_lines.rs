//! Chooses the lines of a node's output that say why it has ended.
//!
//! The reason is seldom in the last lines: a backtrace, a dump of registers or the messages of a shutdown follow
//! it. So the choice has the lines that announce a fatal event, the errors before them, the innermost frames of
//! the backtrace, and the last lines of other kinds.

use std::collections::BTreeSet;

/// An output with no more lines is shown whole.
const WHOLE_MAX: usize = 8;
/// The reason is looked for in this number of lines at the end, without backtraces.
const SEARCHED_MAX: usize = 1_000;
/// A program that exits by itself has printed the reason among this number of lines at the end.
const RECENT_MAX: usize = 20;
/// Parts of the functions through which all ends of a program pass.
const GENERAL_FRAMES: [&str; 9] =
    ["panic", "runtime.", "zap", "log.", "logrus", "java.", "rust_", "abort", "raise"];
const FRAMES_MAX: usize = 6;
const ERRORS_MAX: usize = 2;
/// A longer line loses its middle.
const LENGTH_MAX: usize = 4_000;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum LineKind {
    /// It announces a crash, a panic or an exception.
    Fatal,
    Error,
    /// It names a function of a backtrace.
    Frame,
    /// An empty line, a register, or the source of a frame.
    Filler,
    Other,
}

/// The chosen lines, with `...` in place of others.
pub(super) fn telling_lines(output: &str) -> String {
    let lines: Vec<&str> = output.trim_matches('\n').lines().collect();
    let chosen = if lines.len() <= WHOLE_MAX { (0..lines.len()).collect() } else { choose(&lines) };
    let mut text = Vec::new();
    let mut next = None;
    for index in chosen.into_iter().filter(|index| !lines[*index].trim().is_empty()) {
        let has_text = |from: usize| lines[from..index].iter().any(|line| !line.trim().is_empty());
        text.extend(next.is_some_and(has_text).then(|| "...".to_owned()));
        text.push(without_middle(lines[index]));
        next = Some(index + 1);
    }
    text.extend(next.is_some_and(|next| next < lines.len()).then(|| "...".to_owned()));
    text.join("\n")
}

/// The last line that announces an error or a fatal event.
pub(super) fn last_error(output: &str) -> Option<&str> {
    let is_error = |line: &&str| matches!(classify("", line), LineKind::Fatal | LineKind::Error);
    output.lines().rev().take(SEARCHED_MAX).find(is_error)
}

/// Whether a backtrace, in the form of any language, is among the last things that a program has printed.
pub(super) fn ends_with_backtrace(output: &str) -> bool {
    /// Runtimes add the message, the fields of the exception or their own version.
    const LATER_MAX: usize = 10;
    // Python draws a margin around an exception group.
    let is_in_group = |line: &str| line.trim_start().strip_prefix('|').is_some_and(is_python_frame);
    let lines = output.lines().rev().filter(|line| classify("", line) != LineKind::Filler);
    lines.take(LATER_MAX + 1).any(|line| is_frame(line) || is_in_group(line))
}

/// The message with which a program has ended, and the function in which it did; `None` if no line seems to say that.
/// A program that a signal has ended may have printed a long report since, or nothing at all.
pub(super) fn last_words(output: &str, is_by_signal: bool) -> Option<String> {
    let lines: Vec<&str> = output.lines().collect();
    let kinds = classify_all(&lines);
    let messages = || {
        (0..lines.len())
            .rev()
            .filter(|index| !matches!(kinds[*index], LineKind::Frame | LineKind::Filler))
    };
    let latest = |kind, count| messages().take(count).find(|index| kinds[*index] == kind);
    let text = |index: usize| lines[index].replace(char::is_numeric, "");
    // A line that the program prints again and again belongs to its usual work.
    let is_new = |last: &usize| {
        messages().skip(1).take(SEARCHED_MAX).all(|other| text(other) != text(*last))
    };
    let reason = match is_by_signal {
        true => messages()
            .take(SEARCHED_MAX)
            .find(|index| kinds[*index] == LineKind::Fatal && !has_low_level(lines[*index]))?,
        false => latest(LineKind::Fatal, RECENT_MAX)
            .or_else(|| latest(LineKind::Error, RECENT_MAX))
            .or_else(|| messages().next().filter(is_new))?,
    };
    let mut words = lines[reason].trim().to_owned();
    if let Some(next) = lines
        .get(reason + 1)
        .filter(|_| words.ends_with([':', '=']) && kinds[reason + 1] != LineKind::Frame)
    {
        words = format!("{words} {next}");
    }
    let frames = innermost_frames(&lines, &kinds, reason)
        .into_iter()
        .filter(|index| kinds[*index] == LineKind::Frame);
    let is_own = |frame: &&str| !GENERAL_FRAMES.iter().any(|part| frame.contains(part));
    let frame = frames.map(|index| lines[index].trim()).find(is_own).map(|frame| {
        match frame.rsplit_once('(') {
            // The number of arguments that Go prints depends on their values.
            Some((function, _)) if frame.ends_with(')') => function,
            _ => frame,
        }
    });
    Some(frame.map_or(words.clone(), |frame| format!("{words} | {frame}")))
}

/// Whether the program itself has marked a line as harmless.
fn has_low_level(line: &str) -> bool {
    let words = line.split(|letter: char| !letter.is_alphabetic()).filter(|word| word.len() > 1);
    words.take(3).any(|word| ["info", "debug", "trace"].contains(&&*word.to_lowercase()))
}

fn classify_all(lines: &[&str]) -> Vec<LineKind> {
    let before = [""].into_iter().chain(lines.iter().copied());
    before.zip(lines).map(|(before, line)| classify(before, line)).collect()
}

fn choose(lines: &[&str]) -> BTreeSet<usize> {
    let kinds = classify_all(lines);
    let is_message = |index: &usize| !matches!(kinds[*index], LineKind::Frame | LineKind::Filler);
    let messages: Vec<usize> = (0..lines.len()).filter(is_message).collect();
    let messages = &messages[messages.len().saturating_sub(SEARCHED_MAX)..];
    // Of lines that differ only in their numbers, the last one stands for all. The latest comes first.
    let distinct = |kind: LineKind| {
        let mut seen = BTreeSet::new();
        let of_kind = messages.iter().rev().copied().filter(|index| kinds[*index] == kind);
        let is_new = |index: &usize| seen.insert(lines[*index].replace(char::is_numeric, ""));
        of_kind.filter(is_new).collect::<Vec<usize>>()
    };
    let (fatal, errors) = (distinct(LineKind::Fatal), distinct(LineKind::Error));
    let mut chosen: BTreeSet<usize> = fatal.iter().take(3).chain(fatal.last()).copied().collect();
    // A message can continue on the next line, or come right before the word that it was fatal.
    for index in chosen.clone() {
        chosen.extend(Some(index + 1).filter(|next| *next < lines.len()).filter(is_message));
    }
    let first = fatal.last().copied().unwrap_or(lines.len());
    chosen.extend(messages.iter().rfind(|index| **index < first));
    chosen.extend(errors.iter().filter(|index| **index < first).take(ERRORS_MAX));
    chosen.extend(errors.first());
    chosen.extend(messages.iter().rev().take(if fatal.is_empty() { 5 } else { 2 }));
    let reason = fatal.first().or(errors.first()).or(messages.last());
    chosen.extend(innermost_frames(lines, &kinds, reason.copied().unwrap_or_default()));
    chosen
}

/// The first frames after the line with the reason. Python prints them before it, and the innermost one last.
fn innermost_frames(lines: &[&str], kinds: &[LineKind], reason: usize) -> Vec<usize> {
    let is_frame = |index: &usize| kinds[*index] == LineKind::Frame;
    let is_backtrace = |index: &usize| matches!(kinds[*index], LineKind::Frame | LineKind::Filler);
    let above = (0..reason).rev().take_while(is_backtrace).find(is_frame);
    match above.filter(|index| is_python_frame(lines[*index])) {
        Some(innermost) => (innermost..reason).take(2).collect(),
        None => {
            let below = (reason..lines.len()).skip_while(|index| !is_frame(index));
            below.take_while(is_backtrace).filter(is_frame).take(FRAMES_MAX).collect()
        }
    }
}

fn is_python_frame(line: &str) -> bool {
    line.trim_start().starts_with("File \"") && line.contains("\", line ")
}

/// Whether a line has the form that gdb, glibc, Rust, Go, Java, Node or Python give to a frame.
fn is_frame(line: &str) -> bool {
    let text = line.trim();
    let is_indented = line.starts_with(' ');
    let (first, rest) = text.split_once(' ').unwrap_or((text, ""));
    let is_number = |word: &str| !word.is_empty() && word.bytes().all(|byte| byte.is_ascii_digit());
    let is_go_call = !is_indented && text.ends_with(')') && {
        let name = text.split('(').next().unwrap_or_default();
        !name.contains(' ') && (name.contains('.') || name == "panic")
    };
    is_python_frame(line)
        || is_go_call
        || first.strip_prefix('#').is_some_and(is_number)
        || (is_indented && first.strip_suffix(':').is_some_and(is_number))
        || (is_indented && matches!(first, "at" | "from" | "@") && !rest.is_empty())
        || (text.ends_with(']') && text.contains("[0x"))
        || text.contains("\"msg\":\"Frame\"")
}

fn classify(before: &str, line: &str) -> LineKind {
    const FATAL: [&str; 12] = [
        "fatal",
        "panic",
        "panicked",
        "critical",
        "crit",
        "crashed",
        "aborted",
        "aborting",
        "assertion",
        "segmentation",
        "sigsegv",
        "sigabrt",
    ];
    const ERRORS: [&str; 9] =
        ["error", "err", "severe", "failed", "cannot", "can't", "unable", "corrupt", "corrupted"];
    let text = line.trim();
    let first = text.split(' ').next().unwrap_or_default();
    let is_register = first.len() <= 8
        && text[first.len()..].trim_start().starts_with("0x")
        && text.split_whitespace().count() <= 3;
    if is_frame(line) {
        return LineKind::Frame;
    }
    if !text.contains(char::is_alphanumeric)
        || is_register
        // Node.js quotes the line of its own source that has thrown.
        || (before.starts_with("node:") && line.starts_with(' '))
        || (line.starts_with(' ') && (is_python_frame(before) || text.contains(".go:")))
        || ["goroutine ", "created by ", "... ", "Traceback (", "stack backtrace:"]
            .iter()
            .any(|start| text.starts_with(start))
    {
        return LineKind::Filler;
    }
    let words = || text.split(|c: char| !c.is_alphanumeric() && !"'_".contains(c));
    let has =
        |known: &[&str]| words().any(|word| known.iter().any(|it| word.eq_ignore_ascii_case(it)));
    let is_exception = |word: &str| {
        word.ends_with("Exception") || word.strip_suffix("Error").is_some_and(|it| !it.is_empty())
    };
    // Some logs give the level as one letter: `F> `, `F0131 ` or `"s":"F"`.
    let has_level = |letter: char| {
        text.contains(&format!(" {letter}> "))
            || text.contains(&format!("\"s\":\"{letter}\""))
            || first
                .strip_prefix(letter)
                .is_some_and(|date| date.len() == 4 && date.parse::<u16>().is_ok())
    };
    if has(&FATAL)
        || has_level('F')
        || words().any(is_exception)
        || text.starts_with("terminate called")
    {
        LineKind::Fatal
    } else if has(&ERRORS) || has_level('E') {
        LineKind::Error
    } else {
        LineKind::Other
    }
}

fn without_middle(line: &str) -> String {
    let length = line.chars().count();
    if length <= LENGTH_MAX {
        return line.to_owned();
    }
    let start: String = line.chars().take(LENGTH_MAX / 2).collect();
    let end: String = line.chars().skip(length - LENGTH_MAX / 2).collect();
    format!("{start} ... {end}")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The lines that are chosen if `line` is repeated in place of the `@` in an output.
    fn chosen(output: &str, line: fn(usize) -> String) -> Vec<String> {
        let lines: Vec<String> = (0..200).map(line).collect();
        let output = format!("starting\nready\n{}", output.replace('@', &lines.join("\n")));
        telling_lines(&output).lines().map(str::to_owned).collect()
    }

    #[test]
    fn the_signal_and_the_innermost_frames_are_shown_without_the_registers() {
        let output = "Segmentation fault\n  addr: (nil)\n  rax 0x0 0\n  rbx 0x1 1\n@";
        let lines = chosen(output, |depth| format!("#{depth}  0x55 in f+1"));
        assert_eq!(
            lines[..5],
            ["ready", "Segmentation fault", "  addr: (nil)", "...", "#0  0x55 in f+1"]
        );
        assert_eq!(lines[9..], ["#5  0x55 in f+1", "..."]);
    }

    #[test]
    fn a_panic_is_not_buried_under_goroutines() {
        let routine = |n| format!("\ngoroutine {n} [running]:\nmain.f(0x{n})\n /src/a.go:1 +0x1d");
        let lines = chosen("panic: index 5 is out of range\n@", routine);
        assert_eq!(lines[..4], ["ready", "panic: index 5 is out of range", "...", "main.f(0x0)"]);
    }

    #[test]
    fn the_root_of_a_chain_of_exceptions_is_shown() {
        let output =
            "a.StartException: no\n@\nCaused by: java.io.EOFException: epoch\n@\n ... 3 more";
        let lines = chosen(output, |depth| format!(" at a.B.f(B.java:{depth})"));
        let expected = ["a.StartException: no", "...", "Caused by: java.io.EOFException: epoch"];
        assert_eq!(lines[1..4], expected);
        assert_eq!(lines[4], " at a.B.f(B.java:0)");
    }

    #[test]
    fn a_traceback_is_shown_from_its_end() {
        let frame = |n| format!("  File \"a.py\", line {n}, in f\n    raise_error()");
        let lines = chosen("Traceback (most recent call last):\n@\nKeyError: 'k'", frame);
        let expected =
            ["...", "  File \"a.py\", line 199, in f", "    raise_error()", "KeyError: 'k'"];
        assert_eq!(lines[1..], expected);
    }

    #[test]
    fn last_words_are_the_reason_and_its_place_but_no_usual_line() {
        let go = "error: no peer\npanic: index 5\n\ngoroutine 1 [running]:\npanic({0x1})\n /a.go:1 +0x1\nmain.(*T).f(0x1, {0x2})\n /b.go:2 +0x1";
        for (output, is_by_signal, expected) in [
            (go, false, Some("panic: index 5 | main.(*T).f")),
            (
                "  File \"a.py\", line 3, in f\n    g()\nKeyError: 'k'",
                false,
                Some("KeyError: 'k' | File \"a.py\", line 3, in f"),
            ),
            (
                "thread 'main' panicked at a.rs:1:2:\nno vote\nnote: run with",
                false,
                Some("thread 'main' panicked at a.rs:1:2: no vote"),
            ),
            (
                "node:internal/process/promises:391\n    triggerUncaughtException(err, true);\n    ^\n\nError: no bank\n    at pay (a.js:1:2)",
                false,
                Some("Error: no bank | at pay "),
            ),
            ("cannot open the key\nshutting down", false, Some("cannot open the key")),
            ("serving\nthe marker is gone", false, Some("the marker is gone")),
            ("request 1\nrequest 2", false, None),
            ("cannot reach n2", true, None),
            ("12:00 INFO critical section timeout is 5s", true, None),
        ] {
            assert_eq!(last_words(output, is_by_signal).as_deref(), expected);
        }
    }

    #[test]
    fn an_error_is_not_buried_under_a_shutdown() {
        let lines = chosen("[error] the id is empty\n@", |n| format!("closing part {n}"));
        assert_eq!(lines[..3], ["[error] the id is empty", "...", "closing part 195"]);
    }
}
