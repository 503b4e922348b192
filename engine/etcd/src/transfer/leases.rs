//! Keeps exported leases alive on the target cluster, to which their owners have not switched yet.

use super::client::Client;
use crate::api::error::{Error, Result, UNAVAILABLE};
use crate::api::messages::{Done, GrantRequest, LeaseId, LeaseResponse};
use crate::state::store::Lease;
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const RENEWAL_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The maximum number of lease renewals sent before reading their responses.
const IN_FLIGHT_RENEWALS_MAX: usize = 1024;

pub struct LeaseRenewer<'a> {
    target_client: &'a Client,
    /// The renewal schedule, as `(next renewal time, lease ID)`.
    renewal_schedule: Mutex<BTreeSet<(Instant, i64)>>,
}

impl<'a> LeaseRenewer<'a> {
    pub fn new(target_client: &'a Client) -> Self {
        let renewal_schedule = Mutex::default();
        Self {
            target_client,
            renewal_schedule,
        }
    }

    pub async fn grant(&self, &Lease { id, ttl, .. }: &Lease) -> Result<()> {
        let sent = Instant::now();
        let request = GrantRequest { id, ttl };
        let _: Done = self
            .target_client
            .call("Lease/LeaseGrant", &request)
            .await?;
        self.schedule_renewal(sent, id, ttl);
        Ok(())
    }

    /// Renews the leases while `work` runs, and once more afterwards, so that each has its full TTL
    /// and no expiry goes unnoticed.
    pub async fn run_with_keep_alive(&self, work: impl Future<Output = Result<()>>) -> Result<()> {
        let renew = async {
            loop {
                sleep(RENEWAL_POLL_INTERVAL).await;
                let now = Instant::now();
                if let Err(error) = self.renew(|at| at <= now).await {
                    return error;
                }
            }
        };
        tokio::select! {
            done = work => done?,
            error = renew => return Err(error),
        }
        self.renew(|_| true).await
    }

    fn schedule_renewal(&self, renewed: Instant, id: i64, ttl: i64) {
        let pause = Duration::from_secs(ttl.unsigned_abs()) / 3;
        self.renewal_schedule.lock().insert((renewed + pause, id));
    }

    async fn renew(&self, is_due: impl Fn(Instant) -> bool) -> Result<()> {
        let attempt = || self.renew_once(&is_due);
        self.target_client.with_valid_token(attempt).await
    }

    async fn renew_once(&self, is_due: impl Fn(Instant) -> bool) -> Result<()> {
        let due = Vec::from_iter(
            self.renewal_schedule
                .lock()
                .iter()
                .copied()
                .take_while(|one| is_due(one.0)),
        );
        if due.is_empty() {
            return Ok(());
        }
        let mut stream = self.target_client.open("Lease/LeaseKeepAlive").await?;
        for part in due.chunks(IN_FLIGHT_RENEWALS_MAX) {
            let sent = Instant::now();
            for &(_, id) in part {
                stream.send(&LeaseId { id, keys: false }, false);
            }
            for &(at, id) in part {
                let response = stream.next::<LeaseResponse>().await?;
                let ttl = response.map(|one| one.ttl).filter(|ttl| *ttl > 0);
                let ended =
                    || Error::new(UNAVAILABLE, format!("lease {id:x} could not be renewed"));
                let ttl = ttl.ok_or_else(ended)?;
                self.renewal_schedule.lock().remove(&(at, id));
                self.schedule_renewal(sent, id, ttl);
            }
        }
        Ok(())
    }
}
