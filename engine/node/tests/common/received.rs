//! Counts the bytes that a client receives in Fetch responses.

use super::TestResult;
use super::keys::{advertise_relays, client_with};
use quorate_client::{Client, ClientOptions};
use quorate_raft::NodeId;
use quorate_testbed::{Network, Voters, Witness};
use quorate_wire::{ApiRequest, ApiResponse, DecodeError};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

/// A counter of the record bytes in Fetch responses, plus 100 bytes of overhead per response.
#[derive(Default)]
pub struct ReceivedBytes(AtomicUsize);

impl Witness for ReceivedBytes {
    fn on_request(&self, _: NodeId, _: NodeId, _: &ApiRequest) {}

    fn on_answer(&self, _: NodeId, _: NodeId, _: &ApiRequest, answer: &ApiResponse) {
        if let ApiResponse::Fetch(_) = answer {
            self.0.fetch_add(100 + answer.record_bytes(), SeqCst);
        }
    }

    fn on_nonsense(&self, _: NodeId, _: NodeId, error: DecodeError) {
        panic!("{error}");
    }
}

impl ReceivedBytes {
    /// Makes voters that have not started yet advertise relays, which count their responses.
    pub fn of_voters(voters: &mut Voters) -> TestResult<Arc<Self>> {
        let received = Arc::<Self>::default();
        advertise_relays(voters, &Network::overheard_by(received.clone()))?;
        Ok(received)
    }

    /// Returns the count, and resets it.
    pub fn take(&self) -> usize {
        self.0.swap(0, SeqCst)
    }

    #[track_caller]
    pub fn assert_below(&self, bytes_max: usize) {
        let bytes = self.take();
        assert!((1..bytes_max).contains(&bytes), "{bytes} bytes");
    }
}

/// Connects a client with a node's client id, because the relay decodes only such connections.
pub async fn relayed_client(voters: &Voters) -> TestResult<Client> {
    let options = ClientOptions {
        client_id: "raft-client-9".to_owned(),
        ..ClientOptions::default()
    };
    client_with(voters, options).await
}
