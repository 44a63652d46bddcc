//! Fuzzes `schism history` with input in the format `edn`.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| schism_fuzz::judge("edn", bytes));
