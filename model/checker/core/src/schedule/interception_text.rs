//! Parses and writes the step `intercept`.

use super::lexer::{Line, Result, ordinal_ending};
use super::parse_step::{duration_after, nth, target};
use super::write::duration_text;
use crate::fault::{Caller, Fault, Interception, ReplyLoss, ReplyPart, ServerError, Target};
use schism_history::numbers::format_count;
use std::fmt;

const FAULTS: [&str; 12] = [
    "reset", "cut", "hold", "delay", "lose", "pause", "crash", "close", "stall", "trickle",
    "refuse", "fail",
];

/// Parses the `the 2nd reply of n2 to n1 and cut for 30s midway on COMMIT` after `intercept`.
pub(super) fn interception(line: &mut Line) -> Result<Fault> {
    let nth = nth(line)?;
    line.expect(&["reply"])?;
    let server = line.take_if("of").then(|| target(line)).transpose()?;
    let caller = if !line.take_if("to") {
        Caller::AnyNode
    } else if line.take_if("clients") {
        Caller::Clients
    } else {
        Caller::Node(target(line)?)
    };
    line.expect(&["and"])?;
    if let ("pause" | "crash", None) = (line.peek(), &server) {
        let word = line.peek();
        return Err(
            line.error(format!("a {word} needs the node that replies, as in `reply of n2`"))
        );
    }
    let loss = loss(line)?;
    let part = match loss.can_follow_part() {
        true if line.take_if("midway") => Some(ReplyPart::Midway),
        true if line.take_if("after") => Some(ReplyPart::Bytes(bytes(line)?)),
        _ => None,
    };
    let request = line.take_if("on").then(|| line.as_written(line.rest()).to_owned());
    match &request {
        Some(text) if text.is_empty() => return Err(line.expected("a request such as COMMIT")),
        Some(text) => line.take(text),
        None => {}
    }
    Ok(Fault::Intercept(Box::new(Interception { nth, server, caller, request, loss, part })))
}

fn loss(line: &mut Line) -> Result<ReplyLoss> {
    let word = line.peek();
    if !FAULTS.contains(&word) {
        return Err(line.unknown("fault", &FAULTS));
    }
    line.take(word);
    Ok(match word {
        "reset" => ReplyLoss::Reset,
        "cut" => ReplyLoss::Cut(duration_after(line, "for")?),
        "hold" => ReplyLoss::Hold(duration_after(line, "for")?),
        "delay" => ReplyLoss::Delay(duration_after(line, "for")?),
        "lose" => ReplyLoss::Lose(duration_after(line, "for")?),
        "pause" => ReplyLoss::Pause(duration_after(line, "for")?),
        "crash" => ReplyLoss::Crash,
        "close" => ReplyLoss::Close,
        "stall" if line.take_if("forever") => ReplyLoss::Abandon,
        "stall" => ReplyLoss::Stall(duration_after(line, "for")?),
        "trickle" => {
            ReplyLoss::Trickle { bytes: bytes(line)?, every: duration_after(line, "every")? }
        }
        verb => match (server_error(line, verb)?, line.peek()) {
            (error, "for") => ReplyLoss::LastingError(error, duration_after(line, "for")?),
            (error, _) => ReplyLoss::Error(error),
        },
    })
}

/// Parses the `with 503` after `refuse` or `fail`.
fn server_error(line: &mut Line, verb: &str) -> Result<ServerError> {
    line.expect(&["with"])?;
    let word = line.peek();
    match ServerError::ALL.into_iter().find(|it| it.word().eq_ignore_ascii_case(word)) {
        Some(error) if error.verb() == verb => {
            line.take(word);
            Ok(error)
        }
        Some(error) => {
            let (word, verb) = (error.word(), error.verb());
            let time = if error.is_refusal() { "before" } else { "after" };
            Err(line.error(format!("{word} comes {time} the effect: write `{verb} with {word}`")))
        }
        None => {
            let known = ServerError::ALL.into_iter().filter(|it| it.verb() == verb);
            Err(line.unknown("error", &Vec::from_iter(known.map(ServerError::word))))
        }
    }
}

/// Parses `100 bytes`.
fn bytes(line: &mut Line) -> Result<u32> {
    let zero = line.error("expected at least 1 byte");
    let count = line.number("a number of bytes", u32::MAX.into())? as u32;
    if !line.take_if("byte") {
        line.expect(&["bytes"])?;
    }
    if count == 0 { Err(zero) } else { Ok(count) }
}

/// The inverse of [`bytes`].
fn bytes_text(count: u32) -> String {
    format_count(count.into(), "byte").replace(',', "")
}

impl fmt::Display for Interception {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "intercept the {}{} reply", self.nth, ordinal_ending(self.nth))?;
        self.server.iter().try_for_each(|server| write!(f, " of {server}"))?;
        match &self.caller {
            Caller::AnyNode => {}
            Caller::Node(Target::Role(role)) if role == "clients" => write!(f, " to the {role}")?,
            Caller::Node(node) => write!(f, " to {node}")?,
            Caller::Clients => f.write_str(" to clients")?,
        }
        match self.loss {
            ReplyLoss::Reset => f.write_str(" and reset")?,
            ReplyLoss::Cut(lasts) => write!(f, " and cut for {}", duration_text(lasts))?,
            ReplyLoss::Hold(lasts) => write!(f, " and hold for {}", duration_text(lasts))?,
            ReplyLoss::Delay(lasts) => write!(f, " and delay for {}", duration_text(lasts))?,
            ReplyLoss::Lose(lasts) => write!(f, " and lose for {}", duration_text(lasts))?,
            ReplyLoss::Pause(lasts) => write!(f, " and pause for {}", duration_text(lasts))?,
            ReplyLoss::Crash => f.write_str(" and crash")?,
            ReplyLoss::Close => f.write_str(" and close")?,
            ReplyLoss::Abandon => f.write_str(" and stall forever")?,
            ReplyLoss::Stall(lasts) => write!(f, " and stall for {}", duration_text(lasts))?,
            ReplyLoss::Trickle { bytes, every } => {
                write!(f, " and trickle {} every {}", bytes_text(bytes), duration_text(every))?;
            }
            ReplyLoss::Error(error) => write!(f, " and {} with {}", error.verb(), error.word())?,
            ReplyLoss::LastingError(error, lasts) => {
                write!(
                    f,
                    " and {} with {} for {}",
                    error.verb(),
                    error.word(),
                    duration_text(lasts)
                )?;
            }
        }
        match self.part {
            Some(ReplyPart::Midway) => f.write_str(" midway")?,
            Some(ReplyPart::Bytes(count)) => write!(f, " after {}", bytes_text(count))?,
            None => {}
        }
        self.request.iter().try_for_each(|request| write!(f, " on {request}"))
    }
}

#[cfg(test)]
mod tests {
    use crate::schedule::Schedule;
    use schism_history::spec::kv::Op;

    fn parse(fault: &str) -> Result<String, String> {
        let text = format!("nodes 2 quiet; @0ms intercept the 1st reply of n2 and {fault}");
        let schedule = text.parse::<Schedule<Op>>().map_err(|error| error.to_string())?;
        Ok(schedule.steps[0].action.to_string())
    }

    #[test]
    fn each_form_is_written_as_it_is_read() {
        for fault in [
            "close",
            "close midway on GET /a/*",
            "crash after 1 byte",
            "reset after 20000 bytes",
            "stall for 70s midway",
            "stall forever midway",
            "trickle 3 bytes every 5ms on GET",
            "refuse with OOM on SET",
            "refuse with serialization-failure on COMMIT",
            "refuse with 503 for 70s on PUT /a",
            "fail with DEADLINE_EXCEEDED",
        ] {
            assert_eq!(parse(fault), Ok(format!("intercept the 1st reply of n2 and {fault}")));
        }
    }

    #[test]
    fn a_wrong_form_is_explained() {
        for (fault, error) in [
            ("refuse with 500", "500 comes after the effect: write `fail with 500`"),
            ("fail with 503", "503 comes before the effect: write `refuse with 503`"),
            ("refuse with deadlok", "deadlock"),
            ("trickle 0 bytes every 1ms", "expected at least 1 byte"),
            ("fail with 500 midway", "expected the end of the line"),
        ] {
            let found = parse(fault).expect_err("it is invalid");
            assert!(found.contains(error), "{found}");
        }
    }
}
