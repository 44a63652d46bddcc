//! Labels the messages between programs for the timeline of a report. A label is made from the text that the
//! record has, which may be cut off.

use schism::trace::MessageLabel;
use serde_json::Value;

/// The label of a packet, or of a piece of data that has passed the proxy.
pub(crate) fn label_packet(text: &str) -> MessageLabel {
    // Of binary data, the record has only the size, as in `TCP 80 bytes (32774>20101)`. A single byte is often
    // printable by chance.
    let words: Vec<&str> = text.split([' ', ',']).collect();
    let is_readable = |words: &[&str]| match words {
        ["TCP" | "UDP", size, "bytes"] => size.parse::<u64>().is_err(),
        ["TCP" | "UDP", first, next] => first.len() > 1 || !next.starts_with('('),
        _ => false,
    };
    MessageLabel { text: text.to_owned(), has_data: words.windows(3).any(is_readable) }
}

/// The label of a Maelstrom message: its type and the fields of its body, as in `write key=2 value=6`.
pub(crate) fn label_json(text: &str) -> MessageLabel {
    if !text.starts_with('{') {
        return label_packet(text);
    }
    let whole = serde_json::from_str::<Value>(text).ok().and_then(|message| {
        let body = message["body"].as_object()?;
        let kind = body.get("type")?.as_str()?.to_owned();
        let is_shown = |name: &str| !matches!(name, "type" | "msg_id" | "in_reply_to");
        let fields = body.iter().filter(|(name, _)| is_shown(name));
        Some(fields.fold(kind, |label, (name, value)| format!("{label} {name}={value}")))
    });
    let start = || text.split_once("\"body\":").map_or(text, |(_, body)| body).trim().to_owned();
    MessageLabel { text: whole.unwrap_or_else(start), has_data: true }
}

#[cfg(test)]
mod tests {
    use super::label_packet;

    #[test]
    fn only_readable_data_is_evidence() {
        for text in ["TCP 80 bytes (1>2)", "UDP 9 bytes (1>2)", "TCP 0 (1>2)", "SYN (1>2)"] {
            assert!(!label_packet(text).has_data, "{text}");
        }
        for text in ["TCP +OK (1>2)", "TCP 7 of 9 (1>2)", "TCP 80 bytes (1>2), TCP PING (1>2)"] {
            assert!(label_packet(text).has_data, "{text}");
        }
    }
}
