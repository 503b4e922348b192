//! Replays the committed corpus, and the inputs in `fuzz/regressions` that have exposed bugs.

use quorate_fuzz::{corpus, run, target_names};
use std::fs;
use std::path::PathBuf;

/// A drop guard that prints the target and the input if the replay panics.
struct ReplayGuard<'a>(&'a str, &'a [u8]);

impl Drop for ReplayGuard<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("{} did not withstand {:02x?}", self.0, self.1);
        }
    }
}

fn replay(name: &str, input: &[u8]) {
    let _told = ReplayGuard(name, input);
    run(name, input);
}

#[test]
fn every_corpus_input_runs_without_a_panic() {
    for name in target_names() {
        let inputs = corpus::read(name).expect("a corpus");
        assert!(inputs.len() > 4, "the corpus of {name} is as good as empty");
        for input in &inputs {
            replay(name, input);
        }
    }
}

/// Replays the regression inputs, which are named `<target>-<description>`.
#[test]
fn every_regression_input_runs_without_a_panic() {
    let dir = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("regressions");
    for entry in fs::read_dir(dir).expect("regressions") {
        let path = entry.expect("an entry").path();
        if path.extension().is_some_and(|extension| extension == "md") {
            continue;
        }
        let name = path.file_name().expect("a file").to_string_lossy();
        let target = target_names().find(|target| name.starts_with(target));
        let target = target.expect("a regression of a target");
        replay(target, &fs::read(&path).expect("an input"));
    }
}

/// The fuzz binaries are in a separate workspace, so no other test notices if they get out of sync
/// with the targets.
#[test]
fn fuzz_targets_and_binaries_correspond_one_to_one() {
    let fuzz = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../libfuzzer");
    let manifest = fs::read_to_string(fuzz.join("Cargo.toml")).expect("a manifest");
    let mut found: Vec<String> = fs::read_dir(fuzz.join("fuzz_targets"))
        .expect("the binaries")
        .map(|entry| entry.expect("an entry").path())
        .map(|path| path.file_stem().unwrap().to_string_lossy().into_owned())
        .collect();
    found.sort_unstable();
    let mut names: Vec<&str> = target_names().collect();
    names.sort_unstable();
    assert_eq!(found, names);
    for name in names {
        assert!(
            manifest.contains(&format!("name = \"{name}\"")),
            "no binary {name}"
        );
        let source = fs::read_to_string(fuzz.join(format!("fuzz_targets/{name}.rs"))).unwrap();
        assert!(
            source.contains(&format!("quorate_fuzz::run(\"{name}\", data)")),
            "{source}"
        );
    }
}
