//! Splits what a node appends to its file of facts into JSON objects.

use schism_recording::fact_reader::json::{Members, fact_of_object};
use schism_reference::fact::ReportedFact;

/// The variable with the path of the file.
pub const FACTS_VARIABLE: &str = "SCHISM_FACTS";
/// An object that has not ended after this number of bytes never will.
const OBJECT_SIZE_MAX: usize = 4 << 20;
/// Maximum number of characters that an error quotes.
const QUOTE_MAX: usize = 200;

/// The file of one life of a node. A crash may cut off its last object.
#[derive(Default)]
pub struct FactFile {
    unfinished: Vec<u8>,
}

fn quote(text: &str) -> String {
    let first_line = text.trim_start().lines().next().unwrap_or_default();
    schism_core::quote::shorten(&schism_report::explain::printable(first_line), QUOTE_MAX)
}

impl FactFile {
    /// Takes the next bytes. Returns the facts that they complete, and the reason for each line that is none.
    pub fn append(&mut self, bytes: &[u8]) -> Vec<Result<ReportedFact, String>> {
        self.unfinished.extend_from_slice(bytes);
        let mut facts = Vec::new();
        let mut rest = &self.unfinished[..];
        // Other bytes end no object, and would only make a long one be read again.
        while bytes.iter().any(|byte| b"}\n".contains(byte)) {
            rest = rest.strip_prefix("\u{feff}".as_bytes()).unwrap_or(rest).trim_ascii_start();
            let mut objects = serde_json::Deserializer::from_slice(rest).into_iter::<Members>();
            let length = match objects.next() {
                Some(Ok(Members(members))) => {
                    let text = String::from_utf8_lossy(&rest[..objects.byte_offset()]);
                    let fact = fact_of_object(members, text.replace(['\r', '\n'], " "), false);
                    facts
                        .push(fact.map_err(|(reason, text)| format!("{reason}: {}", quote(&text))));
                    objects.byte_offset()
                }
                Some(Err(error)) if !error.is_eof() => {
                    let line = quote(&String::from_utf8_lossy(rest));
                    facts.push(Err(format!("it is no JSON object ({error}): {line}")));
                    rest.iter().position(|byte| *byte == b'\n').unwrap_or(rest.len())
                }
                _ => break,
            };
            rest = &rest[length..];
        }
        if rest.len() > OBJECT_SIZE_MAX {
            facts.push(Err("it is longer than 4 MB".to_owned()));
            rest = &[];
        }
        let used = self.unfinished.len() - rest.len();
        self.unfinished.drain(..used);
        facts
    }
}
