//! Tests that programs which follow the last release's manual compile and run with today's crates.
//!
//! The examples, and the Rust snippets of the manual and the READMEs, come from the Git history.
//! `rustc` links them with the libraries that the workspace has already built. A snippet that is
//! not a whole program becomes a test, with the names that `snippet_context.rs` provides.

use crate::common::{TestResult, WAIT_TIMEOUT, run, s, voter, wait_for};
use quorate_testbed::releases::LAST_RELEASE;
use quorate_testbed::{Process, Voters};
use serde_json::Value;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;

const REPOSITORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

/// The crates that the programs may use.
const CRATES: [&str; 7] = [
    "quorate_client",
    "quorate_engine",
    "quorate_sim",
    "redb",
    "serde",
    "serde_json",
    "tokio",
];

/// The examples that run until they are ended.
const SERVICES: [&str; 4] = ["cache.rs", "controller.rs", "election.rs", "service.rs"];

/// A file of the last release, or one snippet of it.
struct Source {
    path: String,
    code: String,
}

fn git(arguments: &[&str]) -> String {
    let mut git = Command::new("git");
    git.current_dir(REPOSITORY).args(arguments);
    run(git, "", WAIT_TIMEOUT).expect_success()
}

/// Returns the files of the last release that match any of the Git pathspecs.
fn released_files(pathspecs: &[&str]) -> Vec<Source> {
    let listed = git(&[&["grep", "-l", "", LAST_RELEASE, "--"], pathspecs].concat());
    let read = |path: &str| Source {
        path: path.to_owned(),
        code: git(&["show", path]),
    };
    listed.lines().map(read).collect()
}

fn examples() -> Vec<Source> {
    let pathspecs = ["client", "engine/embed", "engine/sim"].map(|of| format!("{of}/examples"));
    released_files(&pathspecs.each_ref().map(String::as_str))
}

/// Returns the Rust snippets of the documentation, except those that only quote an example.
fn snippets(examples: &[Source]) -> Vec<Source> {
    let unindented = |code: &str| String::from_iter(code.lines().map(str::trim));
    let examples = String::from_iter(examples.iter().map(|example| unindented(&example.code)));
    let mut snippets = Vec::new();
    for page in released_files(&["docs/*.md", "*README.md"]) {
        for rest in page.code.split("```rust").skip(1) {
            let (_, rest) = rest.split_once('\n').expect("a line after the fence");
            let (code, _) = rest.split_once("```").expect("a closing fence");
            if !examples.contains(&unindented(code)) {
                let (path, code) = (page.path.clone(), code.to_owned());
                snippets.push(Source { path, code });
            }
        }
    }
    snippets
}

/// Returns the arguments with which `rustc` finds the workspace's libraries.
fn library_arguments() -> TestResult<Vec<String>> {
    // With the examples, cargo chooses the features that it has used for the tests.
    let mut cargo = Command::new(env!("CARGO"));
    cargo.current_dir(REPOSITORY);
    cargo.args([
        "build",
        "--workspace",
        "--lib",
        "--examples",
        "--message-format=json",
    ]);
    let mut arguments = Vec::new();
    for line in run(cargo, "", s(1800)).expect_success().lines() {
        let artifact: Value = serde_json::from_str(line)?;
        let name = artifact["target"]["name"].as_str().unwrap_or_default();
        for file in artifact["filenames"].as_array().into_iter().flatten() {
            let file = file.as_str().expect("a path");
            let directory = Path::new(file).parent().expect("a directory");
            arguments.push(format!("-Ldependency={}", directory.display()));
            if CRATES.contains(&name) {
                arguments.push(format!("--extern={name}={file}"));
            }
        }
    }
    arguments.sort_unstable();
    arguments.dedup();
    Ok(arguments)
}

/// Compiles and runs programs in the directory of a voter, which also serves their clients.
struct Runner {
    voter: Voters,
    libraries: Vec<String>,
}

impl Runner {
    fn new() -> TestResult<Self> {
        let libraries = library_arguments()?;
        let voter = voter().start()?;
        Ok(Self { voter, libraries })
    }

    /// Compiles `code` with the voter's address in place of those in the manual. Returns the
    /// command that runs it in an empty directory.
    fn compile(&self, code: &str, flags: &[&str]) -> TestResult<(Command, PathBuf)> {
        let directory = tempfile::tempdir_in(self.voter.directory())?.keep();
        let address = self.voter.bootstrap();
        let code = code.replace("127.0.0.1:9092", &address);
        fs::write(
            directory.join("program.rs"),
            code.replace("a:9092,b:9092", &address),
        )?;
        let mut rustc = Command::new(Path::new(env!("CARGO")).with_file_name("rustc"));
        rustc
            .current_dir(&directory)
            .args(["--edition=2024", "--cap-lints=allow", "program.rs"]);
        rustc.args(flags).args(&self.libraries);
        let compiled = run(rustc, "", s(600));
        assert!(compiled.status.success(), "{}", compiled.stderr);
        let mut program = Command::new(directory.join("program"));
        program.current_dir(&directory);
        Ok((program, directory))
    }

    /// Asserts that a whole program ends with success, or that a service prints something.
    fn check_program(&self, source: &Source) -> TestResult {
        println!("{}", source.path);
        let (mut program, directory) = self.compile(&source.code, &[])?;
        if source.code.contains("QUORATE_BOOTSTRAP_SERVER") {
            program.env("QUORATE_BOOTSTRAP_SERVER", self.voter.bootstrap());
        }
        let name = source.path.rsplit('/').next().expect("a name");
        if SERVICES.contains(&name) {
            let output = directory.join("output");
            let service = Process::spawn(program.stdout(File::create(&output)?))?;
            wait_for("the output of the service", || {
                assert!(!service.has_exited());
                (fs::metadata(&output).ok()?.len() > 0).then_some(())
            });
        } else {
            // An embedded node takes its id and the voters, and then reads commands.
            program.args(["1", &format!("1@127.0.0.1:{}", self.voter.free_port(0))]);
            run(program, "show\nget a\n", WAIT_TIMEOUT).expect_success();
        }
        Ok(fs::remove_dir_all(directory)?)
    }
}

/// Turns a snippet that is not a whole program into items that can follow `snippet_context.rs`.
fn as_items(code: &str) -> String {
    if code.starts_with("impl StateMachine") {
        return format!("use super::Versioned as Counter;\n{code}");
    }
    if code.starts_with("#[test]") {
        // An unoptimized simulation takes many seconds for each seed.
        return code.replace("simulate(0..20,", "simulate(0..1,");
    }
    let body = format!("{{\n{code}; Ok(()) }}");
    let call = if code.contains("client") {
        // A loop that follows the log never ends.
        let ends = !code.contains("while let");
        format!("with_client({ends}, async |client, lock, events| {body})")
    } else {
        format!("with_node(|node, config| {body})")
    };
    format!("#[test] fn runs() -> Outcome {{ {call} }}")
}

#[test]
fn examples_compile_and_run() -> TestResult {
    let (runner, examples) = (Runner::new()?, examples());
    assert!(examples.len() > SERVICES.len());
    examples
        .iter()
        .try_for_each(|example| runner.check_program(example))
}

#[test]
fn snippets_of_the_documentation_compile_and_run() -> TestResult {
    let (runner, examples) = (Runner::new()?, examples());
    let is_program = |snippet: &Source| snippet.code.contains("fn main()");
    let (programs, fragments): (Vec<_>, Vec<_>) =
        snippets(&examples).into_iter().partition(is_program);
    assert!(!programs.is_empty() && !fragments.is_empty());
    programs
        .iter()
        .try_for_each(|program| runner.check_program(program))?;

    let is_counter = |example: &&Source| example.path.ends_with("replicated_counter.rs");
    let mut code = examples
        .iter()
        .find(is_counter)
        .expect("the counter")
        .code
        .clone();
    code += include_str!("snippet_context.rs")
        .split_once("\n\n")
        .expect("a header")
        .1;
    for (number, fragment) in fragments.iter().enumerate() {
        let (path, items) = (&fragment.path, as_items(&fragment.code));
        code += &format!("// {path}\nmod snippet_{number} {{ use super::*;\n{items} }}\n");
    }
    let (tests, _) = runner.compile(&code, &["--test"])?;
    println!("{}", run(tests, "", s(600)).expect_success());
    Ok(())
}
