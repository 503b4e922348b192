//! Generates shell completions and manual pages from the clap definitions, so that they always
//! match `--help`.

use super::CliError;
use super::args::Cli;
use clap::CommandFactory;
use std::io::{self, Write as _};
use std::path::Path;

const BINARY_NAME: &str = "quorate";

/// Prints the completion script for `shell`.
pub(super) fn print_completions(shell: clap_complete::Shell) -> Result<(), CliError> {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Cli::command(), BINARY_NAME, &mut script);
    print(&script)
}

/// Prints the main manual page, or writes all pages to `dir` if it is given.
pub(super) fn generate_man_pages(dir: Option<&Path>) -> Result<(), CliError> {
    match dir {
        Some(dir) => {
            std::fs::create_dir_all(dir)?;
            Ok(clap_mangen::generate_to(Cli::command(), dir)?)
        }
        None => {
            let mut page = Vec::new();
            clap_mangen::Man::new(Cli::command()).render(&mut page)?;
            print(&page)
        }
    }
}

fn print(text: &[u8]) -> Result<(), CliError> {
    let mut out = io::stdout().lock();
    out.write_all(text)?;
    Ok(out.flush()?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn every_command_has_a_man_page_with_its_examples() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("man1");
        generate_man_pages(Some(&path)).unwrap();
        fn check(command: &clap::Command, name: &str, dir: &Path) {
            let page = fs::read_to_string(dir.join(format!("{name}.1"))).expect(name);
            if let Some(help) = command.get_after_help() {
                // The page escapes hyphens and quotes, so check only the first word.
                let first = help.to_string().lines().next().unwrap().replace('-', "\\-");
                let word = first.split(' ').next().unwrap().to_owned();
                assert!(page.contains(&word), "{name}: {word}");
            }
            for sub in command.get_subcommands().filter(|sub| !sub.is_hide_set()) {
                check(sub, &format!("{name}-{}", sub.get_name()), dir);
            }
        }
        check(&Cli::command(), BINARY_NAME, &path);
    }

    #[test]
    fn completion_script_of_every_shell_lists_the_commands() {
        use clap::ValueEnum;
        for shell in clap_complete::Shell::value_variants() {
            let mut script = Vec::new();
            clap_complete::generate(*shell, &mut Cli::command(), BINARY_NAME, &mut script);
            let script = String::from_utf8(script).unwrap();
            assert!(script.contains("bootstrap-controller"), "{shell}");
        }
    }
}
