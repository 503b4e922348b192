//! A voter with keys that were written in order, keys that were not, and one binary value.

use super::cost::Server;
use crate::clients::key_calls::connect;
use crate::measure::Outcome;
use crate::measure::tasks::block_on;
use crate::systems::Cluster;
use crate::systems::quorate::{Quorum, Setup};
use quorate_client::Write;

pub(super) const VOTER_ID: i32 = 1;

pub(super) const ORDERED_PREFIX: &str = "ordered/";
pub(super) const SHUFFLED_PREFIX: &str = "shuffled/";
pub(super) const BINARY_KEY: &str = "binary";

pub(super) const VALUE: [u8; 100] = [b'v'; 100];

/// The keys in each batch. Such a batch has 600 KB, like those of librdkafka under load.
const BATCH_KEYS: usize = 5000;

/// The size of the binary value for each key of a prefix, and its limit.
const BINARY_BYTES_PER_KEY: usize = 20;
const BINARY_BYTES_MAX: usize = 4_000_000;

pub(super) fn key(prefix: &str, number: usize) -> String {
    format!("{prefix}{number:09}")
}

/// Returns the number of the key for repetition `round`. A large prime scatters those over the log.
pub(super) fn scattered(round: usize, keys: usize) -> usize {
    (round + 1) * 15_485_863 % keys
}

pub(super) struct Store {
    pub(super) quorum: Quorum,
}

impl Store {
    pub(super) fn empty(setup: &Setup) -> Outcome<Self> {
        let quorum = Quorum::start(Setup {
            voters: 1,
            ..setup.clone()
        })?;
        Ok(Self { quorum })
    }

    /// Fills a voter with `keys` for each prefix. Restarts it, so that it reads them from its disk.
    pub(super) fn create(setup: &Setup, keys: usize) -> Outcome<Self> {
        let Self { mut quorum } = Self::empty(setup)?;
        let mut rng = fastrand::Rng::with_seed(1);
        let mut binary = vec![0; BINARY_BYTES_MAX.min(keys * BINARY_BYTES_PER_KEY)];
        rng.fill(&mut binary);
        block_on(async {
            let client = connect(&quorum.servers()).await?;
            let mut numbers = Vec::from_iter(0..keys);
            for prefix in [ORDERED_PREFIX, SHUFFLED_PREFIX] {
                for batch in numbers.chunks(BATCH_KEYS) {
                    let put = |number: &usize| Write::put(key(prefix, *number), VALUE);
                    client.write(&Vec::from_iter(batch.iter().map(put))).await?;
                }
                rng.shuffle(&mut numbers);
            }
            Ok(client.write(&[Write::put(BINARY_KEY, binary)]).await?)
        })?;
        quorum.signal(VOTER_ID, rustix::process::Signal::TERM)?;
        quorum.restart_after_exit(VOTER_ID)?;
        quorum.wait_until_idle()?;
        Ok(Self { quorum })
    }

    pub(super) fn server(&self) -> Outcome<Server> {
        Ok(Server {
            process: self.quorum.pid(VOTER_ID)?,
            address: self.quorum.servers().remove(0),
        })
    }
}

/// Fails unless a call has returned the `expected` number of things.
pub(super) fn check_count(found: usize, expected: usize) -> Outcome<()> {
    if found == expected {
        Ok(())
    } else {
        Err(format!("the result has {found} items instead of {expected}").into())
    }
}
