//! Metrics of a run that can be limited, and the text format of these limits: `latency.p99=200ms`.

pub use schism_core::metric::{Bound, Metric};
