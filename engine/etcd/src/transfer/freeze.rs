//! Blocks all writes to a cluster by raising the CORRUPT alarm. Reads, watches and backups keep
//! working.

use super::access::{Access, with_login_hint};
use super::client::Client;
use crate::api::error::{
    Error, FAILED_PRECONDITION, INVALID_ARGUMENT, PERMISSION_DENIED, Result, UNIMPLEMENTED,
};
use crate::api::messages::{AlarmRequest, AlarmResponse, action, alarm};
use crate::server::member::random_id;
use std::sync::Arc;
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::Mutex;
use tokio::time::{sleep, timeout};

const THAW_TRIES: usize = 3;
const THAW_TIMEOUT: Duration = Duration::from_secs(15);

pub struct Freeze {
    url: String,
    access: Access,
    /// A random member ID for the alarm, which distinguishes it from the alarms of real members.
    member_id: u64,
    /// Whether the alarm may be active. The lock is held while the request to raise it is in
    /// flight.
    is_raised: Arc<Mutex<bool>>,
}

impl Freeze {
    /// Prepares to freeze a cluster, and prints the command that undoes it, because killing this
    /// process would leave the alarm active.
    pub fn announce(url: &str, access: &Access) -> Self {
        let freeze = Self {
            url: url.to_owned(),
            access: access.clone(),
            member_id: random_id().unsigned_abs(),
            is_raised: Arc::default(),
        };
        eprintln!("{url} will be frozen. To undo that, run: {}", freeze.undo());
        freeze
    }

    fn undo(&self) -> String {
        format!("{} alarm disarm", self.access.etcdctl(&self.url))
    }

    fn request(&self, action: i32) -> AlarmRequest {
        AlarmRequest {
            action,
            member_id: self.member_id,
            alarm: alarm::CORRUPT,
        }
    }

    pub async fn raise(&self, client: &Client) -> Result<()> {
        let mut is_raised = Arc::clone(&self.is_raised).lock_owned().await;
        let client = client.clone();
        let request = self.request(action::ACTIVATE);
        // A signal must not cancel the call, or the request to disarm could overtake it.
        let call = tokio::spawn(async move {
            let before = std::mem::replace(&mut *is_raised, true);
            let result = client.call::<AlarmResponse>("Maintenance/Alarm", &request);
            let result = result.await;
            *is_raised = before || !result.as_ref().is_err_and(is_refusal);
            result
        });
        let result = call.await.expect("a panic ends the process");
        result.map_err(|error| {
            let text = format!(
                "raising the CORRUPT alarm has failed: {}",
                with_login_hint(&error)
            );
            Error::new(error.code, text)
        })?;
        eprintln!("{} is frozen", self.url);
        Ok(())
    }

    /// Checks that the alarm that blocks writes is still active.
    pub async fn check(&self, client: &Client) -> Result<()> {
        let request = self.request(action::GET);
        let AlarmResponse { alarms, .. } = client.call("Maintenance/Alarm", &request).await?;
        let is_active = alarms.iter().any(|one| one.member_id == self.member_id);
        Error::new(FAILED_PRECONDITION, "a client has disarmed the alarm").unless(is_active)
    }

    /// Runs `work`, which raises the CORRUPT alarm. On failure or a signal, disarms that alarm and
    /// leaves any others in place.
    pub async fn undone_on_failure(
        &self,
        work: impl Future<Output = std::result::Result<(), String>>,
    ) -> std::result::Result<(), String> {
        let listen = |kind| signal(kind).map_err(|error| format!("cannot catch signals: {error}"));
        let mut interrupt = listen(SignalKind::interrupt())?;
        let mut terminate = listen(SignalKind::terminate())?;
        let mut hangup = listen(SignalKind::hangup())?;
        let result = tokio::select! {
            result = work => result,
            _ = interrupt.recv() => Err("stopped by SIGINT".to_owned()),
            _ = terminate.recv() => Err("stopped by SIGTERM".to_owned()),
            _ = hangup.recv() => Err("stopped by SIGHUP".to_owned()),
        };
        let Err(failure) = result else {
            return Ok(());
        };
        if !*self.is_raised.lock().await {
            return Err(format!("{failure}. {} was not frozen", self.url));
        }
        Err(match self.thaw().await {
            Ok(()) => format!("{failure}. This command no longer freezes {}", self.url),
            Err(error) => format!(
                "{failure}. {} may still be frozen ({error}). Run: {}",
                self.url,
                self.undo()
            ),
        })
    }

    /// Disarms the alarm, with retries. Uses a new connection, because a broken one may have caused
    /// the failure.
    async fn thaw(&self) -> std::result::Result<(), String> {
        let once = async || {
            let client = self.access.connect(&self.url).await?;
            let request = self.request(action::DEACTIVATE);
            let call = client.call::<AlarmResponse>("Maintenance/Alarm", &request);
            call.await
                .map(drop)
                .map_err(|error| with_login_hint(&error))
        };
        for _ in 1..THAW_TRIES {
            if let Ok(Ok(())) = timeout(THAW_TIMEOUT, once()).await {
                return Ok(());
            }
            sleep(Duration::from_secs(1)).await;
        }
        (timeout(THAW_TIMEOUT, once()).await).unwrap_or_else(|_| Err("no response".to_owned()))
    }
}

/// Returns whether `error` guarantees that the server did not apply the request.
fn is_refusal(error: &Error) -> bool {
    [
        INVALID_ARGUMENT,
        PERMISSION_DENIED,
        FAILED_PRECONDITION,
        UNIMPLEMENTED,
    ]
    .contains(&error.code)
}
