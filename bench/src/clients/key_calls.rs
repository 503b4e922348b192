//! A closed-loop key-value workload in which each client owns one key and verifies every result.

use super::TOPIC;
use crate::measure::tasks::{self, join_all};
use crate::measure::{Latencies, Outcome, Plan};
use bytes::Bytes;
use quorate_client::{Client, ClientBuilder, ClientOptions, Condition, KeyError, Offset, Write};
use std::sync::atomic::{AtomicU64, Ordering};

pub(crate) const STALE_PUT_ERROR: &str = "a put with an outdated condition was not refused";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Call {
    Put,
    ConditionalPut,
    Get,
}

/// A connection to a key-value store. A version is an offset or a revision.
pub(crate) trait Store: Clone + 'static {
    /// Writes `value` and returns the key's new version, or `None` if the key is not at the
    /// `expected` version.
    async fn store(
        &self,
        key: &Bytes,
        value: &Bytes,
        expected: Option<i64>,
    ) -> Outcome<Option<i64>>;

    /// Returns the version and value of `key`, or `None` if it does not exist.
    async fn load(&self, key: &Bytes) -> Outcome<Option<(i64, Bytes)>>;
}

/// Returns a key that this process has not used before.
pub(crate) fn new_key() -> String {
    static USED: AtomicU64 = AtomicU64::new(0);
    format!("key-{:08}", USED.fetch_add(1, Ordering::Relaxed))
}

/// Returns the key of one client, for a plan that has a prefix.
pub(crate) fn client_key(prefix: &[u8], number: usize) -> Bytes {
    [prefix, number.to_string().as_bytes()].concat().into()
}

/// A client that is the only writer of its key, and therefore knows the key's current version.
struct KeyOwner<S> {
    store: S,
    key: Bytes,
    value: Bytes,
    version: i64,
}

impl<S: Store> KeyOwner<S> {
    async fn call_and_verify(&mut self, call: Call) -> Outcome<()> {
        let Self {
            store,
            key,
            value,
            version,
        } = self;
        if call == Call::Get {
            return match store.load(key).await? {
                Some(found) if found.0 == *version && found.1 == *value => Ok(()),
                _ => Err(format!("a get of {key:?} did not return version {version}").into()),
            };
        }
        let expected = (call == Call::ConditionalPut).then_some(*version);
        let stored = store.store(key, value, expected).await?;
        *version = stored
            .filter(|new| *new > *version)
            .ok_or_else(|| format!("a put of {key:?} did not replace version {version}"))?;
        Ok(())
    }

    /// Checks that the store rejects a put with a stale version. A server that ignored conditions
    /// would pass all other checks.
    async fn check_stale_put_fails(mut self) -> Outcome<()> {
        let outdated = Some(self.version);
        self.call_and_verify(Call::ConditionalPut).await?;
        match self.store.store(&self.key, &self.value, outdated).await? {
            Some(_) => Err(STALE_PUT_ERROR.into()),
            None => self.call_and_verify(Call::Get).await,
        }
    }
}

/// Creates the keys, then runs the plan. The clients share the `stores`.
pub(crate) async fn run(stores: &[impl Store], call: Call, plan: &Plan) -> Outcome<Latencies> {
    let clients = (0..plan.clients).zip(stores.iter().cycle());
    let owners = clients.map(|(number, store)| KeyOwner {
        store: store.clone(),
        key: match plan.key {
            Some(prefix) => client_key(prefix, number),
            None => new_key().into(),
        },
        value: vec![b'v'; plan.record_size].into(),
        version: -1,
    });
    let created =
        owners.map(|mut one| async move { one.call_and_verify(Call::Put).await.map(|()| one) });
    let owners = join_all(created).await?;
    let (latencies, owners) = tasks::run(plan, owners, async move |owner| {
        owner.call_and_verify(call).await
    })
    .await?;
    if call == Call::ConditionalPut {
        join_all(owners.into_iter().map(KeyOwner::check_stale_put_fails)).await?;
    }
    Ok(latencies)
}

pub(crate) fn client_builder(servers: &[String], topic: &str) -> ClientBuilder {
    let options = ClientOptions {
        topic: topic.to_owned(),
        ..ClientOptions::default()
    };
    ClientBuilder::new(servers.join(",")).options(options)
}

pub(crate) async fn connect(servers: &[String]) -> Outcome<Client> {
    Ok(client_builder(servers, TOPIC).connect().await?)
}

impl Store for Client {
    async fn store(
        &self,
        key: &Bytes,
        value: &Bytes,
        expected: Option<i64>,
    ) -> Outcome<Option<i64>> {
        let mut write = Write::put(key, value);
        if let Some(offset) = expected {
            write = write.only_if(Condition::Offset(Offset(offset)));
        }
        match self.write(&[write]).await {
            Err(KeyError::ConditionFailed { .. }) => Ok(None),
            written => Ok(Some(written?.0)),
        }
    }

    async fn load(&self, key: &Bytes) -> Outcome<Option<(i64, Bytes)>> {
        let entry = self.get(key).await?.entry;
        Ok(entry.map(|entry| (entry.offset.0, entry.value)))
    }
}
