//! The engine, for the commands and adapters of this repository. Any release may change it.

pub use crate::check::virtual_time::SimulatedSystem;
pub use crate::engine::hunt::calibration::{FalseAlarms, Trial, TrialFailure};
pub use crate::engine::hunt::evaluation::{
    ConstantFault, Evaluation, LOAD_DURATION, PropertyTally,
};
pub use crate::engine::hunt::{WorkerResults, not_reproduced};
pub use crate::engine::run::run_scenario::KeptExpectations;
pub use crate::engine::run::test_progress::TestProgress;
pub use crate::engine::run::{run_folder, tour};
pub use crate::engine::saved::confirm::{Confirmation, NeighbourStats};
pub use crate::engine::saved::shrink_saved::{SavedShrinkResult, ScheduleSize};
pub use crate::engine::settings::{Settings, Thoroughness, env_var};
pub use crate::engine::subject::both_times::{Diagnosis, TimeRequest, TrialLimit};
pub use crate::engine::subject::capabilities::{Capabilities, FaultSupport};
pub use crate::engine::subject::clock::Stopwatch;
pub use crate::engine::subject::coverage_model::CoverageModel;
pub use crate::engine::subject::hunt_result::{Finding, HuntResult};
pub use crate::engine::subject::inspect::{SourceFiles, Sources};
pub use crate::engine::subject::runner::{External, Runner};
pub use crate::engine::subject::timings::{RunPhase, end_phase};
pub use crate::engine::subject::watched_system::{ProgramTraits, WatchedCode, Watcher};
pub use crate::engine::subject::{ScheduleSource, Subject};
pub use schism_report::explain::SuggestedCommand;
