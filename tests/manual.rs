//! Compares the pages of the manual with what the code does.

mod coverage;
mod declared_faults;
mod example_pages;
mod faults;
mod first_pages;
mod history_howto;
mod howto;
mod model_howto;
mod reference_pages;
mod scenario_pages;
