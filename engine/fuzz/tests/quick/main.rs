//! Runs the fuzz targets on their stored corpus and on generated input, without libFuzzer.

mod corpus;
mod storm;
