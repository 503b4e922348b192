//! Records the date, machine and software versions of a measurement.

use super::Report;
use crate::measure::Outcome;
use crate::measure::table::write_rows;
use crate::systems::processes::capture_stdout;
use quorate_testbed::own_quorate;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::path::Path;
use std::process::Command;
use std::sync::OnceLock;

/// The date, machine and software versions with which one part of a report was measured.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Provenance {
    pub(super) part: String,
    pub(super) date: String,
    /// The Git commit of the Quorate source.
    pub(super) commit: String,
    /// Versions of other systems that took part.
    pub(super) others: String,
    /// `log.flush.method` that `quorate format` stored; empty where it does not matter.
    pub(super) flush_method: String,
    pub(super) machine: String,
}

impl Provenance {
    /// Describes a measurement of `part` on the current machine and commit.
    pub(super) fn now(report: &Report<'_>, part: &str) -> Outcome<Self> {
        Ok(Self {
            part: part.to_owned(),
            date: report.arguments.date.clone(),
            commit: git_commit().to_owned(),
            others: String::new(),
            flush_method: String::new(),
            machine: crate::measure::machine::describe(&report.arguments.dir)?,
        })
    }

    /// Replaces the earlier origin of this part in `origins` and in their CSV file.
    pub(super) fn save(self, report: &Report<'_>, origins: &mut Vec<Self>) -> Outcome<()> {
        origins.retain(|origin| origin.part != self.part);
        origins.push(self);
        write_rows(&report.file_path("parts", "csv"), origins)
    }

    /// Returns a line that names the build and the CPUs with which the logs were measured.
    pub(super) fn short_description(&self) -> String {
        let cpus = match self.machine.split_once(", family") {
            Some((model, _)) => format!("{model})"),
            None => self.machine.clone(),
        };
        let build = build_phrase(&self.commit);
        format!("The logs were measured {build} on {cpus}.\n")
    }

    /// Returns a Markdown code block with the command that reproduces the report.
    pub(super) fn rerun_command(&self, words: &str) -> String {
        cargo_command(&format!("-- report {words} --date {}", self.date))
    }
}

/// Returns a Markdown code block that runs `quorate-bench` through cargo with `arguments`.
pub(super) fn cargo_command(arguments: &str) -> String {
    format!("```sh\ncargo run --release -p quorate-bench {arguments}\n```\n")
}

impl fmt::Display for Provenance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "Measured on {} {}",
            self.date,
            build_phrase(&self.commit)
        )?;
        if !self.others.is_empty() {
            write!(f, ", {}", self.others)?;
        }
        write!(f, ". Machine: {}.", self.machine)?;
        if !self.flush_method.is_empty() {
            let method = &self.flush_method;
            write!(f, " `quorate format` stored `log.flush.method={method}`.")?;
        }
        Ok(())
    }
}

/// Returns the commit from which the measured `quorate` was built, which need not be the one that
/// is checked out. A build from outside of a repository has only its version. The kind of build
/// follows in parentheses.
pub(super) fn git_commit() -> &'static str {
    static COMMIT: OnceLock<String> = OnceLock::new();
    COMMIT.get_or_init(|| match own_quorate() {
        Ok(program) => commit_of(&program),
        Err(_) => commit_and_build_kind(""),
    })
}

/// Works like [`git_commit`], for any `quorate` program.
pub(super) fn commit_of(program: &Path) -> String {
    let version = capture_stdout(Command::new(program).arg("--version"));
    commit_and_build_kind(&version.unwrap_or_default())
}

/// Takes the commit and the kind of build from the output of `quorate --version`.
fn commit_and_build_kind(output: &str) -> String {
    let output = output.trim();
    let (version, kind) = output.split_once(" (").unwrap_or((output, "plain build)"));
    let commit = version.split_once('+').map(|(_, commit)| commit);
    format!("{} ({kind}", commit.unwrap_or(env!("CARGO_PKG_VERSION")))
}

fn build_phrase(commit: &str) -> String {
    let kind = if commit.contains('.') {
        "version"
    } else {
        "commit"
    };
    format!("with {kind} {commit}")
}

/// Returns the words by which a page names the current build.
pub(super) fn current_build_phrase() -> String {
    build_phrase(git_commit())
}

/// Describes when and where parts were measured, with one paragraph for equal origins.
pub(super) fn describe_all(origins: &[Provenance]) -> String {
    let mut sorted = origins.to_vec();
    sorted.sort_by_cached_key(Provenance::to_string);
    let groups = sorted.chunk_by(|one, next| one.to_string() == next.to_string());
    let paragraphs = groups.map(|group| {
        let parts = Vec::from_iter(group.iter().map(|origin| origin.part.as_str()));
        if group.len() == origins.len() {
            group[0].to_string()
        } else {
            format!("Parts {}: {}", parts.join(", "), group[0])
        }
    });
    Vec::from_iter(paragraphs).join("\n\n")
}

/// Returns the names and versions of the etcd and NATS binaries in `directory`.
pub(super) fn rival_versions(directory: &Path) -> Vec<String> {
    let nats = program_version(&directory.join("nats-server"), "nats-server: v", "NATS");
    etcd_version(directory).into_iter().chain(nats).collect()
}

pub(super) fn etcd_version(directory: &Path) -> Option<String> {
    etcd_version_of(&directory.join("etcd"))
}

pub(super) fn etcd_version_of(program: &Path) -> Option<String> {
    program_version(program, "etcd Version: ", "etcd")
}

fn program_version(program: &Path, prefix: &str, name: &str) -> Option<String> {
    let text = capture_stdout(Command::new(program).arg("--version")).ok()?;
    let version = text.lines().next()?.strip_prefix(prefix)?;
    Some(format!("{name} {version}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_names_the_commit_and_the_kind_of_build() {
        let phrase = |output| build_phrase(&commit_and_build_kind(output));
        assert_eq!(
            phrase("quorate 0.7.0+1a2b3c4\n"),
            "with commit 1a2b3c4 (plain build)"
        );
        assert_eq!(
            phrase("quorate 0.7.0+1a2b3c4 (profile-guided build)\n"),
            "with commit 1a2b3c4 (profile-guided build)"
        );
    }
}
