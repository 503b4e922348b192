//! Producers and consumers for a quorum of real processes. They connect to the voters directly,
//! bypassing the faulty links, and report their requests and responses to the checkers.
//!
//! Each consumer stays with one voter regardless of leadership. A leader that is unaware of having
//! been deposed therefore keeps receiving reads, and must not answer them with stale data.

use super::verifier::Verifier;
use quorate_format::wall_clock::unix_ms;
use quorate_net::blocking_client::BlockingClient;
use quorate_raft::{ErrorCode, NodeId, Offset};
use quorate_sim::internal::{Batches, Produced, Rng, Violation};
use quorate_storage::sequence_after;
use quorate_testbed::TOPIC;
use quorate_wire::fetch::{FetchPartition, FetchPartitionResponse, FetchRequest, FetchTopic};
use quorate_wire::init_producer_id::InitProducerIdRequest;
use quorate_wire::produce::{ProducePartition, ProduceRequest, ProduceTopic};
use quorate_wire::{ApiResponse, Uuid};
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle, sleep};
use std::time::Duration;

/// The request timeout of a client.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(800);
/// The upper bound of the random delay between a producer's batches.
const SEND_INTERVAL_MS_MAX: u64 = 8;
/// The backoff after a failed request.
const RETRY_BACKOFF: Duration = Duration::from_millis(10);
/// The `max_wait_ms` of a reader's Fetch requests.
const FETCH_WAIT_MS: i32 = 50;
const FETCH_BYTES_MAX: i32 = 256 * 1024;
/// The probability, per mille, that a reader seeks to a random offset before a read.
const RANDOM_SEEKS_PER_MILLE: u64 = 5;

/// The number of non-idempotent producers.
const NON_IDEMPOTENT_PRODUCER_COUNT: usize = 6;
/// The number of idempotent producers.
const IDEMPOTENT_PRODUCER_COUNT: usize = 2;

/// Kafka's id of the metadata topic.
const TOPIC_ID: Uuid = Uuid([0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1]);

/// A voter's id and the port of its client listener.
pub(super) type NodeIdAndPort = (NodeId, u16);

/// Handles to the running producer and consumer threads.
pub(super) struct Clients {
    should_stop_producers: Arc<AtomicBool>,
    producers: Vec<JoinHandle<()>>,
    readers: Vec<JoinHandle<()>>,
    should_stop_readers: Arc<AtomicBool>,
}

impl Clients {
    /// Starts the producers and one consumer per voter.
    pub(super) fn start(
        servers: &[NodeIdAndPort],
        verifier: &Arc<Verifier>,
        batches: &Arc<Mutex<Batches>>,
        rng: &mut Rng,
    ) -> Self {
        let should_stop_producers = Arc::<AtomicBool>::default();
        let should_stop_readers = Arc::<AtomicBool>::default();
        let producer = |client_index: usize| {
            let producer = Producer {
                client_index,
                servers: servers.to_vec(),
                target_server_index: rng.index(servers.len()),
                connection: None,
                verifier: Arc::clone(verifier),
                batch_generator: Arc::clone(batches),
                rng: rng.fork(),
                should_stop: Arc::clone(&should_stop_producers),
            };
            thread::spawn(move || producer.run())
        };
        let producers = (0..NON_IDEMPOTENT_PRODUCER_COUNT + IDEMPOTENT_PRODUCER_COUNT)
            .map(producer)
            .collect();
        let reader = |&server: &NodeIdAndPort| {
            let reader = Reader {
                server,
                connection: None,
                position: Offset(0),
                verifier: Arc::clone(verifier),
                rng: rng.fork(),
                should_stop: Arc::clone(&should_stop_readers),
            };
            thread::spawn(move || reader.run())
        };
        let readers = servers.iter().map(reader).collect();
        Self {
            should_stop_producers,
            producers,
            readers,
            should_stop_readers,
        }
    }

    /// Stops the producers and waits for their in-flight requests to finish.
    pub(super) fn stop_producing(&mut self) {
        self.should_stop_producers.store(true, Ordering::Release);
        for producer in self.producers.drain(..) {
            producer.join().expect("producers do not panic");
        }
    }

    /// Stops all producers and consumers.
    pub(super) fn stop(mut self) {
        self.stop_producing();
        self.should_stop_readers.store(true, Ordering::Release);
        for reader in self.readers.drain(..) {
            reader.join().expect("readers do not panic");
        }
    }
}

/// The outcome of a Produce request.
enum ProduceOutcome {
    /// The batch is committed. Holds its offset, if the node reported one.
    Committed(Option<Offset>),
    /// The batch may or may not be committed.
    Unknown,
    /// The batch was rejected with a non-retriable error.
    Refused(ErrorCode),
}

struct Producer {
    client_index: usize,
    servers: Vec<NodeIdAndPort>,
    /// The index of the server that the producer believes to be the leader.
    target_server_index: usize,
    connection: Option<BlockingClient>,
    verifier: Arc<Verifier>,
    batch_generator: Arc<Mutex<Batches>>,
    rng: Rng,
    should_stop: Arc<AtomicBool>,
}

impl Producer {
    fn run(mut self) {
        if self.client_index < NON_IDEMPOTENT_PRODUCER_COUNT {
            self.produce_without_idempotence();
        } else {
            self.produce_idempotently();
        }
    }

    fn is_stop_requested(&self) -> bool {
        self.should_stop.load(Ordering::Acquire)
    }

    fn produce_without_idempotence(&mut self) {
        while !self.is_stop_requested() {
            let produced = self
                .lock_batch_generator()
                .next(self.client_index, unix_ms());
            self.verifier.on_batch_sent(&produced, false);
            self.send(&produced);
            sleep(Duration::from_millis(self.rng.below(SEND_INTERVAL_MS_MAX)));
        }
    }

    /// Sends idempotent batches one at a time, retrying each until it is acknowledged.
    fn produce_idempotently(&mut self) {
        let Some((id, epoch)) = self.producer_id() else {
            return;
        };
        let mut sequence = 0;
        while !self.is_stop_requested() {
            let numbers = (id, epoch, sequence);
            let produced =
                self.lock_batch_generator()
                    .next_numbered(self.client_index, unix_ms(), numbers);
            sequence = sequence_after(sequence, i32::try_from(produced.records).expect("few"));
            self.verifier.on_batch_sent(&produced, true);
            while !self.send(&produced) && !self.is_stop_requested() {}
            sleep(Duration::from_millis(self.rng.below(SEND_INTERVAL_MS_MAX)));
        }
    }

    fn lock_batch_generator(&self) -> std::sync::MutexGuard<'_, Batches> {
        self.batch_generator
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    fn producer_id(&mut self) -> Option<(i64, i16)> {
        let request = InitProducerIdRequest::default().into();
        while !self.is_stop_requested() {
            match self.send_request(&request) {
                Ok(ApiResponse::InitProducerId(response)) if response.error_code.is_none() => {
                    return Some((response.producer_id, response.producer_epoch));
                }
                _ => self.switch_server(),
            }
        }
        None
    }

    /// Sends a batch once and returns whether it was acknowledged.
    fn send(&mut self, produced: &Produced) -> bool {
        match self.produce(produced) {
            ProduceOutcome::Committed(offset) => {
                self.verifier.on_acknowledged(produced, offset);
                return true;
            }
            ProduceOutcome::Unknown => self.switch_server(),
            ProduceOutcome::Refused(error) => {
                let op = produced.op;
                let node = self.servers[self.target_server_index].0;
                self.verifier
                    .report_violation(Violation::Refused { op, node, error });
                self.switch_server();
            }
        }
        false
    }

    fn produce(&mut self, produced: &Produced) -> ProduceOutcome {
        let request = ProduceRequest {
            acks: -1,
            timeout_ms: 10_000,
            topic_data: [ProduceTopic {
                name: TOPIC.into(),
                topic_id: TOPIC_ID,
                partition_data: [ProducePartition {
                    index: 0,
                    records: Some(produced.batch.clone()),
                }]
                .into(),
            }]
            .into(),
            ..ProduceRequest::default()
        };
        let Ok(ApiResponse::Produce(response)) = self.send_request(&request.into()) else {
            return ProduceOutcome::Unknown;
        };
        let partitions = response
            .responses
            .iter()
            .flat_map(|topic| &topic.partition_responses);
        let partition = partitions
            .into_iter()
            .next()
            .expect("an answer for the partition");
        match partition.error_code {
            ErrorCode::NONE => ProduceOutcome::Committed(Some(partition.base_offset)),
            ErrorCode::DUPLICATE_SEQUENCE_NUMBER => ProduceOutcome::Committed(None),
            ErrorCode::NOT_LEADER_OR_FOLLOWER
            | ErrorCode::REQUEST_TIMED_OUT
            | ErrorCode::BROKER_NOT_AVAILABLE
            | ErrorCode::NOT_ENOUGH_REPLICAS => ProduceOutcome::Unknown,
            error => ProduceOutcome::Refused(error),
        }
    }

    fn send_request(&mut self, request: &quorate_wire::ApiRequest) -> io::Result<ApiResponse> {
        send_request(
            &mut self.connection,
            self.servers[self.target_server_index].1,
            request,
        )
    }

    fn switch_server(&mut self) {
        self.target_server_index = self.rng.index(self.servers.len());
        self.connection = None;
        sleep(RETRY_BACKOFF);
    }
}

struct Reader {
    server: NodeIdAndPort,
    connection: Option<BlockingClient>,
    position: Offset,
    verifier: Arc<Verifier>,
    rng: Rng,
    should_stop: Arc<AtomicBool>,
}

impl Reader {
    fn run(mut self) {
        while !self.should_stop.load(Ordering::Acquire) {
            let known = self.verifier.observed_commit_end();
            if self.rng.chance(RANDOM_SEEKS_PER_MILLE) {
                let below = self.rng.below(known.0.unsigned_abs());
                self.position = Offset(below.cast_signed());
            }
            match self.read() {
                Some(response) => {
                    let node = self.server.0;
                    let from = self.position;
                    self.position = self.verifier.on_read(node, from, known, &response);
                }
                None => sleep(RETRY_BACKOFF),
            }
        }
    }

    /// Fetches from the current position. Returns `None` if the request fails with any error other
    /// than `OFFSET_OUT_OF_RANGE`.
    fn read(&mut self) -> Option<FetchPartitionResponse> {
        let request = FetchRequest {
            max_wait_ms: FETCH_WAIT_MS,
            min_bytes: 1,
            max_bytes: FETCH_BYTES_MAX,
            topics: vec![FetchTopic {
                topic: TOPIC.to_owned(),
                topic_id: TOPIC_ID,
                partitions: vec![FetchPartition {
                    fetch_offset: self.position,
                    partition_max_bytes: FETCH_BYTES_MAX,
                    ..FetchPartition::default()
                }],
            }],
            ..FetchRequest::default()
        };
        let response = send_request(&mut self.connection, self.server.1, &request.into());
        let Ok(ApiResponse::Fetch(response)) = response else {
            return None;
        };
        let partitions = response
            .responses
            .into_iter()
            .flat_map(|topic| topic.partitions);
        let is_said = |error| matches!(error, ErrorCode::NONE | ErrorCode::OFFSET_OUT_OF_RANGE);
        partitions
            .into_iter()
            .find(|partition| is_said(partition.error_code))
    }
}

/// Sends a request, connecting first if necessary. The connection is dropped on failure.
fn send_request(
    connection: &mut Option<BlockingClient>,
    port: u16,
    request: &quorate_wire::ApiRequest,
) -> io::Result<ApiResponse> {
    let mut client = match connection.take() {
        Some(client) => client,
        None => BlockingClient::connect(
            "127.0.0.1",
            port,
            "quorate-sim",
            REQUEST_TIMEOUT,
            &Default::default(),
        )?,
    };
    let response = client.ask(request)?;
    *connection = Some(client);
    Ok(response)
}
