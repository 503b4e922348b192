//! Tests a compacted state machine, whose snapshot is the latest record of each key.

use crate::quorum::{Quorum, commit, fill_until_trimmed, read};
use quorate_engine::{Committed, Config, Node, Record, Snapshot, StateMachine};
use quorate_testbed::wait_for;
use std::collections::BTreeSet;
use std::io;

#[derive(Default)]
struct Keys {
    keys: BTreeSet<Vec<u8>>,
    tombstones: usize,
}

impl StateMachine for Keys {
    const NAME: &'static str = "keys";
    const COMPACTED: bool = true;
    type Output = ();

    fn apply(&mut self, batch: &Committed<'_>) -> io::Result<()> {
        for (_, record) in batch.records {
            let key = record.key.as_deref().unwrap();
            self.tombstones += usize::from(record.value.is_none());
            match record.value {
                Some(_) => self.keys.insert(key.to_vec()),
                None => self.keys.remove(key),
            };
        }
        Ok(())
    }

    fn restore(&mut self, _: &mut Snapshot<'_>) -> io::Result<()> {
        self.keys.clear();
        Ok(())
    }
}

fn put(node: &Node<Keys>, key: &str, value: Option<&[u8]>) -> u64 {
    let key = Some(key.as_bytes().into());
    let value = value.map(Into::into);
    let record = Record {
        key,
        value,
        ..Record::default()
    };
    commit(node, record).offset
}

#[test]
fn replica_that_missed_an_expired_tombstone_still_deletes_the_key() {
    // Tombstones are kept until all voters have them, so only an observer can miss one.
    let (quorum, network) = Quorum::relayed(1);
    let observer = Config::join(quorum.dir(1), 1, &quorum.address(5), &quorum.address(0));
    let nodes = [quorum.config(0), observer]
        .map(|config| Node::start(config.format_if_empty(), Keys::default()).unwrap());
    quorum.wait_for_bootstrap([0, 1]);
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_all().build().unwrap();
    let mut client = runtime.block_on(nodes[0].client()).unwrap();
    let setting = [("delete.retention.ms".to_owned(), Some("1".to_owned()))];
    wait_for("the new setting", || {
        runtime.block_on(client.change_log_settings(&setting)).ok()
    });
    put(&nodes[1], "deleted", Some(b"value"));
    network.cut_off(1, [0]);
    let fill = || put(&nodes[0], "kept", Some(&[0; 20_000]));
    fill_until_trimmed(&nodes[0], fill);
    put(&nodes[0], "deleted", None);
    wait_for("the expiry", || {
        fill();
        let files = quorum.files(0, ".checkpoint");
        let lacks_key = |bytes: Vec<u8>| !bytes.windows(7).any(|key| key == b"deleted");
        files
            .iter()
            .flat_map(std::fs::read)
            .any(lacks_key)
            .then_some(())
    });
    fill_until_trimmed(&nodes[0], fill);
    network.break_connections(1);
    network.heal();
    let seen = read(&nodes[1], |state| (state.keys.clone(), state.tombstones));
    assert_eq!(seen, ([b"kept".to_vec()].into(), 0));
}
