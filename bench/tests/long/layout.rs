//! Checks that the directories of the crate form layers.

use std::fs;
use std::path::Path;

/// The directories of `src`. Each may import only those before it.
const LAYERS: [&str; 5] = ["measure", "clients", "systems", "commands", "report"];

/// Checks the file or directory at `path`, whose module is `depth` levels below the crate root.
fn check_imports(path: &Path, depth: usize, allowed: &[&str]) {
    if path.is_dir() {
        for entry in fs::read_dir(path).unwrap() {
            check_imports(&entry.unwrap().path(), depth + 1, allowed);
        }
        return;
    }
    let source = fs::read_to_string(path).unwrap();
    for root in ["crate::".to_owned(), "super::".repeat(depth)] {
        for rest in source.split(&root).skip(1) {
            assert!(
                allowed.iter().any(|layer| rest.starts_with(layer)),
                "{} uses {root}{}, but may use only {allowed:?}",
                path.display(),
                rest.lines().next().unwrap_or_default()
            );
        }
    }
}

#[test]
fn each_directory_imports_only_the_directories_before_it() {
    for entry in fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/src")).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_stem().unwrap();
        match LAYERS.iter().position(|layer| name == *layer) {
            Some(index) => check_imports(&path, 1, &LAYERS[..=index]),
            None => assert_eq!(name, "main", "move this module into one of {LAYERS:?}"),
        }
    }
}
