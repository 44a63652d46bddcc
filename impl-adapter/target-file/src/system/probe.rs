//! The values of `ready` and `leads` that are no commands: a question to a node over HTTP or TCP. It needs no process.

use super::errors::KeyErrors;
use super::{RoleKeys, invalid};
use crate::template::{Template, Values};
use regex::bytes::{Regex, RegexBuilder};
use std::net::SocketAddr;

const SCHEMES: [&str; 2] = ["http://", "tcp://"];

/// A question, and the answer that counts as a success.
pub struct Probe {
    pub url: String,
    pub request: ProbeRequest,
    /// The answer must have this pattern.
    pub expected: Option<Regex>,
}

pub enum ProbeRequest {
    /// A `GET` of the URL, whose status must be one of success.
    Http,
    /// These bytes, on a new connection.
    Tcp(SocketAddr, Vec<u8>),
}

/// Whether a value, or its first word, is a probe.
pub fn is_probe(text: &str) -> bool {
    SCHEMES.iter().any(|scheme| text.trim_start().starts_with(scheme))
}

/// Reads the escapes `\n`, `\r`, `\t`, `\0`, `\\` and `\xHH`.
fn unescape(text: &str) -> Result<Vec<u8>, String> {
    let (mut bytes, mut rest) = (Vec::new(), text);
    while let Some((before, after)) = rest.split_once('\\') {
        let hex = after.get(1..3).filter(|it| it.bytes().all(|digit| digit.is_ascii_hexdigit()));
        let (byte, length) = match (after.bytes().next(), hex.map(|it| u8::from_str_radix(it, 16)))
        {
            (Some(b'n'), _) => (b'\n', 1),
            (Some(b'r'), _) => (b'\r', 1),
            (Some(b't'), _) => (b'\t', 1),
            (Some(b'0'), _) => (0, 1),
            (Some(b'\\'), _) => (b'\\', 1),
            (Some(b'x'), Some(Ok(byte))) => (byte, 3),
            _ => {
                return Err(r"`send` knows only the escapes \n, \r, \t, \0, \\ and \xHH".to_owned());
            }
        };
        bytes.extend(before.bytes().chain([byte]));
        rest = &after[length..];
    }
    bytes.extend(rest.bytes());
    Ok(bytes)
}

impl Probe {
    /// Reads words whose placeholders are filled in. `None` if they are a command.
    pub fn parse(words: &[String]) -> Option<Result<Probe, String>> {
        let (url, options) = words.split_first().filter(|(url, _)| is_probe(url))?;
        Some(Probe::from_parts(url, options))
    }

    fn from_parts(url: &str, options: &[String]) -> Result<Probe, String> {
        let request = match url.strip_prefix("tcp://") {
            Some(address) => {
                let address = address.trim_end_matches('/').parse();
                ProbeRequest::Tcp(address.map_err(|_| "expected tcp://{host}:PORT")?, Vec::new())
            }
            None if url.parse::<hyper::Uri>().is_ok() => ProbeRequest::Http,
            None => return Err("the URL is invalid".to_owned()),
        };
        let mut probe = Probe { url: url.to_owned(), request, expected: None };
        for option in options {
            match (option.split_once('='), &mut probe.request) {
                (Some(("send", text)), ProbeRequest::Tcp(_, bytes)) => {
                    bytes.extend(unescape(text)?);
                }
                (Some(("expect", pattern)), _) if probe.expected.is_none() => {
                    let pattern = RegexBuilder::new(pattern).unicode(false).build();
                    probe.expected = Some(pattern.map_err(|error| format!("`expect`: {error}"))?);
                }
                _ => {
                    return Err(format!(
                        "expected one `expect=PATTERN`, or for TCP also `send=TEXT`, found `{option}`"
                    ));
                }
            }
        }
        Ok(probe)
    }
}

impl RoleKeys {
    /// Reads a key that is a command or a probe. A probe cannot name another machine.
    pub(super) fn command_or_probe(
        &self,
        key: &str,
        text: &Option<String>,
    ) -> Result<Option<Template>, KeyErrors> {
        let Some(text) = text.as_deref().filter(|text| is_probe(text)) else {
            return self.template(key, text);
        };
        let template = Template::parse(text, &self.scope_of(key)).map_err(|it| invalid(key, it))?;
        self.verify_placeholders(key, &template)?;
        let port = template.program().split('/').nth(2).and_then(|it| it.strip_prefix("{host}:"));
        let is_port = |port: &str| {
            port.parse::<u16>().is_ok()
                || (port.starts_with('{') && port.ends_with("port}") && !port.contains('@'))
        };
        if !port.is_some_and(is_port) {
            let expected = "expected a URL of the node, such as http://{host}:{port}/health";
            return Err(invalid(key, format!("{expected}, found `{}`", template.program())));
        }
        let example = |name: &str| if name == "host" { "127.0.0.1" } else { "1" }.to_owned();
        let probe = Probe::parse(&template.fill(&Values(&example), None)).transpose();
        probe.map_err(|error| invalid(key, error))?;
        Ok(Some(template))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::system::Topology;
    use std::path::Path;

    #[test]
    fn escapes_give_any_byte() {
        assert_eq!(unescape(r"a\0\xfF\r\n\\é"), Ok(b"a\0\xff\r\n\\\xc3\xa9".to_vec()));
        for text in [r"\", r"\x1", r"\x+1", r"\q", r"\xé"] {
            assert!(unescape(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_probe_is_no_program_and_asks_only_its_node() {
        let parse = |ready: &str| {
            let rest = "nodes = 1\nstart = 'sh'\nclient = 'redis'\npromise = 'linearizable'";
            let text = format!("{rest}\nenv.A = 'b'\nready = '{ready}'");
            Topology::parse_in(Path::new("."), &text, &[], &crate::tools::NoTools)
                .map_err(|error| error.to_string())
        };
        let system = parse("tcp://{host}:{port} send=PING expect=PONG").expect("it is valid");
        assert_eq!(system.missing_program(), None);
        for (ready, error) in [
            ("http://example.com:80/", "expected a URL of the node"),
            ("http://{host}:1@example.com/", "expected a URL of the node"),
            ("http://{host}/health", "expected a URL of the node"),
            ("tcp://{host}:{port}/path", "expected tcp://{host}:PORT"),
            ("http://{host}:{port}/ send=a", "found `send=a`"),
            ("tcp://{host}:{port} expect=(", "unclosed group"),
        ] {
            let found = parse(ready).err().unwrap_or_default();
            assert!(found.contains(error), "{ready}: {found}");
        }
    }
}
