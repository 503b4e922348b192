//! Checks of repository conventions that the compiler does not enforce.
//!
//! They cover the layering of crates and modules, file length, the 100-column limit, markers of
//! unfinished work, and page titles. Each failure names the offending file.

mod imports;
mod packages;
mod texts;

use imports::{circle, imports};
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

/// The directory and name of each crate. A crate may depend only on crates listed before it.
const PACKAGES: &[(&str, &str)] = &[
    ("engine/types", "quorate-types"),
    ("engine/raft", "quorate-raft"),
    ("engine/ring", "quorate-ring"),
    ("engine/properties", "quorate-properties"),
    ("storage/format", "quorate-format"),
    ("storage", "quorate-storage"),
    ("storage/archive", "quorate-archive"),
    ("net/wire", "quorate-wire"),
    ("net/security", "quorate-security"),
    ("net", "quorate-net"),
    ("client", "quorate-client"),
    ("net/http", "quorate-http"),
    ("engine/replica", "quorate-replica"),
    ("engine/state", "quorate-state"),
    ("engine/config", "quorate-config"),
    ("engine/observe", "quorate-observe"),
    ("engine/runtime", "quorate-runtime"),
    ("engine/embed", "quorate-engine"),
    ("engine/node", "quorate"),
    ("engine/testbed", "quorate-testbed"),
    ("engine/sim", "quorate-sim"),
    ("engine/etcd", "quorate-etcd"),
    ("bench", "quorate-bench"),
    ("engine/fuzz", "quorate-fuzz"),
];

/// Forbidden dependencies: each crate with the crates it must not depend on, even transitively.
const APART: &[(&str, &[&str])] = &[
    (
        "quorate-client",
        &["quorate-raft", "quorate-ring", "quorate-storage"],
    ),
    ("quorate-ring", &["quorate-raft"]),
    ("quorate-net", &["quorate-storage"]),
    ("quorate-format", &["quorate-raft", "quorate-ring"]),
    ("quorate-wire", &["quorate-raft", "quorate-ring"]),
];

/// The top-level modules of each layered crate. A module may use only modules listed after it.
const PARTS: &[(&str, &[&str])] = &[
    (
        "engine/runtime",
        &[
            "start",
            "loops",
            "link",
            "clone_marker",
            "durable",
            "own_problem",
            "machine",
            "process",
            "thread_group",
        ],
    ),
    (
        "engine/observe",
        &[
            "observer", "admin", "latency", "metrics", "clock", "version",
        ],
    ),
    (
        "engine/replica",
        &[
            "member",
            "client_service",
            "replica",
            "work",
            "groups",
            "problems",
            "key_index",
            "ttl",
            "bulk",
            "now",
        ],
    ),
    (
        "net",
        &[
            "connection_set",
            "peers",
            "raft_wire",
            "connection",
            "access",
            "blocking_client",
            "outbound",
        ],
    ),
    (
        "storage",
        &[
            "tools", "recovery", "snapshot", "log", "error", "disk", "segment",
        ],
    ),
];

/// Crates whose modules may have dependency cycles. The Raft core keeps each state's data and rules
/// in one file, and the states transition to one another.
const CIRCLES: &[&str] = &["engine/raft"];

const FILE_LINES_MAX: usize = 700;
/// The maximum number of files directly in the `src` directory of a crate listed in `PARTS`.
const TOP_FILES_MAX: usize = 12;

/// Crates exempt from the file length limit. The Raft core is organized as one file per state.
const LONG_FILES: &[&str] = &["engine/raft"];

const COLUMNS_MAX: usize = 100;

/// Forbidden markers of unfinished work. They are split so that this file passes its own check.
const UNFINISHED: &[&str] = &[
    concat!("FIX", "ME"),
    concat!("XX", "X"),
    concat!("todo", "!("),
    concat!("unimplemented", "!("),
];

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// Reads every workspace file with `extension`, keyed by its path from the root.
fn files(extension: &str) -> BTreeMap<PathBuf, String> {
    let mut found = BTreeMap::new();
    let mut dirs = vec![root()];
    while let Some(dir) = dirs.pop() {
        for entry in fs::read_dir(dir).unwrap() {
            let path = entry.unwrap().path();
            let name = path.file_name().unwrap().to_string_lossy().into_owned();
            if path.is_dir() {
                if !matches!(name.as_str(), "target" | ".git" | "quorate-data") {
                    dirs.push(path);
                }
            } else if path.extension().is_some_and(|found| found == extension) {
                let text = fs::read_to_string(&path).unwrap();
                found.insert(path.strip_prefix(root()).unwrap().to_owned(), text);
            }
        }
    }
    assert!(!found.is_empty(), "no .{extension} files found");
    found
}

/// Returns the keys in the `[section]` table of a Cargo manifest.
fn names(manifest: &str, section: &str) -> Vec<String> {
    let header = format!("[{section}]");
    let lines = manifest
        .lines()
        .skip_while(|line| line.trim() != header)
        .skip(1);
    lines
        .take_while(|line| !line.starts_with('['))
        .filter(|line| !line.starts_with('#'))
        .filter_map(|line| line.split(['=', '.', ' ']).next())
        .map(|name| name.trim().to_owned())
        .filter(|name| !name.is_empty())
        .collect()
}

/// Returns a crate's direct, non-optional dependencies within the workspace.
fn needs(name: &str) -> Vec<String> {
    let (dir, _) = PACKAGES.iter().find(|(_, own)| *own == name).unwrap();
    let manifest = fs::read_to_string(root().join(dir).join("Cargo.toml")).unwrap();
    assert!(
        manifest.contains(&format!("name = \"{name}\"")),
        "{dir} is not {name}"
    );
    let lines = manifest.lines().filter(|line| !line.contains("optional"));
    let mut needed = names(&lines.collect::<Vec<_>>().join("\n"), "dependencies");
    needed.retain(|other| PACKAGES.iter().any(|(_, ours)| ours == other));
    needed
}

#[test]
fn crate_dependencies_follow_the_layer_order() {
    for (at, (_, name)) in PACKAGES.iter().enumerate() {
        for needed in needs(name) {
            let is_above = PACKAGES[..at].iter().any(|(_, above)| *above == needed);
            assert!(is_above, "{name} must not depend on {needed}");
        }
    }
    for (name, forbidden) in APART {
        let mut open = needs(name);
        while let Some(needed) = open.pop() {
            assert!(!forbidden.contains(&&*needed), "{name} needs {needed}");
            open.extend(needs(&needed));
        }
    }
}

#[test]
fn the_etcd_server_uses_only_the_public_api_of_the_engine() {
    // Only the command `extract` reads archives.
    assert_eq!(needs("quorate-etcd"), ["quorate-archive", "quorate-engine"]);
}

/// An application that embeds a node must keep control of its signal handlers, panic hook, logger
/// and resource limits.
#[test]
fn engine_does_not_change_process_wide_state() {
    for (path, text) in files("rs")
        .iter()
        .filter(|(path, _)| path.starts_with("engine/embed") || path.starts_with("engine/runtime"))
    {
        for word in [
            "signal_hook",
            "set_hook",
            "process::exit",
            "process::abort",
            "setrlimit",
            "raise_open_files_limit",
            "quorate_ring::reserve_cpus",
            "tracing_subscriber",
        ] {
            assert!(!text.contains(word), "{} uses {word}", path.display());
        }
    }
}

#[test]
fn modules_import_only_from_lower_layers() {
    let mut faults = Vec::new();
    for (dir, parts) in PARTS {
        let place = |module: &[String]| {
            let top = module.first()?;
            parts.iter().position(|part| top == part)
        };
        for (module, targets) in imports(&root().join(dir).join("src")) {
            let Some(from) = place(&module) else {
                assert!(
                    module.is_empty(),
                    "{dir}: {module:?} is not in the list of parts"
                );
                continue;
            };
            for target in targets {
                if place(&target).is_none_or(|to| to < from) {
                    faults.push(format!("{dir}: {module:?} uses {target:?}"));
                }
            }
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

#[test]
fn modules_have_no_import_cycles() {
    for (dir, _) in PACKAGES.iter().filter(|(dir, _)| !CIRCLES.contains(dir)) {
        let found = circle(&imports(&root().join(dir).join("src")));
        assert_eq!(found, None, "{dir}: each of these uses the next");
    }
}

#[test]
fn file_length_and_top_level_file_count_stay_within_limits() {
    let mut faults = Vec::new();
    let mut tops = BTreeMap::<PathBuf, usize>::new();
    for (path, text) in files("rs") {
        let is_long = LONG_FILES.iter().any(|long| path.starts_with(long));
        let code = text.lines().filter(|line| !line.trim().starts_with("//"));
        if !is_long && code.count() > FILE_LINES_MAX {
            faults.push(format!(
                "{}: more than {FILE_LINES_MAX} lines of code",
                path.display()
            ));
        }
        let dir = path.parent().expect("a file is in a directory");
        if PARTS
            .iter()
            .any(|(part, _)| dir == Path::new(part).join("src"))
        {
            *tops.entry(dir.to_owned()).or_default() += 1;
        }
    }
    for (dir, files) in tops.iter().filter(|(_, files)| **files > TOP_FILES_MAX) {
        faults.push(format!(
            "{}: {files} files beside each other",
            dir.display()
        ));
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

/// The replica must not do its own I/O, because the simulator runs it with virtual time and disks.
#[test]
fn replica_crate_uses_no_thread_file_socket_or_ring() {
    for (path, text) in files("rs") {
        if !path.starts_with("engine/replica/src") {
            continue;
        }
        for word in [
            "std::fs",
            "std::net",
            "std::thread",
            "quorate_ring",
            "quorate_client",
            "getrandom",
            "wall_clock::",
            "::now()",
        ] {
            assert!(!text.contains(word), "{} uses {word}", path.display());
        }
    }
}

/// The order of the table in docs/internals/ARCHITECTURE.md tells readers which dependencies are
/// allowed.
#[test]
fn architecture_doc_lists_the_crates_in_dependency_order() {
    let page = fs::read_to_string(root().join("docs/internals/ARCHITECTURE.md")).unwrap();
    let row = |(dir, name): &(&str, &str)| {
        let at = page.find(&format!("| `{dir}` | {name} |"));
        at.unwrap_or_else(|| panic!("docs/internals/ARCHITECTURE.md has no row for {dir}, {name}"))
    };
    assert!(PACKAGES.iter().map(row).is_sorted());
}

/// Checks the references of the form `file`: `function` in docs/internals/ARCHITECTURE.md.
#[test]
fn functions_named_in_the_architecture_doc_exist() {
    let page = fs::read_to_string(root().join("docs/internals/ARCHITECTURE.md")).unwrap();
    let parts: Vec<&str> = page.split('`').collect();
    let mut named = 0;
    for part in parts.windows(3).filter(|part| part[1] == ": ") {
        let file = part[0];
        let function = part[2];
        let source = fs::read_to_string(root().join(file)).unwrap();
        assert!(
            source.contains(&format!("fn {function}")),
            "{file} has no {function}"
        );
        named += 1;
    }
    assert!(named >= 5, "{named} functions on the page");
}

#[test]
fn raft_core_depends_only_on_the_shared_types() {
    let dependencies = |dir: &str| {
        let manifest = fs::read_to_string(root().join(dir).join("Cargo.toml")).unwrap();
        names(&manifest, "dependencies")
    };
    assert_eq!(dependencies("engine/raft"), ["quorate-types"]);
    assert_eq!(dependencies("engine/types"), Vec::<String>::new());
}

/// The `mutants` feature compiles deliberate bugs into the Raft core, so a standalone build of the
/// node must not enable it.
#[test]
fn only_the_simulator_enables_the_mutants_feature() {
    for (dir, name) in PACKAGES.iter().filter(|(dir, _)| *dir != "engine/raft") {
        let manifest = fs::read_to_string(root().join(dir).join("Cargo.toml")).unwrap();
        assert_eq!(
            manifest.contains("\"mutants\""),
            *name == "quorate-sim",
            "{name}"
        );
    }
}

#[test]
fn lines_fit_the_column_limit_and_have_no_todo_markers() {
    let mut faults = Vec::new();
    for (path, text) in files("rs") {
        for (number, line) in text.lines().enumerate() {
            let at = format!("{}:{}", path.display(), number + 1);
            if line.chars().count() > COLUMNS_MAX {
                faults.push(format!("{at}: more than {COLUMNS_MAX} columns"));
            }
            for word in UNFINISHED.iter().filter(|word| line.contains(**word)) {
                faults.push(format!("{at}: {word}"));
            }
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

#[test]
fn only_the_ring_crate_allows_unsafe_code() {
    for (dir, _) in PACKAGES.iter().filter(|(dir, _)| *dir != "engine/ring") {
        for name in ["src/lib.rs", "src/main.rs"] {
            let Ok(text) = fs::read_to_string(root().join(dir).join(name)) else {
                continue;
            };
            assert!(
                text.contains("#![forbid(unsafe_code)]"),
                "{dir}/{name} allows unsafe code"
            );
        }
    }
}

/// The host tests use a custom harness, which would never run a `#[test]` function.
#[test]
fn host_tests_are_registered_with_their_custom_harness() {
    let dir = Path::new("engine/node/tests/host");
    for (path, text) in files("rs").iter().filter(|(path, _)| path.starts_with(dir)) {
        assert!(
            !text.lines().any(|line| line.trim() == "#[test]"),
            "{}: make the test `pub fn` without #[test] and name it in host/mod.rs",
            path.display()
        );
    }
}

#[test]
fn every_doc_page_has_exactly_one_title() {
    for (path, text) in files("md") {
        let mut fenced = false;
        let mut titles = 0;
        for line in text.lines() {
            fenced ^= line.starts_with("```");
            titles += usize::from(!fenced && line.starts_with("# "));
        }
        assert_eq!(titles, 1, "{} has {titles} titles", path.display());
    }
}

#[test]
fn every_source_file_has_a_module_doc_comment() {
    for (path, text) in files("rs") {
        assert!(
            text.starts_with("//!"),
            "{} does not begin with //!",
            path.display()
        );
    }
}
