//! A quorum that mixes Kafka's raft servers (`kafka.tools.TestRaftServer`) with Quorate nodes.
//!
//! Kafka's server has a hard-coded topic, topic id and cluster id, so the Quorate nodes are
//! configured to match. A Kafka leader generates its own records, whereas a Quorate leader receives
//! them from clients.

use crate::common::{
    FailureDetection, PROBE_VALUE, RawClient, TestResult, batch, committed_bytes, fixed_voters,
    get, scrape, wait_for,
};
use crate::interop::kafka::wiretap::{FrameSummary, Wiretap};
use crate::interop::toolchain::{Toolchain, with};
use quorate_testbed::Voters;
use rustix::process::Signal;
use serde_json::Value;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;

/// The topic name that Kafka's raft server uses for its log.
pub const RAFT_TOPIC: &str = "__raft_performance_test";
pub const RAFT_TOPIC_ID: &str = "AAAAAAAAAAAAAAAAAAAAAg";
pub const RAFT_CLUSTER_ID: &str = "AAAAAAAAAAAAAAAAAAAAAA";
/// The setting for unencrypted listeners.
const PLAIN: &str = "listener.security.protocol.map=CONTROLLER:PLAINTEXT,CLIENT:PLAINTEXT";
/// The rate at which a Kafka leader generates records.
const KAFKA_RECORDS_PER_SECOND: &str = "200";
const KAFKA_RECORD_BYTES: &str = "100";

/// The number of appends after which a Kafka leader has answered all pipelined Fetch requests of
/// its suspended followers, and has also written records that they cannot receive.
const UNREPLICATED_APPENDS: usize = 12;

/// The implementation that a node runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Kafka's `TestRaftServer`.
    Kafka,
    /// The `quorate` binary under test.
    Quorate,
}

/// The way in which a voter is terminated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// SIGKILL.
    Kill,
    /// SIGTERM, which lets a leader transfer its leadership first.
    Stop,
}

/// The state of the quorum as one Quorate node reports it.
#[derive(Clone, Debug)]
pub struct View {
    /// The leader's id, or -1 if no leader is known.
    pub leader: i32,
    pub epoch: i64,
    /// The first uncommitted offset, or -1 if it is unknown.
    pub high_watermark: i64,
    /// The reporting node's log end offset.
    end: i64,
    /// The first offset that the reporting node has not flushed.
    flushed: i64,
    /// The log end offset of each replica as known to the leader, or -1 if it is unknown.
    ends: Vec<i64>,
}

/// A running quorum of Kafka and Quorate nodes.
pub struct Quorum {
    voters: Voters,
    /// The implementation of each node, ordered by node id.
    kinds: Vec<Kind>,
    taps: Vec<Wiretap>,
}

impl Quorum {
    /// Starts voters of these kinds, with ids from 1 on, and waits for a leader.
    pub fn start(kinds: &[Kind]) -> TestResult<Self> {
        Self::start_with(kinds, &[], false, PLAIN)
    }

    /// Starts a quorum with TLS on the controller listeners. All nodes use the certificate in
    /// `dir`.
    pub fn start_encrypted(kinds: &[Kind], dir: &Path) -> TestResult<Self> {
        let stores = format!(
            "listener.security.protocol.map=CONTROLLER:SSL,CLIENT:PLAINTEXT\n\
             ssl.client.auth=required\nssl.keystore.type=PEM\nssl.truststore.type=PEM\n\
             ssl.keystore.location={0}/node.pem\nssl.truststore.location={0}/ca.pem",
            dir.display()
        );
        Self::start_with(kinds, &[], false, &stores)
    }

    /// Starts a quorum and records all traffic between its nodes.
    pub fn start_tapped(kinds: &[Kind]) -> TestResult<Self> {
        Self::start_with(kinds, &[], true, PLAIN)
    }

    /// Starts a quorum with observers, and waits until they follow the leader.
    pub fn start_observed(kinds: &[Kind], observers: &[Kind]) -> TestResult<Self> {
        Self::start_with(kinds, observers, false, PLAIN)
    }

    fn start_with(
        kinds: &[Kind],
        observers: &[Kind],
        is_tapped: bool,
        security: &str,
    ) -> TestResult<Self> {
        let kafka = Arc::new(Toolchain::Kafka.prepare());
        let all = [kinds, observers].concat();
        let mut nodes = fixed_voters(kinds.len() as u16)
            .failure_detection(FailureDetection::Fixed)
            .observers(observers.len() as u16)
            .cluster_id(RAFT_CLUSTER_ID)
            .setting(security)
            .setting("controller.quorum.append.linger.ms=0");
        for (id, kind) in (1..).zip(&all) {
            let kafka = Arc::clone(&kafka);
            nodes = match kind {
                Kind::Quorate => nodes.setting_of(
                    id,
                    format!(
                        "quorum.topic.name={RAFT_TOPIC}\nquorum.topic.id={RAFT_TOPIC_ID}\n\
                         records=kraft\nfetch.pipeline.depth=4"
                    ),
                ),
                Kind::Kafka => nodes.other_program(id, move |config: &Path| {
                    let mut command = kafka.command("kafka.tools.TestRaftServer");
                    command.args(["--throughput", KAFKA_RECORDS_PER_SECOND]);
                    command.args(["--record-size", KAFKA_RECORD_BYTES]);
                    command.arg(format!("--replica-directory-id=KafkaVoterNumber{id:05}A"));
                    command.arg("--config");
                    with(command, &[config])
                }),
            };
        }
        let mut quorum = Self {
            voters: nodes.format()?,
            kinds: all,
            taps: Vec::new(),
        };
        quorum.configure_addresses(kinds.len() as i32, is_tapped)?;
        for id in 1..=kinds.len() as i32 {
            quorum.voters.start(id)?;
        }
        quorum.leader_after(0);
        for id in (1..=quorum.kinds.len() as i32).skip(kinds.len()) {
            quorum.restart(id)?;
        }
        Ok(quorum)
    }

    /// Configures each node's listeners and voter list. With `is_tapped`, the advertised addresses
    /// point to wiretaps.
    fn configure_addresses(&mut self, voters: i32, is_tapped: bool) -> TestResult {
        let nodes = &mut self.voters;
        let mut told = Vec::new();
        for id in nodes.ids() {
            let port = nodes.port(id) + 100;
            told.push(if is_tapped {
                nodes.free_port(id as u16)
            } else {
                port
            });
            if is_tapped {
                self.taps
                    .push(Wiretap::start(nodes.free_port(id as u16), port));
            }
        }
        let voter = |id: i32| format!("{id}@127.0.0.1:{}", told[id as usize - 1]);
        let list = (1..=voters).map(voter).collect::<Vec<_>>().join(",");
        for (id, kind) in (1..).zip(&self.kinds) {
            let advertised = format!("CONTROLLER://127.0.0.1:{}", told[id as usize - 1]);
            nodes.set(
                id,
                &format!("controller.quorum.voters={list}\nadvertised.listeners={advertised}"),
            )?;
            if *kind == Kind::Kafka {
                // A Kafka controller can only have controller listeners.
                let own = nodes.peer_address(id);
                nodes.set(
                    id,
                    &format!("listeners=CONTROLLER://{own}\nadmin.listener="),
                )?;
            }
            if *kind == Kind::Kafka && id > voters {
                // Kafka rejects a controller that is missing from its own static voter list.
                let first = format!("controller.quorum.bootstrap.servers=127.0.0.1:{}", told[0]);
                nodes.set(id, &format!("controller.quorum.voters=\n{first}"))?;
            }
        }
        Ok(())
    }

    /// Returns the ids of all nodes.
    pub fn ids(&self) -> Vec<i32> {
        self.voters.ids().collect()
    }

    /// Returns the implementation that node `id` runs.
    pub fn kind(&self, id: i32) -> Kind {
        self.kinds[id as usize - 1]
    }

    /// Returns the client addresses of the Quorate voters.
    pub fn bootstrap(&self) -> String {
        self.voters.bootstrap()
    }

    /// Returns the address of a node's controller listener.
    pub fn peer_address(&self, id: i32) -> String {
        self.voters.peer_address(id)
    }

    /// Builds a `quorate` client command for this quorum and its topic.
    pub fn client(&self, arguments: &[&str]) -> Command {
        let mut command = self.voters.client(arguments);
        command.args(["--topic", RAFT_TOPIC]);
        command
    }

    /// Suspends a node.
    pub fn pause(&self, id: i32) -> TestResult {
        Ok(self.voters.pause(id)?)
    }

    /// Resumes a suspended node.
    pub fn resume(&self, id: i32) -> TestResult {
        Ok(self.voters.resume(id)?)
    }

    /// Kills several nodes at the same moment.
    pub fn kill(&mut self, ids: &[i32]) -> TestResult {
        Ok(self.voters.kill_all(ids)?)
    }

    /// Decodes and re-encodes all recorded traffic. See [`Wiretap::check`].
    pub fn check_traffic(&self) -> FrameSummary {
        let mut recorded = FrameSummary::default();
        for (server, tap) in self.ids().into_iter().zip(&self.taps) {
            let is_kafkas = |client: Option<&str>| {
                let id = client.and_then(|name| name.strip_prefix("raft-client-")?.parse().ok());
                let ends = id.map(|client: i32| [client, server]);
                ends.is_some_and(|ends| ends.iter().all(|id| self.kind(*id) == Kind::Kafka))
            };
            tap.check(is_kafkas, &mut recorded);
        }
        recorded
    }

    /// Starts a node that is down, and waits until it follows the leader.
    fn restart(&mut self, id: i32) -> TestResult {
        let logged = self.voters.log(id).len();
        self.voters.start(id)?;
        let what = format!("voter {id} follows");
        wait_for(&what, || match self.kind(id) {
            Kind::Quorate => self
                .view(id)
                .filter(|view| view.high_watermark > 0)
                .map(|_| ()),
            Kind::Kafka => self.voters.log(id)[logged..]
                .contains("Completed transition to FollowerState")
                .then_some(()),
        });
        Ok(())
    }

    fn terminate(&self, id: i32, how: End) -> TestResult {
        let signal = match how {
            End::Kill => Signal::KILL,
            End::Stop => Signal::TERM,
        };
        Ok(self.voters.signal(id, signal)?)
    }

    /// Waits until a signalled voter has exited, and checks its exit status.
    fn wait_for_exit(&mut self, id: i32, how: End) -> TestResult {
        let status = self.voters.wait_for_end(id)?;
        // After SIGTERM, a JVM exits with 128 + 15.
        let is_fine = how == End::Kill || status.success() || status.code() == Some(143);
        assert!(is_fine, "voter {id}: {status}");
        Ok(())
    }

    /// Returns a node's view of the quorum, or `None` if it runs Kafka or does not respond.
    pub fn view(&self, id: i32) -> Option<View> {
        if self.kind(id) == Kind::Kafka {
            return None;
        }
        let answered = get(&self.voters.admin_address(id), "/api/status").ok()?;
        let status: Value = serde_json::from_str(&answered.body).ok()?;
        let quorum = &status["quorum"];
        Some(View {
            leader: quorum["leader_id"].as_i64()? as i32,
            epoch: quorum["epoch"].as_i64()?,
            high_watermark: quorum["high_watermark"].as_i64()?,
            end: quorum["log_end_offset"].as_i64()?,
            flushed: quorum["flushed_offset"].as_i64()?,
            ends: quorum["replicas"]
                .as_array()?
                .iter()
                .map(|replica| replica["log_end_offset"].as_i64().unwrap_or(-1))
                .collect(),
        })
    }

    /// Returns the most recent view among the Quorate nodes that know a leader and a high
    /// watermark.
    pub fn newest_view(&self) -> Option<View> {
        let views = self.ids().into_iter().filter_map(|id| self.view(id));
        let led = views.filter(|view| view.leader > 0 && view.high_watermark > 0);
        led.max_by_key(|view| (view.epoch, view.high_watermark))
    }

    /// Waits until a Quorate node knows a leader in an epoch above `epoch`.
    pub fn leader_after(&self, epoch: i64) -> View {
        let what = format!("a leader after epoch {epoch}");
        wait_for(&what, || {
            self.newest_view().filter(|view| view.epoch > epoch)
        })
    }

    /// Reads all batches that are committed so far from the disk of a Quorate voter.
    pub fn committed(&self) -> Vec<u8> {
        let (id, end) = wait_for("committed records on a disk of ours", || {
            let ours = self.ids().into_iter();
            let views = ours.filter_map(|id| Some((id, self.view(id)?.high_watermark)));
            let (id, end) = views.max_by_key(|(_, end)| *end)?;
            (end > 0 && self.view(id)?.flushed >= end).then_some((id, end))
        });
        self.committed_on(id, end)
    }

    /// Reads the batches below offset `end` from the disk of voter `id`.
    pub fn committed_on(&self, id: i32, end: i64) -> Vec<u8> {
        committed_bytes(
            &self.voters.data_dir(id).join(format!("{RAFT_TOPIC}-0")),
            end,
        )
    }

    /// Terminates and restarts the leader, so that voter `to` is likely to succeed it.
    ///
    /// The third voter is suspended first, so that its log falls behind. It can still win if the
    /// old leader replicates to it during a slow shutdown. Before a kill, the leader appends
    /// unreplicated records, which it must truncate after its restart.
    pub fn hand_over(&mut self, to: i32, how: End) -> TestResult<View> {
        let before = self.leader_after(0);
        let from = before.leader;
        assert_ne!(from, to);
        let third = self.ids().into_iter().find(|id| ![from, to].contains(id));
        let third = third.expect("three voters");
        // The third voter misses all records from here on.
        self.voters.pause(third)?;
        self.commit_without(third, from);
        let logged = [to, third].map(|id| (id, self.voters.log(id).len()));
        if how == End::Kill {
            // From here on, the leader's appends are not replicated.
            self.voters.pause(to)?;
            self.append_alone(from);
        }
        self.terminate(from, how)?;
        self.voters.resume(to)?;
        self.voters.resume(third)?;
        self.wait_for_exit(from, how)?;
        let what = format!("voter {to} or {third} leads after epoch {}", before.epoch);
        wait_for(&what, || {
            let leads = |&(id, logged): &(i32, usize)| match self.kind(id) {
                Kind::Quorate => self.view(id).is_some_and(|view| view.leader == id),
                // Read Kafka's log, because no Quorate node may be running.
                Kind::Kafka => {
                    self.voters.log(id)[logged..].contains("Completed transition to Leader")
                }
            };
            logged.iter().any(leads).then_some(())
        });
        let logged = self.voters.log(from).len();
        self.restart(from)?;
        if how == End::Kill {
            self.wait_until_truncated(from, logged);
        }
        Ok(self.leader_after(before.epoch))
    }

    /// Stops all nodes once they have caught up. Asserts that their logs are identical up to the
    /// high watermark, and that each entry of `earlier` is a prefix of them.
    pub fn stop_and_compare(mut self, earlier: &[Vec<u8>]) -> TestResult {
        let last = wait_for("all voters have everything", || {
            let view = self.newest_view()?;
            let is_behind = |end: &i64| *end < view.high_watermark;
            let all = view.ends.len() == self.kinds.len() && !view.ends.iter().any(is_behind);
            all.then_some(view)
        });
        let mut order = self.ids();
        order.sort_by_key(|id| *id == last.leader);
        for id in order {
            self.terminate(id, End::Stop)?;
            self.wait_for_exit(id, End::Stop)?;
        }
        let logs = self.ids().into_iter();
        let logs: Vec<_> = logs
            .map(|id| self.committed_on(id, last.high_watermark))
            .collect();
        assert!(logs.iter().all(|log| *log == logs[0]), "the logs differ");
        for committed in earlier {
            assert!(logs[0].starts_with(committed), "a committed batch is gone");
        }
        for id in self.ids() {
            let log = self.voters.log(id);
            let mut errors = log.lines().filter(|line| line.contains(" ERROR "));
            let expected = [
                // Quorate sends these requests, which Kafka's raft server advertises but does not
                // implement.
                "apiKey=DESCRIBE_QUORUM",
                "apiKey=UPDATE_RAFT_VOTER",
                // A Quorate follower responds so while its write of the election state is slow.
                // Kafka logs the response and sends the request again.
                "Unexpected error REQUEST_TIMED_OUT in BEGIN_QUORUM_EPOCH",
            ];
            let error = errors.find(|line| !expected.iter().any(|text| line.contains(text)));
            assert_eq!(error, None, "voter {id}, {:?}", self.kind(id));
        }
        Ok(())
    }

    /// Waits until a restarted voter has truncated its unreplicated records. `logged` is the length
    /// of its log output before the restart.
    fn wait_until_truncated(&self, id: i32, logged: usize) {
        let truncations = "quorate_log_truncations_total";
        wait_for(&format!("voter {id} truncates its log"), || {
            let is_done = match self.kind(id) {
                Kind::Quorate => scrape(&self.voters.admin_address(id))[truncations] > 0.0,
                Kind::Kafka => self.voters.log(id)[logged..].contains("Truncated to offset"),
            };
            is_done.then_some(())
        });
    }

    /// Makes the leader write unreplicated records. The other voters must already be suspended.
    fn append_alone(&self, leader: i32) {
        if self.kind(leader) == Kind::Kafka {
            self.wait_for_kafka_appends(leader);
            return;
        }
        let address = self.voters.address(leader);
        let mut client = RawClient::connect_for(RAFT_TOPIC, &address).expect("a connection");
        let view = || self.view(leader).expect("it runs");
        // The first batch may still reach a follower's socket in response to a pending Fetch.
        for _ in 0..2 {
            let end = view().end;
            client
                .send_produce(&batch(PROBE_VALUE))
                .expect("a request sent");
            wait_for("a leader flushes what it appends alone", || {
                (view().flushed > end).then_some(())
            });
        }
    }

    /// Waits until a Kafka leader has appended records of its own workload, or has resigned.
    fn wait_for_kafka_appends(&self, leader: i32) {
        let log_dir = self.voters.data_dir(leader).join(format!("{RAFT_TOPIC}-0"));
        let segment = log_dir.join("00000000000000000000.log");
        let size = || fs::metadata(&segment).expect("Kafka's segment").len();
        let has_resigned = || {
            let log = self.voters.log(leader);
            let last = log.rsplit_once("Completed transition to ");
            last.is_some_and(|(_, state)| !state.starts_with("Leader"))
        };
        for _ in 0..UNREPLICATED_APPENDS {
            let before = size();
            wait_for("Kafka's leader appends or resigns", || {
                (size() > before || has_resigned()).then_some(())
            });
        }
    }

    fn commit_without(&self, stopped: i32, leader: i32) {
        let mark = || {
            let others = self.ids().into_iter().filter(|id| *id != stopped);
            others
                .filter_map(|id| self.view(id))
                .map(|view| view.high_watermark)
                .max()
        };
        let start = mark().expect("one of ours runs");
        // Wait for enough records to show that the load has resumed.
        let more = match self.kind(leader) {
            Kind::Kafka => 20,
            Kind::Quorate => 1_000,
        };
        wait_for("commits of two voters", || {
            (mark()? > start + more).then_some(())
        });
    }
}
