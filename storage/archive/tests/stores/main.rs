//! Tests archives in real stores, and behind a proxy that imitates other stores.
//!
//! The runs have invented times and content, so they need no quorum. `SEED` selects other runs and
//! faults.

mod losses;
mod pruning;
mod refusals;
mod seeded;

use quorate_archive::{Archive, ArchiveError, ArchiveWriter, Catalog, Manifest};
use quorate_format::LoggedVoters;
use quorate_storage::{BackupMetadata, DerivedState, ProducerLimits};
use quorate_testbed::{Fate, S3Endpoint, S3Proxy};
use quorate_types::Offset;
use std::path::Path;
use std::time::Duration;

type TestResult<T = ()> = Result<T, Box<dyn std::error::Error>>;

const MINUTE_MS: i64 = 60_000;

/// The size of a file that is uploaded in parts.
const LARGE: usize = (16 << 20) + 1000;

/// One run of the archiver.
#[derive(Clone, Copy, Default)]
struct Run {
    minute: i64,
    size: usize,
    is_base: bool,
    keep: Option<Duration>,
}

impl Run {
    fn piece(minute: i64) -> Self {
        Self {
            minute,
            size: 10,
            ..Self::default()
        }
    }

    fn base(minute: i64) -> Self {
        Self {
            is_base: true,
            ..Self::piece(minute)
        }
    }

    fn with_size(self, size: usize) -> Self {
        Self { size, ..self }
    }

    fn keeping(self, minutes: u64) -> Self {
        let keep = Some(Duration::from_mins(minutes));
        Self { keep, ..self }
    }
}

/// A prefix of a bucket.
#[derive(Clone, Copy)]
struct Place<'a>(&'a S3Endpoint, &'a str);

impl Place<'_> {
    fn open_with(self, variables: &[(&'static str, &str)]) -> Result<Archive, ArchiveError> {
        let changed = (variables.iter()).map(|(name, value)| (*name, (*value).to_owned()));
        let variables = self.0.environment().into_iter().chain(changed);
        Archive::with_variables(Path::new(&self.0.url(self.1)), variables)
    }

    /// Adds a file and prunes, as `quorate archive update` does. Returns the pruned chains too.
    fn update(self, run: Run) -> Result<(Manifest, Vec<String>), ArchiveError> {
        update(self.open_with(&[])?, run)
    }

    fn add(self, run: Run) -> Result<Manifest, ArchiveError> {
        Ok(self.update(run)?.0)
    }

    /// Prunes as `quorate archive prune` does.
    fn prune(self, keep_minutes: u64) -> Result<Vec<String>, ArchiveError> {
        let (writer, last) = ArchiveWriter::begin_pruning(self.open_with(&[])?)?;
        remove_expired(&writer, &last, Duration::from_mins(keep_minutes))
    }

    /// Reads all content, and returns the paths of the restorable runs, and the faults.
    fn verify(self) -> Result<(Vec<String>, Vec<String>), ArchiveError> {
        let catalog = Catalog::read_from(self.open_with(&[])?, None, true)?;
        let runs = catalog.chains.iter().flat_map(|chain| &chain.runs);
        let faults = catalog.bad_files().map(ToString::to_string);
        Ok((runs.map(Manifest::path).collect(), faults.collect()))
    }

    /// Asserts that the archive can restore exactly `runs`, and has no fault.
    #[track_caller]
    fn assert_has(self, runs: &[Manifest]) {
        let paths = runs.iter().map(Manifest::path).collect();
        assert_eq!(self.verify().expect("an archive"), (paths, Vec::new()));
    }

    fn objects(self) -> Vec<String> {
        self.0.objects(self.1).expect("a listing")
    }

    /// Sends a request for an object, as another program would.
    fn request(self, method: &str, name: &str, body: &str) {
        let sent = self.0.request(method, &format!("/{}/{name}", self.1), body);
        sent.expect("a success");
    }

    /// Does `action` through a proxy.
    fn through<T: Send>(
        self,
        fate: impl FnMut(&str) -> Fate,
        action: impl FnOnce(Place<'_>) -> T + Send,
    ) -> T {
        S3Proxy::run(self.0, fate, |proxy| action(Place(proxy, self.1))).expect("a proxy")
    }
}

fn update(archive: Archive, run: Run) -> Result<(Manifest, Vec<String>), ArchiveError> {
    let writer = ArchiveWriter::begin(archive, run.keep)?;
    let mut head = writer.head()?;
    if let Some(head) = &mut head {
        writer.check(head)?;
    }
    let metadata = BackupMetadata {
        cluster_id: "cluster".to_owned(),
        voters: LoggedVoters::default(),
        state: DerivedState::new(ProducerLimits::default(), Offset(i64::MAX)),
        state_image: None,
        access_control_flags: 0,
        first_readable_offset: Offset(0),
    };
    // The period is a prime, so that bytes at a wrong offset change the checksum.
    let pattern = Vec::from_iter(0..251).repeat(run.size / 251 + 1);
    let mut file = writer.new_file()?;
    file.add(&pattern[..run.size])?;
    let start_offset = head.as_ref().map_or(0, |head| head.manifest.end_offset);
    let manifest = Manifest {
        ended_ms: run.minute * MINUTE_MS,
        start_offset,
        end_offset: start_offset + 1,
        timeline: 1,
        ..Manifest::default()
    };
    let added = match &head {
        Some(head) if head.chain.is_ok() && !run.is_base => {
            writer.add_piece(file, &metadata, manifest, head)?
        }
        head => writer.add_base(file, &metadata, manifest, head.as_ref())?,
    };
    let pruned = match head.zip(run.keep) {
        Some((head, keep)) => remove_expired(&writer, &head.manifest, keep)?,
        None => Vec::new(),
    };
    Ok((added, pruned))
}

fn remove_expired(
    writer: &ArchiveWriter,
    last: &Manifest,
    keep: Duration,
) -> Result<Vec<String>, ArchiveError> {
    let chains = writer.expired_chains(last, keep, last.ended_ms)?;
    for chain in &chains {
        writer.remove_chain(chain)?;
    }
    Ok(chains)
}

fn directory_of(run: &Manifest) -> String {
    run.path().split('/').next().expect("a chain").to_owned()
}

/// Returns a fate function that affects only the requests whose header has `text`.
fn only(text: &str, fate: Fate) -> impl FnMut(&str) -> Fate {
    move |head| {
        if head.contains(text) {
            fate
        } else {
            Fate::Forward
        }
    }
}

#[test]
fn restore_downloads_a_small_file_once() -> TestResult {
    let minio = quorate_testbed::Minio::start()?;
    let place = Place(&minio, "small");
    let base = place.add(Run::base(1))?;
    let mut download_count = 0;
    let count_downloads = |head: &str| {
        download_count += usize::from(head.contains(".base"));
        Fate::Forward
    };
    place.through(count_downloads, |place| {
        Catalog::read_from(place.open_with(&[])?, None, false)?
            .read_metadata(&base)
            .map(drop)
    })?;
    assert_eq!(download_count, 1);
    Ok(())
}
