//! The `quorate` command line: parses the arguments, runs a subcommand, and reports its result.
//!
//! `args` declares all flags and help texts. Each subcommand has a module that calls the engine,
//! the client library or the storage crate.
//!
//! Results go to standard output and logs to standard error. A failed command exits with a nonzero
//! code (see [`CliError::exit_code`]) and prints exactly one line that starts with `quorate: ` to
//! standard error. Only `quorate lock` passes on the code of its command without such a line.

mod advice;
mod append;
mod archive;
mod args;
mod backup_source;
mod checkpoint;
mod connect;
mod copy;
mod copy_keys;
mod copy_state;
mod describe;
mod error;
mod group;
mod help;
mod history;
mod import;
mod interruption;
mod keys;
mod lock;
mod log;
mod manual;
mod node;
mod output;
mod policy;
mod recover;
mod security;
mod shell;
mod snapshot;
mod start;
mod suggest;
mod tail;
mod top;
mod transfer;
mod voters;

pub use error::{CliError, RecoverError};
pub(crate) use shell::shell_word;

use crate::dev::VoterLogging;
use crate::host::signals;
use crate::logging;
use args::{
    ArchiveCommand, Cli, Command, LogCommand, LogLevel, QuorumCommand, SecurityCommand,
    SnapshotCommand,
};
use clap::error::ErrorKind;
use clap::{CommandFactory, FromArgMatches};
use error::Failure;
use std::process::ExitCode;
use tracing_subscriber::EnvFilter;

/// Parses the process's arguments, runs the selected command, and returns its exit code.
pub fn main() -> ExitCode {
    let matches = help::command_with_groups().try_get_matches();
    let cli = match matches.and_then(|matches| Cli::from_arg_matches(&matches)) {
        Ok(cli) => cli,
        Err(error) => return print_clap_error(&error),
    };
    quorate_ring::use_built_in_resolver();
    start_logging(&cli);
    if let Err(error) = signals::survive_file_size_limit() {
        tracing::warn!(
            %error,
            "cannot ignore SIGXFSZ: a file size limit (RLIMIT_FSIZE) would end this process \
             without a message"
        );
    }
    let logging = VoterLogging {
        level: cli.log_level.map(LogLevel::as_str),
        format: Some(cli.log_format.name()),
    };
    let code = report_outcome(run(cli.command, logging));
    logging::flush(logging::EXIT_PATIENCE);
    code
}

fn report_outcome(outcome: Result<(), Failure>) -> ExitCode {
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        // The reader closed the pipe early, as in `quorate tail | head`, which is not a failure.
        Err(Failure::Known(error)) if error.is_broken_pipe() => ExitCode::SUCCESS,
        Err(failure) => {
            let (code, message) = failure.code_and_message();
            if !matches!(failure, Failure::Exit(_)) {
                print_error(&message);
            }
            ExitCode::from(code)
        }
    }
}

fn run(command: Command, logging: VoterLogging) -> Result<(), Failure> {
    // The supervisor of `quorate dev` must stop its voters first.
    if !matches!(command, Command::Dev(_)) {
        signals::end_also_as_process_1()?;
    }
    if let Some(access) = command.security_args() {
        connect::load_client_security(access).inspect_err(|_| {
            if let Command::Archive(ArchiveCommand::Update(args)) = &command {
                archive::record_failure(args);
            }
        })?;
    }
    let done = match command {
        Command::Dev(args) => node::run_dev_quorum(args, logging),
        Command::Start(args) => return start::run(&args),
        Command::Format(args) => node::format_data_dir(&args),
        Command::RandomUuid => node::random_uuid(),
        Command::Server(args) => node::run_server(&args),
        Command::Quorum(QuorumCommand::Describe(args)) => describe::run(&args),
        Command::Quorum(QuorumCommand::Transfer(args)) => transfer::run(&args),
        Command::Quorum(QuorumCommand::Reassign(args)) => voters::reassign(&args),
        Command::Quorum(QuorumCommand::AddVoter(args)) => voters::add(&args),
        Command::Quorum(QuorumCommand::RemoveVoter(args)) => voters::remove(&args),
        Command::Quorum(QuorumCommand::Upgrade(args)) => voters::upgrade(&args),
        Command::Quorum(QuorumCommand::Policy(args)) => policy::run(&args),
        Command::Recover(args) => return recover::run(&args),
        Command::Key(command) => return keys::run(&command),
        Command::History(args) => return history::run(&args),
        Command::Top(args) => return top::run(&args),
        Command::Import(args) => return import::run(&args),
        Command::Lock(args) => return lock::run(&args),
        Command::LockedProcess { parent, command } => {
            return Err(lock::execute(parent, &command));
        }
        Command::Append(args) => return append::run(args),
        Command::Tail(args) => tail::run(args),
        Command::Checkpoint(args) => checkpoint::run(args),
        Command::Snapshot(SnapshotCommand::Save(args)) => return snapshot::save(&args),
        Command::Snapshot(SnapshotCommand::Inspect(args)) => snapshot::inspect(&args),
        Command::Archive(command) => return archive::run(&command),
        Command::CopyKeys(args) => return copy_keys::run(&args),
        Command::Log(LogCommand::Dump(args)) => log::dump(&args),
        Command::Log(LogCommand::Verify(args)) => log::verify(&args),
        Command::Group(command) => return group::run(&command),
        Command::Secret(command) => security::run_secret_command(&command),
        Command::User(command) => security::run_user_command(&command),
        Command::Acl(command) => security::run_acl_command(&command),
        Command::Security(SecurityCommand::Copy(args)) => security::copy_user_and_acl_files(&args),
        Command::Security(SecurityCommand::Switch(args)) => security::migrate_files_to_log(&args),
        Command::Certs(args) => security::run_certs_command(&args),
        Command::Completions { shell } => manual::print_completions(shell),
        Command::Man { dir } => manual::generate_man_pages(dir.as_deref()),
    };
    Ok(done?)
}

/// Prints clap's help or version output, or a usage error condensed to one line. Returns the exit
/// code.
fn print_clap_error(error: &clap::Error) -> ExitCode {
    match error.kind() {
        ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => {
            // There is nowhere to report a failure to print.
            let _ = error.print();
            ExitCode::SUCCESS
        }
        ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
            let _ = error.print();
            ExitCode::FAILURE
        }
        _ => {
            let arguments = std::env::args_os().skip(1);
            let arguments =
                Vec::from_iter(arguments.map(|word| word.to_string_lossy().into_owned()));
            let suggestion = suggest::suggestion_message(&Cli::command(), error, &arguments);
            print_error(&suggestion.unwrap_or_else(|| condense_usage_error(&error.to_string())));
            ExitCode::FAILURE
        }
    }
}

/// Condenses a clap error message to one line, dropping its usage section.
fn condense_usage_error(message: &str) -> String {
    let words = message.strip_prefix("error: ").unwrap_or(message);
    let lines = words
        .lines()
        .map(str::trim)
        .take_while(|line| !line.starts_with("Usage:") && !line.starts_with("For more information"))
        .filter(|line| !line.is_empty());
    let lines: Vec<_> = lines.collect();
    format!("{} (see --help)", lines.join(" ").replace(" tip: ", "; "))
}

/// Prints `message` to standard error as a single line prefixed with `quorate: `.
fn print_error(message: &str) {
    logging::say_last(&format!("quorate: {}\n", message.replace('\n', " ")));
}

/// Initializes logging. `--log-level` overrides `RUST_LOG`, and the default is `info` for nodes and
/// `warn` for other commands.
fn start_logging(cli: &Cli) {
    let default = if cli.command.runs_a_node() {
        "info"
    } else {
        "warn"
    };
    let filter = match cli.log_level {
        Some(level) => EnvFilter::new(level.as_str()),
        // Treat an empty `RUST_LOG` as unset, because it would otherwise suppress even errors.
        None if std::env::var_os(EnvFilter::DEFAULT_ENV).is_none_or(|value| value.is_empty()) => {
            EnvFilter::new(default)
        }
        None => EnvFilter::try_from_default_env().unwrap_or_else(|_| EnvFilter::new(default)),
    };
    logging::start(filter, cli.log_format, cli.command.runs_a_node());
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    fn fault(arguments: &[&str]) -> String {
        let arguments = std::iter::once(&"quorate").chain(arguments);
        condense_usage_error(&Cli::try_parse_from(arguments).unwrap_err().to_string())
    }

    #[test]
    fn clap_definition_is_consistent() {
        Cli::command().debug_assert();
    }

    #[test]
    fn every_command_has_help_with_an_example() {
        fn check(command: &clap::Command, path: &str) {
            for sub in command.get_subcommands().filter(|sub| !sub.is_hide_set()) {
                let path = format!("{path} {}", sub.get_name());
                assert!(sub.get_about().is_some(), "{path}");
                if sub.has_subcommands() {
                    check(sub, &path);
                } else {
                    let after = sub.get_after_help().expect(&path).to_string();
                    assert!(after.contains(&path), "no example in {path} --help");
                }
                for argument in sub.get_arguments() {
                    assert!(
                        argument.get_help().is_some(),
                        "{path} {}",
                        argument.get_id()
                    );
                }
            }
        }
        check(&Cli::command(), "quorate");
    }

    #[test]
    fn usage_error_is_reported_in_one_line() {
        for (arguments, says) in [
            (&["server"][..], "--config <FILE>"),
            (&["servr"], "'server'"),
            (&["dev", "--voter", "3"], "'--voters'"),
            (&["dev", "--voters", "0"], "0 is not in 1..=15"),
            (
                &["append", "--bootstrap-server", "h"],
                "does not end with a port",
            ),
            (&["quorum", "transfer"], "--to"),
        ] {
            let line = fault(arguments);
            assert!(line.contains(says), "{says}: {line}");
            assert!(!line.contains('\n') && !line.contains("Usage"), "{line}");
        }
    }
}
