//! Parses the timestamps of events, and notices if they contradict the order of the lines.

use super::syntax::{Form, plain_decimal};
use jiff::civil::Date;

/// Billionths of the file's unit of time. Only the order of timestamps matters.
pub(super) type Timestamp = i128;

const UNIT: Timestamp = 1_000_000_000;

const EPOCH: Date = Date::constant(1970, 1, 1);

/// Stands for the timestamp of an event that has none.
pub(super) const MISSING: Timestamp = Timestamp::MIN;

/// Parses a number, a duration such as `1.5 s`, or a time as in RFC 3339.
pub(super) fn parse(form: Form<'_>) -> Option<Timestamp> {
    if let Some(number) = form.integer() {
        return Some(Timestamp::from(number) * UNIT);
    }
    let text = form.raw().trim();
    let amount = text.trim_end_matches(char::is_alphabetic);
    let nanos = match &*text[amount.len()..].to_ascii_lowercase() {
        _ if text.contains(':') => return parse_date_time(text),
        "" | "s" | "sec" => UNIT,
        "ns" => 1,
        "us" | "µs" => 1_000,
        "ms" => 1_000_000,
        "min" => 60 * UNIT,
        _ => return None,
    };
    Some(billionths(amount.trim_end())?.checked_mul(nanos)? / UNIT)
}

fn billionths(number: &str) -> Option<Timestamp> {
    let number = plain_decimal(number)?;
    let (whole, fraction) = number.split_once('.').unwrap_or((&number, ""));
    format!("{whole}{fraction:0<9.9}").parse().ok()
}

/// Parses `2026-01-01T10:00:00.5+01:00`. The date, the fraction and the zone are optional.
pub(super) fn parse_date_time(text: &str) -> Option<Timestamp> {
    let number = |text: &str| text.parse::<u16>().ok().map(Timestamp::from);
    let (days, time) = match text.as_bytes() {
        [_, _, _, _, b'-' | b'/', _, _, b'-' | b'/', _, _, b'T' | b't' | b' ', ..] => {
            let year = text[..4].parse().ok()?;
            let date = Date::new(year, text[5..7].parse().ok()?, text[8..10].parse().ok()?).ok()?;
            (Timestamp::from(date.duration_since(EPOCH).as_hours() / 24), &text[11..])
        }
        _ => (0, text),
    };
    let (time, zone) = time.split_at(time.find(['Z', 'z', '+', '-', ' ']).unwrap_or(time.len()));
    let offset = match zone.split_whitespace().next().unwrap_or("Z") {
        "Z" | "z" | "UTC" | "GMT" => 0,
        zone => {
            let digits =
                number(&format!("{:0<4}", zone.strip_prefix(['+', '-'])?.replace(':', "")))?;
            (digits / 100 * 60 + digits % 100) * if zone.starts_with('-') { -1 } else { 1 }
        }
    };
    let mut parts = time.splitn(3, ':');
    let minutes = (days * 24 + number(parts.next()?)?) * 60 + number(parts.next()?)? - offset;
    billionths(&parts.next().unwrap_or("0").replace(',', "."))?.checked_add(minutes * 60 * UNIT)
}

/// Compares the timestamps of a file with the order of its lines.
#[derive(Clone, Copy, Default, Debug)]
pub struct TimeOrder {
    latest_call: Option<Timestamp>,
    latest_answer: Option<Timestamp>,
    /// Whether the current line holds a whole operation that began before one above it.
    is_unsorted: bool,
    /// The first call that happened before an answer above it. The lines then demand an order that
    /// the timestamps do not, so a failure by the lines may be wrong.
    pub early_call: Option<usize>,
    /// The first answer that happened before a call above it. The timestamps then demand an order
    /// that the lines do not, so a pass by the lines may be wrong.
    pub early_answer: Option<usize>,
}

impl TimeOrder {
    /// Whether any call had a timestamp.
    #[must_use]
    pub const fn has_timestamps(&self) -> bool {
        self.latest_call.is_some()
    }

    /// The first line that its timestamp contradicts.
    #[must_use]
    pub fn contradiction(&self) -> Option<usize> {
        self.early_call.into_iter().chain(self.early_answer).min()
    }

    /// Lines decide between equal times, unless each holds a whole operation (`is_interval`).
    pub(super) fn add_call(&mut self, time: Timestamp, line: usize, is_interval: bool) {
        if Some(time) < self.latest_answer || (is_interval && Some(time) == self.latest_answer) {
            self.early_call.get_or_insert(line);
        }
        self.is_unsorted = is_interval && Some(time) < self.latest_call;
        self.latest_call = self.latest_call.max(Some(time));
    }

    pub(super) fn add_answer(&mut self, time: Timestamp, line: usize) {
        if Some(time) < self.latest_call || (self.is_unsorted && Some(time) == self.latest_call) {
            self.early_answer.get_or_insert(line);
        }
        self.latest_answer = self.latest_answer.max(Some(time));
    }
}
