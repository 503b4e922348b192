//! `quorate secret`, which creates and replaces the secret file of a quorum.

use super::client_files;
use crate::cli::CliError;
use crate::cli::args::SecretCommand;
use crate::cli::output::print_lines;
use quorate_properties::with_home;
use quorate_security::{Files, SecretFile, SecurityError, install_security_file};
use std::path::Path;

pub(in crate::cli) fn run_secret_command(command: &SecretCommand) -> Result<(), CliError> {
    match command {
        SecretCommand::New(args) => create_secret_file(&with_home(&args.file)),
        SecretCommand::Add(args) => change_secret_file(
            &args.file,
            SecretFile::add_secret,
            "now also trusts a new secret. Copy it to each node, and give the clients both CAs \
             with `quorate secret ca`. Then run `quorate secret switch`",
        ),
        SecretCommand::Switch(args) => change_secret_file(
            &args.file,
            SecretFile::switch_to_new_secret,
            "now signs with the new secret. Copy it to each node. Then run `quorate secret drop`",
        ),
        SecretCommand::Drop(args) => change_secret_file(
            &args.file,
            SecretFile::drop_old_secret,
            "now has only the new secret. Copy it to each node",
        ),
        SecretCommand::Ca(args) => {
            let secret = SecretFile::read(&args.secret.file, &Files::default())?;
            let certificates = secret.ca_certificates()?;
            if args.update.is_empty() {
                return print_lines(&[certificates.trim_end().to_owned()]);
            }
            args.update.iter().try_for_each(|dir| {
                client_files::replace_ca_certificates(&with_home(dir), &certificates)?;
                print_lines(&[format!("updated {}", dir.display())])
            })
        }
    }
}

fn create_secret_file(path: &Path) -> Result<(), CliError> {
    let text = SecretFile::generate().to_text();
    if path == "-" {
        return print_lines(&[text.trim_end().to_owned()]);
    }
    if path.symlink_metadata().is_ok() {
        let why = "the file exists, and a quorum may depend on it. Choose another name, or \
                   replace its secret with `quorate secret add`";
        return Err(SecurityError::new(why).at(path.display()).into());
    }
    install_security_file(path, &text, false)?;
    print_lines(&[format!("created {}. Copy it to each node", path.display())])
}

fn change_secret_file(
    path: &Path,
    step: fn(&mut SecretFile) -> Result<(), SecurityError>,
    outcome: &str,
) -> Result<(), CliError> {
    let mut secret = SecretFile::read(path, &Files::default())?;
    step(&mut secret).map_err(|error| error.at(path.display()))?;
    install_security_file(&with_home(path), &secret.to_text(), true)?;
    print_lines(&[format!("{} {outcome}", path.display())])
}
