//! Tests the HTTP API of real nodes with curl.

mod keys;
mod leases;
mod limits;
mod lock_keys;
mod readers;
mod security;

use crate::common::{Curl, TestResult, voter};
use quorate_testbed::Voters;

fn one_node() -> TestResult<(Voters, Curl)> {
    let voter = voter().http().start()?;
    let curl = Curl::to_node(&voter, 1);
    Ok((voter, curl))
}
