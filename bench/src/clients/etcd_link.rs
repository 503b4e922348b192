//! A connection to etcd, which retries its calls and moves to the next endpoint when it breaks.

use bytes::Bytes;
use quorate_etcd::api::error::{
    Error, INVALID_ARGUMENT, NOT_FOUND, OUT_OF_RANGE, Result, UNAVAILABLE, UNIMPLEMENTED,
};
use quorate_etcd::api::messages::{Empty, RangeRequest, RangeResponse, StatusResponse};
use quorate_etcd::api::schema::Message;
use quorate_etcd::tls::Files;
use quorate_etcd::transfer::client::Client;
use std::cell::Cell;
use std::rc::Rc;
use std::time::{Duration, Instant};
use tokio::sync::Mutex;
use tokio::time::{sleep, timeout};

/// The timeout for connecting and reading a member's status. A member that is still starting
/// accepts connections but does not respond.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// The timeout of one attempt. It exceeds the server-side request timeouts of etcd and
/// `quorate-etcd`.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);
const CALL_TIMEOUT: Duration = Duration::from_secs(40);

const PERMISSION_DENIED: u8 = 7;
const UNAUTHENTICATED: u8 = 16;

#[derive(Clone)]
pub(crate) struct Endpoints {
    pub(crate) urls: Vec<String>,
    pub(crate) tls: Files,
}

/// Connects to `url` and requests the member's status, to verify that it responds.
pub(crate) async fn connect_with_status(
    url: &str,
    tls: &Files,
) -> Result<(Client, StatusResponse)> {
    let greeting = timeout(CONNECT_TIMEOUT, async {
        let client = Client::connect(url, tls).await?;
        let status = client.call("Maintenance/Status", &Empty {}).await?;
        Result::Ok((client, status))
    });
    let silent = |_| Error::new(UNAVAILABLE, "no response");
    let greeted = greeting.await.map_err(silent).and_then(|greeted| greeted);
    greeted.map_err(|error| Error::new(error.code, format!("{url}: {error}")))
}

/// Returns the ID of the member that sent `status`.
pub(crate) fn member_id(status: &StatusResponse) -> u64 {
    status.header.as_ref().map_or(0, |header| header.member_id)
}

/// Returns the exclusive end of the key range for `prefix`. Incrementing the last byte cannot
/// overflow, because UTF-8 never contains 255.
pub(crate) fn prefix_end(prefix: &str) -> Bytes {
    let mut end = prefix.as_bytes().to_vec();
    match end.last_mut() {
        Some(last) => *last += 1,
        None => end.push(0),
    }
    end.into()
}

pub(crate) fn prefix_range(prefix: &str) -> RangeRequest {
    RangeRequest {
        key: prefix.to_owned().into(),
        range_end: prefix_end(prefix),
        ..RangeRequest::default()
    }
}

impl Endpoints {
    /// Returns the index of the leader's endpoint, if there is a leader.
    pub(crate) async fn find_leader(&self) -> Option<usize> {
        for (index, url) in self.urls.iter().enumerate() {
            if let Ok((_, status)) = connect_with_status(url, &self.tls).await
                && status.leader != 0
                && status.leader == member_id(&status)
            {
                return Some(index);
            }
        }
        None
    }
}

pub(crate) struct Connection {
    endpoints: Endpoints,
    next_endpoint: Cell<usize>,
    client: Mutex<Option<Rc<Client>>>,
    pub(crate) attempt_timeout: Duration,
    /// The number of failed attempts on this connection.
    pub(crate) error_count: Cell<u64>,
}

impl Connection {
    pub(crate) fn new(endpoints: &Endpoints, first: usize) -> Self {
        Self {
            endpoints: endpoints.clone(),
            next_endpoint: Cell::new(first),
            client: Mutex::new(None),
            attempt_timeout: ATTEMPT_TIMEOUT,
            error_count: Cell::new(0),
        }
    }

    pub(crate) async fn client(&self) -> Result<Rc<Client>> {
        let mut current = self.client.lock().await;
        if let Some(client) = &*current {
            return Ok(Rc::clone(client));
        }
        let Endpoints { urls, tls } = &self.endpoints;
        let index = self.next_endpoint.replace(self.next_endpoint.get() + 1) % urls.len();
        let (client, _) = connect_with_status(&urls[index], tls).await?;
        Ok(Rc::clone(current.insert(Rc::new(client))))
    }

    /// Drops the connection after a failed call, unless `error` is a regular response from the
    /// server.
    pub(crate) async fn disconnect_if_broken(&self, client: &Rc<Client>, error: &Error) {
        if !error.text.starts_with("etcdserver: ") {
            let mut current = self.client.lock().await;
            current.take_if(|current| Rc::ptr_eq(current, client));
        }
    }

    async fn call_once<R: Message>(&self, method: &str, request: &impl Message) -> Result<R> {
        let client = self.client().await?;
        let response = timeout(self.attempt_timeout, client.call(method, request)).await;
        let response = response.unwrap_or_else(|_| Err(Error::new(UNAVAILABLE, "no response")));
        if let Err(error) = &response {
            self.disconnect_if_broken(&client, error).await;
        }
        response
    }

    pub(crate) async fn call<R: Message>(&self, method: &str, request: &impl Message) -> Result<R> {
        let start = Instant::now();
        let mut pause = Duration::from_millis(5);
        loop {
            let error = match self.call_once(method, request).await {
                Ok(response) => return Ok(response),
                Err(error) => error,
            };
            self.error_count.set(self.error_count.get() + 1);
            if is_permanent_error(&error) || start.elapsed() > CALL_TIMEOUT {
                return Err(Error::new(error.code, format!("{method} failed: {error}")));
            }
            sleep(pause).await;
            pause = (2 * pause).min(Duration::from_millis(250));
        }
    }

    /// Returns the number of keys under `prefix` and the store's current revision.
    pub(crate) async fn count_keys(&self, prefix: &str) -> Result<(i64, i64)> {
        let request = RangeRequest {
            count_only: true,
            ..prefix_range(prefix)
        };
        let response: RangeResponse = self.call("KV/Range", &request).await?;
        Ok((response.count, response.header.unwrap_or_default().revision))
    }
}

/// Returns whether `error` is not worth retrying.
fn is_permanent_error(error: &Error) -> bool {
    let codes = [
        INVALID_ARGUMENT,
        NOT_FOUND,
        OUT_OF_RANGE,
        UNIMPLEMENTED,
        PERMISSION_DENIED,
        UNAUTHENTICATED,
    ];
    codes.contains(&error.code) || *error == Error::NO_SPACE
}
