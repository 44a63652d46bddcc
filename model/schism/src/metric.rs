//! Metrics of a run that can be limited, and the text format of these limits: `latency.p99=200ms`.

#[doc(hidden)]
pub use schism_core::metric::*;
pub use schism_core::metric::{Bound, METRIC_DESCRIPTIONS, Metric, MetricLimit};
