//! `quorate quorum policy`, which shows and changes log settings such as the cleanup policy.

use super::CliError;
use super::args::PolicyArgs;
use super::output::Output;
use super::voters::run_voter_change;

pub(super) fn run(args: &PolicyArgs) -> Result<(), CliError> {
    let settings: Vec<(String, Option<String>)> = args
        .set
        .iter()
        .map(|(name, value)| (name.clone(), Some(value.clone())))
        .collect();
    run_voter_change(&args.bootstrap, async |client| {
        if !settings.is_empty() {
            client.change_log_settings(&settings).await?;
        }
        let mut out = Output::new();
        for (name, value) in client.log_settings().await? {
            out.write_line(format!("{name}={value}"))?;
        }
        Ok(out.flush()?)
    })
}
