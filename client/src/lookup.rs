//! Asynchronous host name resolution through the system resolver.

use crate::error::Address;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::{io, thread};
use tokio::sync::watch;

type DnsResult = io::Result<Vec<SocketAddr>>;

/// A client's pending DNS lookups.
///
/// The resolver blocks and cannot be cancelled, so a lookup that outlives its call is reused by the
/// next call for that address. Each lookup has a dedicated thread, because a tokio runtime would
/// wait for a blocking task at shutdown.
#[derive(Clone, Default)]
pub(crate) struct DnsLookups(Arc<Mutex<Vec<(Address, PendingDnsLookup)>>>);

type PendingDnsLookup = watch::Receiver<Option<DnsResult>>;

impl DnsLookups {
    /// Returns all addresses of a host, in the resolver's order.
    pub(crate) async fn resolve(&self, address: &Address) -> DnsResult {
        if let Ok(ip) = address.host.parse::<IpAddr>() {
            return Ok(vec![SocketAddr::new(ip, address.port)]);
        }
        self.resolve_with_resolver(address, system_resolver).await
    }

    async fn resolve_with_resolver(
        &self,
        address: &Address,
        resolver: fn(&Address) -> DnsResult,
    ) -> DnsResult {
        let mut lookup = {
            let mut all = self.lock_pending_lookups();
            match all.iter().find(|(asked, _)| asked == address) {
                Some((_, under_way)) => under_way.clone(),
                None => {
                    let lookup = spawn_dns_lookup(address, resolver)?;
                    all.push((address.clone(), lookup.clone()));
                    lookup
                }
            }
        };
        let found = match lookup.wait_for(Option::is_some).await.as_deref() {
            Ok(Some(Ok(found))) => Ok(found.clone()),
            Ok(Some(Err(error))) => Err(io::Error::new(error.kind(), error.to_string())),
            _ => Err(io::Error::other("the name lookup ended without a result")),
        };
        self.lock_pending_lookups()
            .retain(|(_, other)| !other.same_channel(&lookup));
        found
    }

    fn lock_pending_lookups(&self) -> MutexGuard<'_, Vec<(Address, PendingDnsLookup)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn spawn_dns_lookup(
    address: &Address,
    resolver: fn(&Address) -> DnsResult,
) -> io::Result<PendingDnsLookup> {
    let (result, found) = watch::channel(None);
    let address = address.clone();
    thread::Builder::new()
        .name("quorate-lookup".into())
        .spawn(move || {
            // The client may have been dropped meanwhile.
            let _ = result.send(Some(resolver(&address)));
        })?;
    Ok(found)
}

fn system_resolver(address: &Address) -> DnsResult {
    let found = (address.host.as_str(), address.port).to_socket_addrs()?;
    Ok(found.collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::sync::{Condvar, Mutex};
    use std::time::Duration;

    static STARTED: AtomicUsize = AtomicUsize::new(0);
    static RELEASED: Mutex<bool> = Mutex::new(false);
    static CHANGED: Condvar = Condvar::new();

    fn slow_resolver(address: &Address) -> DnsResult {
        STARTED.fetch_add(1, Ordering::Relaxed);
        drop(CHANGED.wait_while(RELEASED.lock().unwrap(), |released| !*released));
        Ok(vec![SocketAddr::from(([127, 0, 0, 1], address.port))])
    }

    #[test]
    fn dns_lookup_that_outlasts_its_call_is_reused_by_the_next_call() {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .unwrap();
        runtime.block_on(async {
            let host = "a.slow.host".to_owned();
            let address = Address { host, port: 9 };
            let lookups = DnsLookups::default();
            for _ in 0..3 {
                let lookup = lookups.resolve_with_resolver(&address, slow_resolver);
                let limited = tokio::time::timeout(Duration::from_millis(10), lookup).await;
                assert!(limited.is_err(), "the resolver is held");
            }
            *RELEASED.lock().unwrap() = true;
            CHANGED.notify_all();
            let found = lookups
                .resolve_with_resolver(&address, slow_resolver)
                .await
                .unwrap();
            assert_eq!(found, [SocketAddr::from(([127, 0, 0, 1], 9))]);
            assert_eq!(STARTED.load(Ordering::Relaxed), 1);
            assert!(lookups.lock_pending_lookups().is_empty());
        });
    }
}
