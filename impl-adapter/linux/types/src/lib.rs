//! Plain data that describes a simulated machine. Target files produce it, and the simulated kernel consumes it.
//!
//! This crate is internal, and any release may change it.

mod addresses;
mod alias;
mod container;
mod image;
mod output;

pub use addresses::{Addresses, GATEWAY, PublishedPort, address_after, address_of, node_at};
pub use alias::Alias;
pub use container::{Base, Container, JobRoot, Mount, SharedUse, SharedUseKind, User};
pub use image::{ImageFile, ImageRoot, Listing, follow_links};
pub use output::without_colours;

/// The path of a node's folder, as its program sees it.
pub const FOLDER: &str = "/schism/data";

/// The usual wall clock at the start of a run, in seconds since 1970: 2030-01-01 00:00 UTC.
pub const START_DATE: u64 = 1_893_456_000;
