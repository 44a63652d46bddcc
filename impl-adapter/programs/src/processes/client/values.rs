//! Writes and reads the values of `put` and `get`. A value is a number, which may be padded: `42:1000:xkq...` has
//! 1,000 bytes, and its letters follow from the number. So a read shows whether all of it was stored.

use super::{RequestError, Result, excerpt};
use schism::seed::Seed;
use std::sync::LazyLock;

/// The letters repeat after this many, which is more than fast compressors look back.
const PERIOD: usize = 70_001;

static LETTERS: LazyLock<String> = LazyLock::new(|| {
    let mut draws = Seed(0).draws();
    (0..PERIOD).map(|_| char::from(b'a' + draws.below(26) as u8)).collect()
});

tokio::task_local! {
    static VALUE_SIZE: u32;
}

/// Runs a request whose value is padded to this size.
pub(in crate::processes) async fn with_value_size<R>(
    size: u32,
    request: impl Future<Output = R>,
) -> R {
    VALUE_SIZE.scope(size, request).await
}

/// The text that the present request stores for a number.
pub(super) fn format_value(number: i64) -> String {
    pad(number, VALUE_SIZE.try_with(|size| *size as usize).unwrap_or(0))
}

fn pad(number: i64, size: usize) -> String {
    let mut text = format!("{number}:{size}:");
    if text.len() > size {
        return number.to_string();
    }
    let mut start = number.unsigned_abs() as usize % PERIOD;
    while text.len() < size {
        text.push_str(&LETTERS[start..PERIOD.min(start + size - text.len())]);
        start = 0;
    }
    text
}

/// Parses a stored value.
pub(super) fn parse_number(bytes: impl AsRef<[u8]>) -> Result<i64> {
    let bytes = bytes.as_ref().trim_ascii();
    let mut parts = bytes.splitn(3, |byte| *byte == b':').map(|part| str::from_utf8(part).ok());
    let number = parts.next().flatten().and_then(|text| text.trim().parse().ok());
    let size =
        parts.next().map(|text| text?.parse().ok().filter(|size| *size <= super::ANSWER_MAX));
    match (number, size) {
        (Some(number), None) => Ok(number),
        (Some(number), Some(Some(size))) => {
            let whole = pad(number, size);
            if whole.as_bytes() == bytes {
                return Ok(number);
            }
            let same = whole.bytes().zip(bytes).take_while(|(own, other)| own == *other).count();
            let length = bytes.len();
            Err(RequestError::Garbage(format!(
                "{number}:{size}:... in {length} bytes, wrong from byte {same} on"
            )))
        }
        _ => Err(RequestError::Garbage(excerpt(bytes))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_padded_value_is_read_only_if_it_is_whole() {
        assert_eq!([pad(42, 0), pad(42, 4)], ["42", "42"]);
        let mut text = pad(42, 200_000);
        assert_eq!((text.len(), parse_number(&text)), (200_000, Ok(42)));
        text.replace_range(4_096..4_097, "\0");
        let error = |text: &str| Err(RequestError::Garbage(format!("42:200000:... in {text} on")));
        assert_eq!(parse_number(&text), error("200000 bytes, wrong from byte 4096"));
        assert_eq!(parse_number(&text[..100]), error("100 bytes, wrong from byte 100"));
    }
}
