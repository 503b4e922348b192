//! The libFuzzer entry point for `quorate_fuzz::encrypted`.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| quorate_fuzz::run("encrypted", data));
