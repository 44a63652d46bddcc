//! The parts of `schism-files` that replace no function of libc. They read what a recorded program did,
//! compute the files that a power loss leaves, and exchange faults and a wall clock with the program.
//!
//! Use this crate in a program that reads journals, but must not be recorded itself.

mod container_marks;
mod content;
mod disk;
mod faults;
mod image;
mod journal;
mod operation;
mod platform;
mod wall_clock;

pub use container_marks::{ContainerMark, Ownership};
pub use content::{Content, PAGE};
pub use disk::{Disk, Guarantees, Keeping, Kept, Loss, Rule, Rules, SECTOR, SavedBy, Unsynced};
pub use faults::{CallError, Faults};
pub use image::Image;
pub use journal::{HEADER, Numbers, read_journal};
pub use operation::{Operation, ROOT};
pub use wall_clock::{WallClock, WallClockWords};
