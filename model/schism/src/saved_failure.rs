//! A regression file: a schedule that broke a property, and what Schism knows about that failure.

pub use schism_search::saved_failure::SavedFailure;
