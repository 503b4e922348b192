//! Checks the HTTP API against its OpenAPI document with schemathesis.

use crate::common::{TestResult, run, s, scratch_dir, voter};
use crate::interop::toolchain::Toolchain;

#[test]
fn server_conforms_to_its_openapi_document() -> TestResult {
    let tools = Toolchain::Schemathesis.prepare();
    let voter = voter().http().start()?;
    let dir = scratch_dir();
    let mut command = tools.command("check.py");
    command
        .arg(format!("http://{}", voter.http_address(1)))
        .current_dir(dir.path());
    let report = run(command, "", s(600));
    assert!(
        report.status.success(),
        "{}{}",
        report.stdout,
        report.stderr
    );
    Ok(())
}
