//! Tests archives whose files are bad, and the sample of the format that later releases must read.

use super::{Archive, single_voter};
use crate::common::TestResult;
use std::fs;
use std::os::unix::fs::{MetadataExt, chown};
use std::path::Path;
use std::process::Command;

/// Asserts that `file` is named as bad, and that no offset restores anything but its true state.
fn assert_named(archive: &Archive, file: &Path, moments: &[(i64, String)]) {
    let name = file.display().to_string();
    let verified = archive.verify();
    assert!(
        !verified.status.success() && verified.stdout.contains(&name),
        "{verified:?}"
    );
    let mut refusal_count = 0;
    for (end, value) in moments {
        let result = archive.restore(&[&format!("--before-offset={end}"), "--chain=1"]);
        if result.status.success() {
            assert_eq!(&super::read_backup(&archive.backup).1["key"].1, value);
        } else {
            assert!(result.stderr.contains(&archive.dir), "{result:?}");
            assert!(!Path::new(&archive.backup).exists());
            refusal_count += 1;
        }
    }
    assert!(refusal_count > 0, "{name}");
}

#[test]
fn each_file_that_is_damaged_removed_or_swapped_is_named_instead_of_restored() -> TestResult {
    let (nodes, archive, twin) = (single_voter()?, Archive::new(), Archive::new());
    let mut moments = Vec::new();
    for value in ["a", "b", "c"] {
        nodes.put("key", value);
        archive.update_from(&nodes, &[]);
        twin.update_from(&nodes, &[]);
        moments.push((archive.restored(&[]).0, value.to_owned()));
    }
    // Only a later file can show that the newest one is missing.
    archive.update_from(&nodes, &[]);
    let (files, twin_files) = (archive.files(), twin.files());
    for (index, file) in files.iter().enumerate().take(3) {
        let original = fs::read(file)?;
        let flipped = |at: usize| {
            let mut bytes = original.clone();
            bytes[at] ^= 1;
            bytes
        };
        for bytes in [
            flipped(7), // an offset, which a batch's own checksum does not cover
            flipped(original.len() - 30),
            original[..original.len() / 2].to_vec(),
            Vec::new(),
            fs::read(&files[index + 1])?,
            fs::read(&twin_files[index])?,
        ] {
            fs::write(file, bytes)?;
            assert_named(&archive, file, &moments);
        }
        fs::remove_file(file)?;
        assert_named(&archive, file, &moments);
        fs::write(file, original)?;
    }
    assert_eq!(archive.chains().len(), 1);

    fs::remove_file(&files[1])?;
    assert!(archive.update_from(&nodes, &[]).contains("is missing"));
    assert_eq!(archive.restored(&[]).1["key"].1, "c");

    let newest = archive.files().pop().expect("a base");
    let mut bytes = fs::read(&newest)?;
    bytes[7] ^= 1;
    fs::write(newest, bytes)?;
    assert!(archive.update_from(&nodes, &[]).contains("is damaged"));
    assert_eq!(archive.restored(&[]).1["key"].1, "c");
    Ok(())
}

#[test]
fn time_within_a_missing_chain_is_refused_instead_of_getting_an_older_state() -> TestResult {
    let (nodes, archive) = (single_voter()?, Archive::new());
    archive.update_from(&nodes, &[]);
    archive.update_from(&nodes, &["--new-base"]);
    nodes.put("key", "second");
    archive.update_from(&nodes, &[]);
    let time = archive.chains()[1]["last_time"].clone();
    let flags = ["--time", time.as_str().expect("a time")];
    archive.update_from(&nodes, &["--new-base"]);
    assert_eq!(archive.restored(&flags).1["key"].1, "second");

    let second_base = &archive.files()[2];
    fs::remove_dir_all(second_base.ancestors().nth(2).expect("a chain"))?;
    assert!(archive.restore(&flags).stderr.contains("is missing"));
    Ok(())
}

#[test]
fn run_as_root_leaves_its_files_to_the_owner_of_the_archive() -> TestResult {
    const OWNER: u32 = 65_534;
    let (nodes, archive) = (single_voter()?, Archive::new());
    fs::create_dir(&archive.dir)?;
    // Only root can give the directory away. Another user's files keep that user as their owner.
    let _ = chown(&archive.dir, Some(OWNER), Some(OWNER));
    let owner = fs::metadata(&archive.dir)?.uid();
    archive.update_from(&nodes, &[]);
    let (base, lock) = (&archive.files()[0], Path::new(&archive.dir).join(".lock"));
    for path in base.ancestors().take(3).chain([&*lock]) {
        assert_eq!(fs::metadata(path)?.uid(), owner, "{}", path.display());
    }
    Ok(())
}

#[test]
fn run_that_cannot_write_leaves_the_archive_intact_for_the_next_one() -> TestResult {
    let (nodes, archive) = (single_voter()?, Archive::new());
    archive.update_from(&nodes, &[]);
    nodes.put("key", &"x".repeat(100_000));
    let limited = Command::new("prlimit")
        .args([
            "--fsize=4096",
            crate::common::QUORATE,
            "archive",
            "update",
            &archive.dir,
        ])
        .args(["--bootstrap-server", &nodes.client(1)])
        .output()?;
    assert!(String::from_utf8(limited.stderr)?.contains("cannot write"));
    assert_eq!((archive.chains().len(), archive.files().len()), (1, 1));
    archive.update_from(&nodes, &[]);
    assert_eq!(archive.restored(&[]).1["key"].1.len(), 100_000);
    Ok(())
}

/// The sample has `key=first` in its base, `key=second` and `gone=` in a piece, and the deletion
/// of `gone` in another. The last piece and a second chain have `key=third`.
#[test]
fn archive_of_release_0_7_0_restores_its_moments() -> TestResult {
    let mut archive = Archive::new();
    archive.dir = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/quorum/archives/sample").to_owned();
    let chains = archive.chains();
    let values = |flags: &[&str]| {
        let keys = archive.restored(flags).1.into_iter();
        Vec::from_iter(keys.map(|(key, (_, value))| format!("{key}={value}")))
    };
    assert_eq!(chains[0]["first_time"], "2027-01-03T10:03:01.980Z");
    assert_eq!(values(&["--before-offset=5", "--chain=1"]), ["key=first"]);
    assert_eq!(values(&["--before-offset=7"]), ["gone=", "key=second"]);
    assert_eq!(values(&["--before-offset=8", "--chain=1"]), ["key=second"]);
    assert_eq!(values(&["--chain=1"]), ["key=third"]);
    assert_eq!(values(&[]), ["key=third"]);
    Ok(())
}
