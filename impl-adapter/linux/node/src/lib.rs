//! Presents a [`Machine`](schism_linux_kernel::Machine) of the simulated kernel to the simulator. Its
//! packets become messages, its file calls become effects of the disk, and its timeouts become one timer.
//!
//! A [`Node`](schism::Node) holds a [`NodeMachine`], and passes its events on to it. The interface is
//! only for the crates of Schism.

mod capture;
mod defect;
mod disk;
mod error_exit;
mod exceptions;
mod facts;
mod host_faults;
mod link;
mod machine;
mod output;
mod sanitizers;
mod scanner;
mod sightings;
mod survey;
mod wake_up;

pub use defect::{Defect, DefectKind};
pub use disk::REACTION_TIME;
pub use exceptions::has_exception_banner;
pub use facts::{FACTS_VARIABLE, FactFile};
pub use link::{
    Arrival, Message, arrival, ip_packets, packet, refusal, reset_instead, tcp_segment,
};
pub use machine::{Launch, NODES_MAX, NodeMachine, Program, Timer};
pub use output::{is_logging, log, log_own};
pub use scanner::OutputScanner;
