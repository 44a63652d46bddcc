//! Makes `getaddrinfo` fail or wait, while files beside the path `SCHISM_LOOKUPS` say so.

use super::{Pointer, next};
use std::ffi::{CStr, c_char, c_int};
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::OnceLock;
use std::time::Duration;

const EAI_AGAIN: c_int = -3;
const AI_NUMERICHOST: c_int = 4;

/// Set at the start, because some servers overwrite their environment.
pub static BASE: OnceLock<Option<PathBuf>> = OnceLock::new();

/// The argument of a fault if it is active. Leaves a file that says that a lookup has met it.
fn meet(fault: &str) -> Option<u64> {
    let base = BASE.get()?.as_ref()?;
    let text = std::fs::read_to_string(base.with_extension(fault)).ok()?;
    let (step, argument) = text.split_once(' ')?;
    std::fs::write(base.with_extension(format!("hit-{step}")), "").ok()?;
    argument.parse().ok()
}

/// `hints` points to an `addrinfo`, which begins with its flags.
#[unsafe(no_mangle)]
extern "C-unwind" fn getaddrinfo(
    name: *const c_char,
    service: Pointer,
    hints: *const c_int,
    result: Pointer,
) -> c_int {
    // SAFETY: the caller passes a C string and an `addrinfo`, each of which may be null.
    let is_lookup = unsafe {
        !name.is_null()
            && (hints.is_null() || *hints & AI_NUMERICHOST == 0)
            && CStr::from_ptr(name).to_string_lossy().parse::<IpAddr>().is_err()
    };
    if is_lookup {
        std::thread::sleep(Duration::from_millis(meet("lookups-slow").unwrap_or(0)));
        if meet("lookups-fail").is_some() {
            return EAI_AGAIN;
        }
    }
    type Original =
        unsafe extern "C-unwind" fn(*const c_char, Pointer, *const c_int, Pointer) -> c_int;
    // SAFETY: glibc has this function with this type, and our caller keeps its contract.
    unsafe { next!(getaddrinfo as Original)(name, service, hints, result) }
}
