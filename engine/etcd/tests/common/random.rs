//! A seeded generator of valid and invalid requests over a small set of keys.

use bytes::Bytes;
use quorate_etcd::api::messages::*;
use quorate_etcd::state::store::Command;

pub struct Random {
    pub seed: u64,
    /// The store's current revision. Generated requests refer to revisions close to it.
    pub revision: i64,
}

impl Random {
    pub fn below(&mut self, bound: i64) -> i64 {
        self.seed = siphasher::sip::SipHasher13::new().hash(&self.seed.to_le_bytes());
        (self.seed % bound as u64) as i64
    }

    fn one_of(&mut self, count: i64) -> bool {
        self.below(count) == 0
    }

    fn seldom<T: Default>(&mut self, count: i64, make: impl FnOnce(&mut Self) -> T) -> T {
        if self.one_of(count) {
            make(self)
        } else {
            T::default()
        }
    }

    /// Returns one of ten keys, or rarely an empty key. With so few keys Go's sort is stable, so
    /// etcd orders ties predictably.
    fn key(&mut self) -> Bytes {
        let keys: [&[u8]; 10] = [
            b"\0", b"a", b"a/", b"a/b", b"a0", b"b", b"b\xff", b"c", b"d", b"\xff",
        ];
        if self.one_of(150) {
            Bytes::new()
        } else {
            keys[self.below(10) as usize].into()
        }
    }

    fn value(&mut self) -> Bytes {
        vec![b'v'; [0, 1, 2, 700][self.below(4) as usize]].into()
    }

    fn past(&mut self) -> i64 {
        if self.one_of(20) {
            -self.below(3)
        } else {
            self.revision + 1 - self.below(15)
        }
    }

    fn lease(&mut self) -> i64 {
        [-1, 1, 2][self.below(3) as usize]
    }

    pub fn range(&mut self) -> RangeRequest {
        let [
            revision,
            min_mod_revision,
            max_mod_revision,
            min_create_revision,
            max_create_revision,
        ] = [3, 9, 9, 9, 9].map(|count| self.seldom(count, Self::past));
        let sort_order = self.below(61) as i32 / 20;
        let sort_target = self.seldom(2, |own| own.below(5) as i32);
        // etcd applies the limit before sorting if a request has a sort target but no sort order.
        let limit =
            self.seldom(2, |own| own.below(5) - 1) * i64::from(sort_order != 0 || sort_target == 0);
        RangeRequest {
            key: self.key(),
            range_end: if self.one_of(4) {
                Bytes::new()
            } else {
                self.key()
            },
            serializable: self.one_of(4),
            keys_only: self.one_of(4),
            count_only: self.one_of(9),
            limit,
            revision,
            sort_order,
            sort_target,
            min_mod_revision,
            max_mod_revision,
            min_create_revision,
            max_create_revision,
        }
    }

    fn put(&mut self) -> PutRequest {
        PutRequest {
            key: self.key(),
            value: self.value(),
            lease: self.seldom(4, Self::lease),
            prev_kv: self.one_of(2),
            ignore_value: self.one_of(20),
            ignore_lease: self.one_of(12),
        }
    }

    /// Returns a random DeleteRange request. Inside a Txn the range is never open-ended, because
    /// etcd fails to detect overlaps with such a range.
    fn delete(&mut self, is_in_txn: bool) -> DeleteRequest {
        let end = Some(self.seldom(3, Self::key)).filter(|end| !is_in_txn || end != "\0");
        DeleteRequest {
            key: self.key(),
            range_end: end.unwrap_or_default(),
            prev_kv: self.one_of(2),
        }
    }

    fn compare(&mut self) -> Compare {
        let mut compare = Compare {
            result: self.below(4) as i32,
            target: self.below(5) as i32,
            key: self.key(),
            range_end: self.seldom(4, Self::key),
            ..Compare::default()
        };
        match compare.target + i32::from(self.one_of(8)) {
            target::VERSION => compare.version = Some(self.below(3)),
            target::CREATE => compare.create_revision = Some(self.seldom(2, Self::past)),
            target::MOD => compare.mod_revision = Some(self.past()),
            target::VALUE => compare.value = Some(self.value()),
            target::LEASE => compare.lease = Some(self.lease()),
            _ => {}
        }
        compare
    }

    fn txn(&mut self, depth: i64) -> TxnRequest {
        let [success, failure] = [(); 2].map(|()| {
            (0..self.below(4))
                .map(|_| match self.below(4 + depth) {
                    0 => Op::Range(&self.range()).into(),
                    1 | 2 => Op::Put(&self.put()).into(),
                    3 => Op::Delete(&self.delete(true)).into(),
                    _ => Op::Txn(&self.txn(depth - 1)).into(),
                })
                .collect()
        });
        TxnRequest {
            compare: (0..self.below(3)).map(|_| self.compare()).collect(),
            success,
            failure,
        }
    }

    pub fn watch(&mut self) -> WatchCreate {
        WatchCreate {
            key: self.key(),
            range_end: self.seldom(2, Self::key),
            start_revision: self.seldom(2, Self::past).min(self.revision),
            prev_kv: self.one_of(2),
            filters: self.seldom(4, |own| vec![own.below(2) as i32]),
            ..WatchCreate::default()
        }
    }

    pub fn command(&mut self) -> Command {
        Command::build(|command| match self.below(40) {
            0 => {
                command.compact = Some(Revision {
                    revision: self.past(),
                })
            }
            1 => {
                command.revoke = Some(LeaseId {
                    id: self.lease(),
                    keys: false,
                })
            }
            2..5 => {
                command.grant = Some(GrantRequest {
                    id: self.lease(),
                    ttl: 3600,
                })
            }
            5..8 => command.delete = Some(self.delete(false).into()),
            8..20 => command.put = Some(self.put()),
            _ => command.txn = Some(self.txn(2).into()),
        })
    }
}
