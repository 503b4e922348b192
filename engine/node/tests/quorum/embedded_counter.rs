//! An embedded node that keeps incrementing a counter. `build-last-release` also builds this file
//! as a program on the last release, so it may use only the API of that release.

use quorate_engine::{Committed, Config, Node, Save, Snapshot, StateMachine};
use std::fs::File;
use std::io::{self, Read, Write};
use std::sync::atomic::{AtomicBool, Ordering};

pub struct Counter(pub u64);

impl StateMachine for Counter {
    const NAME: &'static str = "counter";
    type Output = u64;

    fn apply(&mut self, _: &Committed<'_>) -> io::Result<u64> {
        self.0 += 1;
        Ok(self.0)
    }

    fn snapshot(&self) -> Option<Save> {
        let text = self.0.to_string();
        Some(Box::new(move |out| out.write_all(text.as_bytes())))
    }

    fn restore(&mut self, snapshot: &mut Snapshot<'_>) -> io::Result<()> {
        self.0 = io::read_to_string(snapshot.by_ref())?
            .parse()
            .map_err(io::Error::other)?;
        Ok(())
    }
}

/// Configures a node with TLS and an authorizer. The directory must have the files of
/// `quorate certs --node localhost,127.0.0.1`.
pub fn config(dir: &str, id: i32, voters: &str) -> Config {
    Config::new(format!("{dir}/data-{id}"), id, voters)
        .set("log.dirs.any.file.system", true)
        .set("metadata.log.segment.bytes", 8 << 20)
        .set("metadata.log.max.record.bytes.between.snapshots", 65_536)
        .set("listener.security.protocol.map", "CONTROLLER:SSL")
        .set("ssl.client.auth", "required")
        .set("ssl.keystore.location", format!("{dir}/localhost.pem"))
        .set("ssl.truststore.location", format!("{dir}/ca.pem"))
        .set(
            "authorizer.class.name",
            "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        )
        .set("super.users", "User:CN=localhost")
        .format_if_empty()
        .found_with_all()
}

/// Runs a node with [`config`], and appends each acknowledged value to the file `values-ID`.
#[allow(clippy::disallowed_methods)] // the load is paced in real time
pub fn count(dir: &str, id: i32, voters: &str, is_stopped: &AtomicBool) {
    let node = Node::start(config(dir, id, voters), Counter(0)).expect("a node");
    let values = File::options()
        .create(true)
        .append(true)
        .open(format!("{dir}/values-{id}"));
    let mut values = values.expect("a file");
    while !is_stopped.load(Ordering::Relaxed) {
        if let Ok(applied) = node.propose(vec![0; 1_000]).wait() {
            values
                .write_all(format!("{}\n", applied.output).as_bytes())
                .expect("a write");
        }
        std::thread::sleep(std::time::Duration::from_millis(10));
    }
    node.stop().wait().expect("a clean stop");
}

#[cfg(not(test))]
fn main() {
    let argument = |index| {
        std::env::args()
            .nth(index)
            .expect("usage: DIRECTORY ID VOTERS")
    };
    count(
        &argument(1),
        argument(2).parse().expect("an id"),
        &argument(3),
        &AtomicBool::new(false),
    );
}
