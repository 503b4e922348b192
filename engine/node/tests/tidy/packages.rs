//! Checks that each crate meets the requirements of `cargo package --workspace` and crates.io.

use super::{PACKAGES, files, root};
use std::fs;
use std::path::{Component, Path, PathBuf};

#[test]
fn every_crate_has_a_description_and_a_license() {
    let license = fs::read_to_string(root().join("LICENSE")).unwrap();
    for (dir, name) in PACKAGES {
        let manifest = fs::read_to_string(root().join(dir).join("Cargo.toml")).unwrap();
        let has = |line: &str| manifest.lines().any(|own| own.starts_with(line));
        for line in ["description = ", "version.workspace", "license.workspace"] {
            assert!(has(line), "{name} has no line {line}");
        }
        if !has("publish = false") {
            assert!(has("readme"), "{name} has no readme");
            let own = fs::read_to_string(root().join(dir).join("LICENSE"));
            let link = "a link to the file at the root";
            assert_eq!(own.ok().as_ref(), Some(&license), "{dir}/LICENSE: {link}");
        }
    }
}

/// Users must be able to tell which crates they can rely on.
#[test]
fn every_library_but_the_supported_ones_says_that_it_is_internal() {
    let supported = ["quorate-client", "quorate-engine", "quorate-sim"];
    for (dir, name) in PACKAGES {
        if let Ok(text) = fs::read_to_string(root().join(dir).join("src/lib.rs")) {
            let is_internal = text.contains("This crate is internal to Quorate");
            assert_eq!(is_internal, !supported.contains(name), "{name}");
        }
    }
}

/// A published crate's path dependencies must also specify a version.
#[test]
fn internal_dependencies_specify_the_workspace_version() {
    let manifest = fs::read_to_string(root().join("Cargo.toml")).unwrap();
    let version = manifest.lines().find(|line| line.starts_with("version = "));
    let version = version.expect("a version");
    let mut ours = manifest.lines().filter(|line| line.contains("path = "));
    assert!(ours.clone().count() > 5);
    let without = ours.find(|line| !line.contains(version));
    assert_eq!(without, None, "needs {version}");
    for (dir, name) in PACKAGES {
        let manifest = fs::read_to_string(root().join(dir).join("Cargo.toml")).unwrap();
        // Cargo leaves a development dependency without a version out of the package.
        let mut tables = manifest.split("\n[");
        let has_path = tables
            .any(|table| !table.starts_with("dev-dependencies") && table.contains("{ path = \""));
        assert!(!has_path, "{name}: use the dependency of the workspace");
    }
}

/// A published crate contains only the files in its own directory.
#[test]
fn code_includes_only_files_of_its_own_package() {
    for (path, text) in files("rs") {
        let package = PACKAGES
            .iter()
            .find(|(dir, _)| path.starts_with(format!("{dir}/src")));
        let Some((dir, _)) = package.filter(|_| !path.ends_with("tests.rs")) else {
            continue;
        };
        for macro_name in ["include_str!(\"", "include_bytes!(\""] {
            for rest in text.split(macro_name).skip(1) {
                let included = rest.split('"').next().unwrap_or_default();
                let included = normalize_path(&path.parent().unwrap().join(included));
                let at = path.display();
                assert!(
                    included.starts_with(dir),
                    "{at} includes {}",
                    included.display()
                );
            }
        }
    }
}

/// Resolves the `..` components of `path` without accessing the file system.
fn normalize_path(path: &Path) -> PathBuf {
    let mut plain = PathBuf::new();
    for part in path.components() {
        match part {
            Component::ParentDir => assert!(plain.pop(), "{} leaves the workspace", path.display()),
            part => plain.push(part),
        }
    }
    plain
}
