//! Finds the assertions in the text that a program has written, and reads their fields.
//!
//! Scripts and some SDKs write text that is nearly JSON, such as `nan` in details or a line without its last brace.
//! So this only splits the object after [`KEY`] into fields. It ignores the text around that object, and does not
//! interpret the details.

use std::collections::BTreeMap;

const KEY: &str = "antithesis_assert";
/// A field that each assertion has. It shows one whose key is missing or misspelt.
const TYPE_FIELD: &str = "assert_type";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum AssertType {
    Always,
    Sometimes,
    Reachability,
}

/// The fields of a message that matter here.
pub(super) struct Assertion {
    pub assert_type: AssertType,
    pub message: String,
    pub id: String,
    /// `false` if the message only declares the assertion.
    pub is_hit: bool,
    pub must_hit: bool,
    condition: bool,
    /// As the program wrote them; empty if there are none.
    pub details: String,
    pub file: String,
    pub line: Option<u64>,
}

/// The first assertion of a text.
pub(super) enum Found {
    /// There is no whole one. More text may complete the part that begins at this position.
    Unfinished(usize),
    /// Its text, the position of the rest, and its fields or the reason why they cannot be read.
    Whole { text: String, end: usize, assertion: Result<Assertion, String> },
}

/// The text of each value, by the name of its field.
type Fields<'a> = BTreeMap<&'a str, &'a str>;

fn position(bytes: &[u8], word: &str) -> Option<usize> {
    bytes.windows(word.len()).position(|window| window == word.as_bytes())
}

pub(super) fn has_key(bytes: &[u8]) -> bool {
    position(bytes, KEY).is_some()
}

pub(super) fn mentions_assertion(bytes: &[u8]) -> bool {
    has_key(bytes) || position(bytes, TYPE_FIELD).is_some()
}

pub(super) fn find(bytes: &[u8]) -> Found {
    let line_start =
        |at: usize| bytes[..at].iter().rposition(|it| *it == b'\n').map_or(0, |it| it + 1);
    let whole = |start: usize, end, assertion| {
        let text = String::from_utf8_lossy(&bytes[line_start(start)..end]).into_owned();
        Found::Whole { text, end, assertion }
    };
    let wrong_line = |at: usize, reason: String| match position(&bytes[at..], "\n") {
        Some(length) => whole(at, at + length + 1, Err(reason)),
        None => Found::Unfinished(line_start(at)),
    };
    let key = position(bytes, KEY);
    if let Some(field) = position(&bytes[..key.unwrap_or(bytes.len())], TYPE_FIELD) {
        return wrong_line(field, format!("it lacks the key `{KEY}`"));
    }
    let Some(key) = key else { return Found::Unfinished(line_start(bytes.len())) };
    let is_gap = |byte: &&u8| byte.is_ascii_whitespace() || b"\"':".contains(byte);
    let start = key + KEY.len() + bytes[key + KEY.len()..].iter().take_while(is_gap).count();
    match bytes.get(start) {
        None => return Found::Unfinished(line_start(key)),
        Some(b'{') => {}
        Some(_) => return wrong_line(key, format!("no object follows `{KEY}`")),
    }
    // Within a string, these quotes would be escaped.
    let next = position(&bytes[start..], &format!("\"{KEY}\"")).map(|length| start + length);
    let limit = next.unwrap_or(bytes.len());
    if let Some(&length) = separators(&bytes[start..limit]).as_ref().and_then(|all| all.last()) {
        let end = start + length + 1;
        let object = String::from_utf8_lossy(&bytes[start..end]);
        return whole(key, end, split(&object).and_then(|fields| Assertion::read(&fields)));
    }
    match next {
        Some(next) => {
            let before = bytes[..next].trim_ascii_end();
            let end = before.strip_suffix(b"{").map_or(next, <[u8]>::len).max(start + 1);
            whole(key, end, Err("it has no end".to_owned()))
        }
        None => Found::Unfinished(line_start(key)),
    }
}

/// The positions of the commas between the fields of an object, and last that of its closing brace. `None` if it has
/// no end.
fn separators(object: &[u8]) -> Option<Vec<usize>> {
    let (mut found, mut depth, mut quote, mut is_escaped) = (Vec::new(), 0_usize, None, false);
    for (at, &byte) in object.iter().enumerate() {
        match (quote, byte) {
            _ if std::mem::take(&mut is_escaped) => {}
            (Some(_), b'\\') => is_escaped = true,
            (Some(open), _) if byte == open => quote = None,
            (None, b'"' | b'\'') => quote = Some(byte),
            (None, b'{' | b'[') => depth += 1,
            (None, b',') if depth == 1 => found.push(at),
            (None, b'}' | b']') if depth > 1 => depth -= 1,
            (None, b'}' | b']') => {
                found.push(at);
                return Some(found);
            }
            _ => {}
        }
    }
    None
}

fn split(object: &str) -> Result<Fields<'_>, String> {
    let (mut fields, mut start) = (Fields::new(), 1);
    for end in separators(object.as_bytes()).filter(|_| object.starts_with('{')).unwrap_or_default()
    {
        let field = object[std::mem::replace(&mut start, end + 1)..end].trim();
        let Some((name, value)) = field.split_once(':') else {
            if field.is_empty() {
                continue;
            }
            return Err("a field has no name".to_owned());
        };
        let (name, value) = (name.trim().trim_matches(['"', '\'']), value.trim());
        if fields.insert(name, value).is_some_and(|other| other != value) {
            return Err(format!("it has two values of `{name}`"));
        }
    }
    Ok(fields)
}

/// The value of a field without its quotes; empty if it is missing.
fn text_of(fields: &Fields<'_>, name: &str) -> String {
    let value = fields.get(name).copied().filter(|value| *value != "null").unwrap_or_default();
    serde_json::from_str(value).unwrap_or_else(|_| value.trim_matches(['"', '\'']).to_owned())
}

/// Numbers are refused, because 0 means success in a shell and false elsewhere.
fn flag_of(fields: &Fields<'_>, name: &str) -> Result<Option<bool>, String> {
    let Some(value) = fields.get(name).filter(|value| **value != "null") else { return Ok(None) };
    let flag = text_of(fields, name).to_lowercase().parse();
    flag.map(Some).map_err(|_| format!("`{name}` must be true or false, not `{value}`"))
}

impl Assertion {
    /// A script may leave out all but the type, the condition and the message.
    fn read(fields: &Fields<'_>) -> Result<Assertion, String> {
        let word = |name| text_of(fields, name).to_lowercase().replace(['_', '-', ' '], "");
        let assert_type = match &*word(TYPE_FIELD) {
            "always" | "alwaysorunreachable" => AssertType::Always,
            "sometimes" => AssertType::Sometimes,
            "reachability" | "reachable" | "unreachable" => AssertType::Reachability,
            _ => return Err(format!("`{TYPE_FIELD}` must be always, sometimes or reachability")),
        };
        let is_hit = flag_of(fields, "hit")?.unwrap_or(true);
        let may_be_missed =
            [TYPE_FIELD, "display_type"].map(word).iter().any(|it| it.ends_with("unreachable"));
        let condition = match assert_type {
            AssertType::Always | AssertType::Sometimes if is_hit => {
                flag_of(fields, "condition")?.ok_or("missing field `condition`")?
            }
            _ => true,
        };
        let location = fields.get("location").and_then(|it| split(it).ok()).unwrap_or_default();
        let [message, id] = [["message", "id"], ["id", "message"]].map(|names| {
            let mut texts = names.into_iter().map(|name| text_of(fields, name));
            texts.find(|text| !text.trim().is_empty()).unwrap_or_default()
        });
        let details = fields.get("details").copied().unwrap_or_default();
        let details = serde_json::from_str::<serde_json::Value>(details)
            .map_or_else(|_| details.to_owned(), |value| value.to_string());
        let assertion = Assertion {
            assert_type,
            message,
            id,
            is_hit,
            must_hit: flag_of(fields, "must_hit")?.unwrap_or(!may_be_missed),
            condition,
            details: if ["null", "{}"].contains(&&*details) { String::new() } else { details },
            file: text_of(&location, "file"),
            line: text_of(&location, "begin_line").parse().ok().filter(|line| *line > 0),
        };
        match assertion.id.is_empty() {
            false => Ok(assertion),
            true if assertion.has_failed() => {
                let name = "(no message)".to_owned();
                Ok(Assertion { message: name.clone(), id: name, ..assertion })
            }
            true => Err("its `message` is empty".to_owned()),
        }
    }

    /// The assertion in a text that cannot be split into fields, if it has failed beyond doubt. Declarations are
    /// false too, so the text must have `hit`, or else be the whole line of a script.
    pub(super) fn failed_in(text: &str) -> Option<Assertion> {
        let mut fields = Fields::new();
        for name in [TYPE_FIELD, "display_type", "condition", "hit", "must_hit", "message", "id"] {
            let quoted = format!("\"{name}\"");
            let mut values = text.split(&quoted).skip(1).filter_map(first_value);
            match (values.next(), values.next()) {
                (Some(value), None) => _ = fields.insert(name, value),
                (Some(_), Some(_)) if !["message", "id"].contains(&name) => return None,
                _ => {}
            }
        }
        let is_script = is_whole_line(text) && !fields.contains_key("display_type");
        let assertion = Assertion::read(&fields).ok().filter(Assertion::has_failed);
        assertion.filter(|_| is_script || fields.contains_key("hit"))
    }

    pub(super) fn has_failed(&self) -> bool {
        self.is_hit
            && match self.assert_type {
                AssertType::Always => !self.condition,
                AssertType::Sometimes => false,
                AssertType::Reachability => !self.must_hit,
            }
    }

    pub(super) fn has_held(&self) -> bool {
        self.is_hit && self.condition && !self.has_failed()
    }
}

/// The string or the word after the colon at the start of a text.
fn first_value(text: &str) -> Option<&str> {
    let text = text.trim_start().strip_prefix(':')?.trim_start();
    let length = match text.strip_prefix('"') {
        Some(rest) => rest.match_indices('"').find(|(at, _)| !rest[..*at].ends_with('\\'))?.0 + 2,
        None => text.find(|c: char| !c.is_alphanumeric()).unwrap_or(text.len()),
    };
    Some(&text[..length])
}

/// Whether a text ends as a message does, and not as one that was cut.
pub(super) fn is_whole_line(text: &str) -> bool {
    text.ends_with('\n') && !text.trim_end().ends_with([',', '{', '[', ':'])
}
