//! Probes another member's peer port with a TCP connection, for health checks and metrics.

use crate::url::Url;
use futures_util::future::select_ok;
use std::io;
use std::net::SocketAddr;
use std::time::{Duration, Instant};
use tokio::io::AsyncReadExt;
use tokio::net::{TcpStream, lookup_host};
use tokio::task::spawn_blocking;
use tokio::time::timeout;

/// The timeout of a probe. It allows for one SYN retransmission, which the kernel sends after 1 s.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a proxy gets to close a connection for which it has no backend.
const PROXY_CLOSE_TIMEOUT: Duration = Duration::from_millis(10);

/// Returns whether a connection to any address of `url` opens in time, and stays open for a moment.
pub async fn accepts_connections(url: &Url) -> bool {
    let probe = async {
        let addresses = resolve(url).await.into_iter();
        let attempts =
            Vec::from_iter(addresses.map(|address| Box::pin(check_connection_stays_open(address))));
        !attempts.is_empty() && select_ok(attempts).await.is_ok()
    };
    timeout(PROBE_TIMEOUT, probe).await == Ok(true)
}

/// Measures the first successful connect to `urls`, excluding DNS resolution and failed attempts.
pub async fn measure_connect_time(urls: &[String]) -> Option<Duration> {
    for url in urls {
        let Ok(url) = url.parse() else { continue };
        for address in resolve(&url).await {
            if let Ok((_, time)) = connect(address).await {
                return Some(time);
            }
        }
    }
    None
}

async fn resolve(url: &Url) -> Vec<SocketAddr> {
    Vec::from_iter(lookup_host(url.address()).await.into_iter().flatten())
}

/// Connects on a separate thread, so that the returned duration includes no scheduling delay from
/// client tasks.
async fn connect(address: SocketAddr) -> io::Result<(std::net::TcpStream, Duration)> {
    let timed = move || {
        let began = Instant::now();
        let stream = std::net::TcpStream::connect_timeout(&address, PROBE_TIMEOUT)?;
        Ok((stream, began.elapsed()))
    };
    spawn_blocking(timed).await?
}

async fn check_connection_stays_open(address: SocketAddr) -> io::Result<()> {
    let (stream, round_trip) = connect(address).await?;
    stream.set_nonblocking(true)?;
    let mut stream = TcpStream::from_std(stream)?;
    let wait = PROXY_CLOSE_TIMEOUT + round_trip.min(10 * PROXY_CLOSE_TIMEOUT);
    match timeout(wait, stream.read_u8()).await {
        Ok(Err(closed)) => Err(closed),
        _ => Ok(()),
    }
}
