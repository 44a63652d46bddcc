//! Labels the messages between programs for the timeline of a report. A label is made from the text that the
//! record has, which may be cut off.

use schism_recording::trace::MessageLabel;
use serde_json::Value;

/// The label of a packet, or of a piece of data that has passed the proxy.
pub(crate) fn label_packet(text: &str) -> MessageLabel {
    // Readable data follows the name of its protocol, as in `TCP Redis: PING (32774>6379)`.
    MessageLabel { text: text.to_owned(), has_data: text.contains(": ") }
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
