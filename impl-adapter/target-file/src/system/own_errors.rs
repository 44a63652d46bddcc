//! The keys `client-refusals` and `client-redirects`: the errors with which a server says that a request had no effect.

use super::RoleKeys;
use super::errors::{KeyErrors, invalid};
use regex::Regex;

/// The group of a redirect that names a node.
const TARGET_GROUP: &str = "to";

/// Patterns for the errors of a server, as reports quote them.
#[derive(Clone, Default, Debug)]
pub struct OwnErrors {
    refusals: Vec<Regex>,
    redirects: Vec<Regex>,
}

impl OwnErrors {
    /// Whether the request had no effect. A redirect that names no node is a refusal, too.
    pub fn is_refusal(&self, error: &str) -> bool {
        self.refusals.iter().chain(&self.redirects).any(|pattern| pattern.is_match(error))
    }

    /// The text by which a redirect names a node.
    pub fn redirect_target<'a>(&self, error: &'a str) -> Option<&'a str> {
        let target = |pattern: &Regex| Some(pattern.captures(error)?.name(TARGET_GROUP)?.as_str());
        self.redirects.iter().find_map(target)
    }
}

fn compile(key: &str, texts: &[String]) -> Result<Vec<Regex>, KeyErrors> {
    let compile = |text: &String| match Regex::new(text) {
        Ok(pattern) if pattern.is_match("") => {
            Err(invalid(key, format!("a pattern must match a part of an error, unlike `{text}`")))
        }
        result => result.map_err(|error| invalid(key, error)),
    };
    texts.iter().map(compile).collect()
}

impl RoleKeys {
    pub(super) fn own_errors(&self) -> Result<OwnErrors, KeyErrors> {
        let mut errors = KeyErrors::default();
        let refusals = errors.or_default(compile("client-refusals", &self.client_refusals));
        let redirects = errors.or_default(compile("client-redirects", &self.client_redirects));
        for pattern in &redirects {
            if !pattern.capture_names().any(|name| name == Some(TARGET_GROUP)) {
                let text = format!("`{pattern}` needs the group (?<{TARGET_GROUP}>...)");
                errors.add(invalid("client-redirects", text));
            }
        }
        errors.finish(OwnErrors { refusals, redirects })
    }
}
