//! Clients that append continuously and record each acknowledgement.
//!
//! Each batch has two records with unique keys, which survive compaction. A filler record between
//! them spreads the batch over several blocks, and soon causes segment rolls and snapshots.

use crate::common::{Background, RawClient, Record, pause, wait_for};
use quorate_format::{BatchBuilder, NewRecord};
use quorate_testbed::Voters;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

const WRITERS: usize = 4;
const FILLER_KEY: &str = "filler";

/// The first offset and the name of each acknowledged batch.
type Acks = Vec<(i64, String)>;

pub struct Writers {
    acks: Arc<Mutex<Acks>>,
    _threads: Vec<Background<()>>,
}

impl Writers {
    pub fn start(voters: &Voters) -> Self {
        let acks = Arc::new(Mutex::default());
        let start = |writer| {
            let addresses = Vec::from_iter(voters.ids().map(|id| voters.address(id)));
            let acks = Arc::clone(&acks);
            Background::start(move |stop| write(writer, &addresses, &acks, stop))
        };
        Self {
            _threads: (0..WRITERS).map(start).collect(),
            acks,
        }
    }

    pub fn acks(&self) -> Acks {
        self.acks.lock().expect("no panic").clone()
    }

    pub fn wait_for_acks(&self, more: usize) {
        let count = || self.acks.lock().expect("no panic").len();
        let target = count() + more;
        wait_for("more acknowledgements", || {
            (count() >= target).then_some(())
        });
    }
}

fn write(writer: usize, addresses: &[String], acks: &Mutex<Acks>, stop: &AtomicBool) {
    let goes_on = || !stop.load(Ordering::Acquire);
    let mut numbers = 0..;
    for address in addresses.iter().cycle().take_while(|_| goes_on()) {
        // Back off before each new connection, so that the writers do not spin in an election.
        pause(Duration::from_millis(10));
        let Ok(mut client) = RawClient::connect(address) else {
            continue;
        };
        for number in numbers.by_ref().take_while(|_| goes_on()) {
            let name = format!("{writer}.{number}");
            let produced = client.produce(&batch(&name, number * 1_237 % 9_000));
            let Some(produced) = produced.ok().filter(|produced| produced.error == 0) else {
                break;
            };
            acks.lock().expect("no panic").push((produced.offset, name));
        }
    }
}

fn batch(name: &str, filler_bytes: usize) -> bytes::Bytes {
    let mut builder = BatchBuilder::produced();
    for (key, value) in [
        (&*format!("first {name}"), name),
        (FILLER_KEY, &"x".repeat(filler_bytes)),
        (&format!("last {name}"), name),
    ] {
        builder.push(NewRecord {
            timestamp: 1,
            key: Some(key.as_bytes()),
            value: Some(value.as_bytes()),
            headers: &[],
        });
    }
    builder.build().into()
}

/// Returns the acknowledged batches that are missing from their offsets in `log`.
///
/// # Panics
/// Panics if `log` contains only part of a batch.
pub fn lost(mut acks: Acks, log: &[Record]) -> Acks {
    let is_named = |record: &&Record| record.key.as_deref() != Some(FILLER_KEY.as_bytes());
    let named = Vec::from_iter(log.iter().filter(is_named));
    let mut found = BTreeMap::new();
    for pair in named.chunks(2) {
        let [first, last] = pair else {
            panic!("half of a batch: {pair:?}");
        };
        assert_eq!((first.offset + 2, &first.value), (last.offset, &last.value));
        found.insert(first.offset, first.value.as_deref().unwrap_or_default());
    }
    acks.retain(|(offset, name)| found.get(offset) != Some(&name.as_bytes()));
    acks
}
