//! The keys of a target file that concern the terms of leaders and the members of the cluster.

use super::errors::KeyErrors;
use super::{RoleKeys, invalid};
use crate::template::Template;
use schism_recording::scrape::{Scrape, sum_of};

/// How to read something from a node.
#[derive(Clone, Debug)]
pub enum Query {
    Command(Template),
    /// The name of a metric, which may have labels.
    Metric(String),
}

impl Query {
    pub const fn command(&self) -> Option<&Template> {
        match self {
            Query::Command(command) => Some(command),
            Query::Metric(_) => None,
        }
    }
}

impl RoleKeys {
    pub(super) fn query(
        &self,
        key: &str,
        text: &Option<String>,
    ) -> Result<Option<Query>, KeyErrors> {
        let Some(text) = text else { return Ok(None) };
        let selector = match text.trim().split_once(char::is_whitespace) {
            Some((word, selector)) if word.eq_ignore_ascii_case("metric") => selector.trim(),
            _ => return Ok(Some(Query::Command(self.required_template(key, text)?))),
        };
        if self.metrics.is_none() {
            return Err(invalid(key, "a metric needs the key `metrics`"));
        }
        sum_of(&Scrape::new(), selector).map_err(|error| invalid(key, error))?;
        Ok(Some(Query::Metric(selector.to_owned())))
    }
}
