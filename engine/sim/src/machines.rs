//! The built-in test state machines. Each output depends on the whole state, so a divergence shows
//! at the next command.

use crate::rng::Rng;
use quorate_format::crc32c;
use quorate_state::{Committed, Proposal, Record, Save, Snapshot, StateMachine};
use std::collections::BTreeMap;
use std::io::{self, Read};

/// The record header that marks a command supported only by version 2 of [`ChecksumMachine`].
pub(crate) const V2_COMMAND_HEADER: &str = "new";

/// A state machine that keeps a running checksum of all commands. Version 2 also counts the
/// commands marked with [`V2_COMMAND_HEADER`].
#[derive(Default)]
pub(crate) struct ChecksumMachine<const VERSION: u16 = 1> {
    checksum: u32,
    v2_command_count: u32,
}

impl<const VERSION: u16> StateMachine for ChecksumMachine<VERSION> {
    const NAME: &'static str = "chain";
    const VERSION: u16 = VERSION;
    const OLDEST_VERSION: Option<u16> = if VERSION > 1 { Some(1) } else { None };
    type Output = (u32, u32);

    fn apply(&mut self, batch: &Committed<'_>) -> io::Result<(u32, u32)> {
        let headers = &batch.records[0].1.headers;
        if headers.iter().any(|(name, _)| name == V2_COMMAND_HEADER) {
            if VERSION == 1 {
                return Err(io::Error::other("version 1 has got a command of version 2"));
            }
            self.v2_command_count += 1;
        }
        let before = self.checksum.to_be_bytes();
        self.checksum = crc32c(&[&before[..], &batch.end.to_be_bytes(), batch.value].concat());
        Ok((self.checksum, self.v2_command_count))
    }

    fn snapshot(&self) -> Option<Save> {
        self.snapshot_as(VERSION)
    }

    fn snapshot_as(&self, version: u16) -> Option<Save> {
        let mut bytes = Vec::new();
        if version > 1 {
            bytes.extend(self.v2_command_count.to_be_bytes());
        }
        // Pad the snapshot so that downloading it can take several requests.
        bytes.extend(self.checksum.to_be_bytes().repeat(2500));
        Some(Box::new(move |out| out.write_all(&bytes)))
    }

    fn restore(&mut self, snapshot: &mut Snapshot<'_>) -> io::Result<()> {
        let has_count = snapshot.version > 1;
        let mut read = || {
            let mut bytes = [0; 4];
            snapshot
                .read_exact(&mut bytes)
                .map(|()| u32::from_be_bytes(bytes))
        };
        self.v2_command_count = if has_count { read()? } else { 0 };
        self.checksum = read()?;
        Ok(())
    }
}

/// A compacted state machine that stores the offset of each key's latest value.
#[derive(Default)]
pub(crate) struct LatestOffsetStateMachine(BTreeMap<Vec<u8>, u64>);

impl StateMachine for LatestOffsetStateMachine {
    const NAME: &'static str = "latest";
    const COMPACTED: bool = true;
    type Output = u64;

    fn apply(&mut self, batch: &Committed<'_>) -> io::Result<u64> {
        for (offset, record) in batch.records {
            let key = record.key.as_deref().unwrap_or_default();
            match record.value {
                Some(_) => self.0.insert(key.to_vec(), *offset),
                None => self.0.remove(key),
            };
        }
        Ok(self.0.values().sum())
    }

    fn restore(&mut self, _: &mut Snapshot<'_>) -> io::Result<()> {
        self.0.clear();
        Ok(())
    }
}

/// Generates a proposal that sets or deletes one to three random keys.
pub(crate) fn random_proposal(random: u64) -> Proposal<'static> {
    let mut rng = Rng::new(random);
    let count = rng.between(1, 3);
    let bytes_max = if rng.chance(10) { 4_000 } else { 60 };
    let record = |_| Record {
        key: Some(vec![rng.next_u64() as u8].into()),
        value: rng
            .chance(700)
            .then(|| vec![random as u8; rng.index(bytes_max)].into()),
        headers: Vec::new(),
    };
    Proposal {
        records: (0..count).map(record).collect(),
        ..Proposal::default()
    }
}
