//! Runs the benchmark commands briefly and checks their results.

mod calls;
mod common;
mod costs;
mod defects;
mod existing;
mod failover;
mod flame;
mod fleet;
mod floor;
mod hosts;
mod interruption;
mod kubernetes;
mod layout;
mod load;
mod readers;
mod report;
mod rivals;
