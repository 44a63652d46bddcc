//! Reads a result of `matrix --json`, which `matrix --compare` takes as its baseline.

use crate::json::VERSION;
use crate::matrix::Matrix;

/// All releases so far have written today's shape.
pub(crate) fn parse(text: &str) -> Result<Matrix, String> {
    super::parse_versioned(text, VERSION, "`matrix --json`", |_| {})
}
