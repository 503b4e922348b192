//! Tests the step that lets an open quorum of the last release upgrade.

use super::last_release;
use crate::common::{Started, TestResult};
use std::process::Command;

#[test]
fn last_release_ignores_the_variable_for_the_opt_out() -> TestResult {
    let mut node = Started::new(1)?;
    let mut new = node.command(1, &[]);
    new.env("QUORATE_INSECURE", "true");
    let mut old = Command::new(last_release());
    old.args(new.get_args());
    old.envs(
        new.get_envs()
            .filter_map(|(name, value)| Some((name, value?))),
    );
    node.spawn(1, old);
    node.put("key", "value");
    node.stop(1);
    node.spawn(1, new);
    assert_eq!(node.get("key"), "value");
    Ok(())
}
