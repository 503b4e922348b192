//! The libFuzzer entry point for `quorate_fuzz::state_files`.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| quorate_fuzz::run("state_files", data));
