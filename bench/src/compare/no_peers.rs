//! In place of the other systems, where their clients are not built.

use super::contestant::Field;
use super::{Arguments, Row};
use std::error::Error;

const NOT_BUILT: &str = "this program was built without the clients of other systems. Run `cargo \
                         run --release -p quorate-bench --features peers -- compare`";

pub(super) fn add_etcd(_: &mut Field, _: &Arguments) -> Result<(), Box<dyn Error>> {
    Err(NOT_BUILT.into())
}

pub(super) fn add_nats(_: &mut Field, _: &Arguments) -> Result<(), Box<dyn Error>> {
    Err(NOT_BUILT.into())
}

pub(super) fn add_kafka(_: &mut Field, _: &Arguments) -> Result<(), Box<dyn Error>> {
    Err(NOT_BUILT.into())
}

pub(super) fn kafka_raft(
    _: &Arguments,
    _: usize,
    _: impl FnMut(f64) -> Result<Vec<Row>, Box<dyn Error>>,
) -> Result<Vec<Row>, Box<dyn Error>> {
    Err(NOT_BUILT.into())
}
