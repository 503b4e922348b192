//! The state machines that each seed runs. Their outputs depend on their whole state.

use crate::rng::Rng;
use quorate_format::crc32c;
use quorate_state::{Committed, Proposal, Record, Save, Snapshot, StateMachine};
use std::collections::BTreeMap;
use std::io::{self, Read};

/// A checksum of all commands in their order.
#[derive(Default)]
pub(crate) struct Chain(u32);

impl StateMachine for Chain {
    const NAME: &'static str = "chain";
    type Output = u32;

    fn apply(&mut self, batch: &Committed<'_>) -> io::Result<u32> {
        self.0 = crc32c(
            &[
                &self.0.to_be_bytes()[..],
                &batch.end.to_be_bytes(),
                batch.value,
            ]
            .concat(),
        );
        Ok(self.0)
    }

    fn snapshot(&self) -> Option<Save> {
        // Enough bytes for several requests of a download.
        let bytes = self.0.to_be_bytes().repeat(2500);
        Some(Box::new(move |out| out.write_all(&bytes)))
    }

    fn restore(&mut self, snapshot: &mut Snapshot<'_>) -> io::Result<()> {
        let mut bytes = [0; 4];
        snapshot
            .read_exact(&mut bytes)
            .map(|()| self.0 = u32::from_be_bytes(bytes))
    }
}

/// The offset of the latest value of each key.
#[derive(Default)]
pub(crate) struct Latest(BTreeMap<Vec<u8>, u64>);

impl StateMachine for Latest {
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

/// Sets and deletes some keys.
pub(crate) fn command(random: u64) -> Proposal<'static> {
    let mut rng = Rng::new(random);
    let (count, bytes_max) = (rng.between(1, 3), if rng.chance(10) { 4_000 } else { 60 });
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
