//! Builds a crate's module dependency graph from `use` statements and qualified paths, following
//! re-exports.
//!
//! A parent's use of its own child (`mod part; use part::Part;`) is not counted as a dependency.
//! Tests and the compatibility paths in `released.rs` are also ignored.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

/// The segments of a module or item path, starting at the crate root.
pub type Names = Vec<String>;

/// A map from each module of a crate to the modules that it uses.
pub type Imports = BTreeMap<Names, BTreeSet<Names>>;

/// Builds the module dependency graph of the crate whose sources are in `src`.
pub fn imports(src: &Path) -> Imports {
    let mut sources = BTreeMap::new();
    read_modules(src, &[], &mut sources);
    let mut reexports = BTreeMap::new();
    for (module, text) in &sources {
        for (is_public, import) in used_paths(text, module) {
            if is_public && let Some(item) = import.last() {
                let name = [module.clone(), vec![item.clone()]].concat();
                reexports.insert(name, import);
            }
        }
    }
    let found = |(module, text): (&Names, &String)| {
        // Re-exporting an item of a child module is not a dependency.
        let is_own = |import: &Names| import.len() > module.len() && import.starts_with(module);
        let imports = used_paths(text, module).into_iter();
        let imports = imports.filter(|(is_public, import)| !(*is_public && is_own(import)));
        let targets = imports.filter_map(|(_, import)| home(import, &sources, &reexports));
        (
            module.clone(),
            targets.filter(|target| target != module).collect(),
        )
    };
    sources.iter().map(found).collect()
}

/// Returns a dependency cycle, if there is one. Each module in the result uses the next.
pub fn circle(imports: &Imports) -> Option<Vec<Names>> {
    let mut left: BTreeMap<&Names, &BTreeSet<Names>> = imports.iter().collect();
    // Repeatedly remove modules with no remaining dependencies, which cannot be part of a cycle.
    loop {
        let ends = |targets: &BTreeSet<Names>| !targets.iter().any(|one| left.contains_key(one));
        let done: Vec<&Names> = left
            .iter()
            .filter(|(_, targets)| ends(targets))
            .map(|(module, _)| *module)
            .collect();
        if done.is_empty() {
            break;
        }
        left.retain(|module, _| !done.contains(module));
    }
    let mut path = vec![(*left.keys().next()?).clone()];
    loop {
        let targets = left[path.last().expect("it has a first")];
        let next = targets.iter().find(|one| left.contains_key(one))?.clone();
        if let Some(start) = path.iter().position(|one| *one == next) {
            return Some(path.split_off(start));
        }
        path.push(next);
    }
}

fn read_modules(dir: &Path, parent: &[String], into: &mut BTreeMap<Names, String>) {
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        let stem = path.file_stem().unwrap().to_string_lossy().into_owned();
        if ["tests", "main"].contains(&&*stem) {
            continue;
        }
        let module = match stem.as_str() {
            "lib" | "mod" => parent.to_vec(),
            _ => [parent, &[stem]].concat(),
        };
        if path.is_dir() {
            read_modules(&path, &module, into);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            into.insert(module, code(&fs::read_to_string(&path).unwrap()));
        }
    }
}

/// Strips comments, string literals and the trailing test module from `source`.
fn code(source: &str) -> String {
    let lines = source
        .lines()
        .take_while(|line| !line.ends_with("mod tests {"));
    let bare = lines.map(|line| line.split("//").next().unwrap_or_default());
    let joined = bare.collect::<Vec<_>>().join("\n");
    joined.split('"').step_by(2).collect()
}

/// Returns the module that defines an imported item, following re-exports.
fn home(
    mut import: Names,
    sources: &BTreeMap<Names, String>,
    reexports: &BTreeMap<Names, Names>,
) -> Option<Names> {
    for _ in 0..5 {
        match reexports.get(&import) {
            Some(behind) if *behind != import => import = behind.clone(),
            _ => break,
        }
    }
    let prefixes = (0..=import.len()).rev().map(|len| import[..len].to_vec());
    prefixes
        .into_iter()
        .find(|prefix| sources.contains_key(prefix))
}

/// Returns the crate-local paths that `code` uses, each with a flag that is set for a re-export.
fn used_paths(code: &str, module: &[String]) -> Vec<(bool, Names)> {
    let mut found = Vec::new();
    let statements = code.split("use ").skip(1);
    let is_public = |text: &str| {
        let text = text.trim_end();
        ["pub", "pub(crate)", "pub(super)"]
            .iter()
            .any(|word| text.ends_with(word))
    };
    let before = code.split("use ").map(is_public);
    for (statement, is_public) in statements.zip(before) {
        let tree = statement.split(';').next().unwrap_or_default();
        let tree: String = tree.split_whitespace().collect::<Vec<_>>().join(" ");
        for path in flat(&tree) {
            let path = path.split(" as ").next().unwrap_or_default();
            let is_relative = is_public && !path.contains("crate::");
            found.extend(
                absolute(path, module, is_relative)
                    .into_iter()
                    .map(|names| (is_public, names)),
            );
        }
    }
    for start in ["crate::", "super::"] {
        for (at, _) in code.match_indices(start) {
            let is_name = |c: char| c.is_alphanumeric() || c == '_' || c == ':';
            let path = code[at..].split(|c| !is_name(c)).next().unwrap_or_default();
            // Brace groups were already handled with the `use` statements above.
            if !path.ends_with(':') {
                let names = absolute(path, module, false).into_iter();
                found.extend(names.map(|names| (false, names)));
            }
        }
    }
    found
}

/// Expands a use tree such as `a::{b, c::{d, e}}` into individual paths.
fn flat(tree: &str) -> Vec<String> {
    let Some((prefix, rest)) = tree.split_once('{') else {
        return vec![tree.trim().to_owned()];
    };
    let inner = rest.trim_end().strip_suffix('}').unwrap_or(rest);
    let mut parts = vec![String::new()];
    let mut depth = 0;
    for c in inner.chars() {
        match c {
            '{' => depth += 1,
            '}' => depth -= 1,
            ',' if depth == 0 => {
                parts.push(String::new());
                continue;
            }
            _ => {}
        }
        parts.last_mut().expect("it has a first").push(c);
    }
    let parts = parts.iter().filter(|part| !part.trim().is_empty());
    parts
        .flat_map(|part| flat(part.trim()))
        .map(|path| format!("{}{path}", prefix.trim()))
        .collect()
}

/// Resolves `path`, as written in `module`, from the crate root. Returns `None` for a path into
/// another crate. `is_relative` allows the path to start with a child module, as in a `pub use`.
fn absolute(path: &str, module: &[String], is_relative: bool) -> Option<Names> {
    let mut names: Names = path
        .split("::")
        .map(|name| name.trim().to_owned())
        .collect();
    names.retain(|name| name != "self");
    let mut base = match names.first().map(String::as_str) {
        Some("crate") => {
            names.remove(0);
            Vec::new()
        }
        Some("super") => module.to_vec(),
        _ if is_relative => module.to_vec(),
        _ => return None,
    };
    while names.first().is_some_and(|name| name == "super") {
        names.remove(0);
        base.pop();
    }
    Some([base, names].concat())
}
