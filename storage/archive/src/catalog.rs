//! Reads the manifests of a whole archive, and finds the files that are damaged, missing or
//! foreign.

use crate::archive::Archive;
use crate::error::ArchiveError;
use crate::file::{StoredFile, read_ahead};
use crate::layout::{file_directories, files, leading_number, partition_chain_directories};
use crate::manifest::Manifest;
use std::collections::{BTreeMap, HashMap};
use std::path::Path;

/// A base and its pieces.
#[derive(Debug)]
pub struct Chain {
    /// The number of the chain.
    pub number: u32,
    /// The runs that can be restored, beginning with the base. They end before the first bad file.
    pub runs: Vec<Manifest>,
    /// The readable runs after that file.
    pub(crate) later_runs: Vec<Manifest>,
    /// The bad files by their paths in the archive, which sort in the order of their runs.
    pub faults: BTreeMap<String, ArchiveError>,
}

/// The chains of an archive, oldest first.
#[derive(Debug)]
pub struct Catalog {
    pub(crate) root: Archive,
    /// The chains. There is at least one.
    pub chains: Vec<Chain>,
    /// The chain directories of earlier archives in the same place, which are not read.
    pub earlier_directories: Vec<String>,
}

impl Catalog {
    /// Reads all manifests in a directory or a bucket, and all content too if `checks_content`.
    ///
    /// # Errors
    /// Fails if the directory cannot be listed or has no archive.
    pub fn read(location: &Path, checks_content: bool) -> Result<Self, ArchiveError> {
        let root = &Archive::open(location)?;
        let mut manifests = HashMap::new();
        let mut faults = BTreeMap::new();
        let (directories, earlier_directories) = partition_chain_directories(root)?;
        for chain in directories {
            for directory in file_directories(root, &chain)? {
                let names = files(root, &directory)?;
                let opened = read_ahead(&names, |name| StoredFile::open(root, name));
                for (name, file) in names.iter().zip(opened) {
                    let checked = file.and_then(|file| {
                        manifests.insert(name.clone(), file.manifest.clone());
                        checks_content.then(|| file.check_content()).transpose()
                    });
                    match checked {
                        Err(error @ ArchiveError::Request(_)) => return Err(error),
                        checked => faults.extend(checked.err().map(|error| (name.clone(), error))),
                    }
                }
            }
        }
        find_broken_links(root, &manifests, &mut faults);
        let chains = group_by_chain(manifests, faults);
        if chains.is_empty() {
            return Err(ArchiveError::Refused(format!(
                "{} has no archive. Name the directory of `quorate archive update`",
                root.display()
            )));
        }
        let root = root.to_owned();
        Ok(Self {
            root,
            chains,
            earlier_directories,
        })
    }
}

fn chain_number_of(path: &str) -> u32 {
    let directory = path.split('/').next().unwrap_or_default();
    leading_number(directory).unwrap_or_default()
}

/// Adds a fault for each file that the next run's file links to, and that is missing or another.
fn find_broken_links(
    root: &Archive,
    manifests: &HashMap<String, Manifest>,
    faults: &mut BTreeMap<String, ArchiveError>,
) {
    let paths = manifests.keys().chain(faults.keys());
    let oldest_chain = paths.map(|path| chain_number_of(path)).min();
    let mut found = Vec::new();
    let mut path_by_run = HashMap::new();
    for (path, manifest) in manifests {
        if let Some(twin) = path_by_run.insert((manifest.chain, manifest.run), path) {
            found.push((path, format!("has the same number as {twin}")));
        }
        for link in [&manifest.previous, &manifest.base].into_iter().flatten() {
            let is_pruned = Some(chain_number_of(&link.path)) < oldest_chain;
            match manifests.get(&link.path) {
                None if !is_pruned => found.push((&link.path, "is missing".to_owned())),
                Some(linked) if linked.checksum != link.checksum => {
                    let fault = format!("and {path} come from different archives");
                    found.push((&link.path, fault));
                }
                _ => {}
            }
        }
    }
    // The message for a file must not depend on the order of the hash map.
    found.sort_unstable();
    for (path, fault) in found {
        let error = || ArchiveError::bad_file(&root.join(path), fault);
        faults.entry(path.clone()).or_insert_with(error);
    }
}

fn group_by_chain(
    manifests: HashMap<String, Manifest>,
    faults: BTreeMap<String, ArchiveError>,
) -> Vec<Chain> {
    let mut chains = BTreeMap::new();
    let new_chain = |number: &u32| Chain {
        number: *number,
        runs: Vec::new(),
        later_runs: Vec::new(),
        faults: BTreeMap::new(),
    };
    for (path, fault) in faults {
        let chain = chains.entry(chain_number_of(&path));
        chain
            .or_insert_with_key(new_chain)
            .faults
            .insert(path, fault);
    }
    for (path, manifest) in BTreeMap::from_iter(manifests) {
        let chain = chains.entry(manifest.chain).or_insert_with_key(new_chain);
        if chain.faults.contains_key(&path) {
            continue;
        }
        let follows_fault = chain.faults.keys().next().is_some_and(|bad| *bad < path);
        if follows_fault || manifest.run as usize != chain.runs.len() {
            chain.later_runs.push(manifest);
        } else {
            chain.runs.push(manifest);
        }
    }
    chains.into_values().collect()
}
