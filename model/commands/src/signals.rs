//! Turns Ctrl-C, SIGTERM and SIGHUP into a request to stop, so that a command still writes its results.

use crate::console::Exit;
use schism_core::campaign::StopFlag;
use signal_hook::consts::{SIGINT, SIGTERM};
use std::ffi::c_int;
use std::sync::OnceLock;

static STOP: OnceLock<StopFlag> = OnceLock::new();

/// The flag that these signals set from now on. Until the first call, they end the process.
pub(crate) fn stop_flag() -> StopFlag {
    let listen = || {
        let stop = StopFlag::default();
        // Ignore errors: the signals then keep their usual effect.
        let _ = listen(stop.clone());
        stop
    };
    STOP.get_or_init(listen).clone()
}

/// Whether one of the signals has arrived.
pub(crate) fn has_arrived() -> bool {
    STOP.get().is_some_and(StopFlag::is_requested)
}

/// The signals that ask a command to stop. SIGHUP is not among them if it is ignored, as under `nohup`.
#[must_use]
pub fn stop_signals() -> Vec<c_int> {
    #[cfg_attr(not(unix), expect(unused_mut, reason = "only Unix has SIGHUP"))]
    let mut signals = vec![SIGINT, SIGTERM];
    #[cfg(unix)]
    {
        use signal_hook::consts::SIGHUP;
        // Without this file, nothing shows whether the signal is ignored, so it keeps its effect.
        let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
        let ignored = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
        let ignored = ignored.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok());
        signals.extend(ignored.filter(|mask| mask >> (SIGHUP - 1) & 1 == 0).map(|_| SIGHUP));
    }
    signals
}

/// Only a second Ctrl-C ends the process. `timeout` and shells send the other signals twice, to it and to its group.
fn handle(signal: c_int, stop: &StopFlag) {
    use std::io::Write as _;
    if !stop.is_requested() {
        stop.request();
        let again = if signal == SIGINT { " again" } else { "" };
        // Ignore errors: the terminal may be gone.
        let _ = writeln!(
            std::io::stderr(),
            "\nstopping; the results so far follow. Press Ctrl-C{again} to quit at once"
        );
    } else if signal == SIGINT {
        std::process::exit(Exit::Interrupted.code().into());
    }
}

#[cfg(unix)]
fn listen(stop: StopFlag) -> std::io::Result<()> {
    let mut signals = signal_hook::iterator::Signals::new(stop_signals())?;
    let wait = move || signals.forever().for_each(|signal| handle(signal, &stop));
    std::thread::Builder::new().name("signals".to_owned()).spawn(wait).map(drop)
}

#[cfg(not(unix))]
fn listen(stop: StopFlag) -> std::io::Result<()> {
    ctrlc::set_handler(move || handle(SIGINT, &stop)).map_err(std::io::Error::other)
}
