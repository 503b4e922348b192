//! Keeps a peer port without certificates from bypassing etcd's authentication.
//!
//! That port serves the whole log. While authentication is on, it therefore admits only the listed
//! members. A program could still pretend to be one, so `auth enable` also fails while such a port
//! is reachable from other machines.

use super::member::Member;
use super::peer_port::is_loopback;
use crate::api::error::{Error, FAILED_PRECONDITION, Result};
use crate::api::messages::MemberInfo;
use crate::state::ids::node_id_from_member_id;
use crate::url::Url;
use futures_util::future::join_all;
use std::io;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

/// The page on a peer port that says whether the port is exposed, as `true` or `false`.
pub const EXPOSED_PAGE: &str = "/quorate/exposed";

const QUERY_TIMEOUT: Duration = Duration::from_secs(2);
const RESPONSE_BYTES_MAX: u64 = 4096;

/// Limits the peer port to the listed members if authentication is on, and opens it otherwise.
pub fn update_admission(member: &Member) {
    let port = &member.peer_port;
    if !port.needs_guard() {
        return;
    }
    let mut is_closed = port.is_closed.lock();
    let is_state_outdated = || !member.node.status().health.is_current;
    let must_close = *is_closed && is_state_outdated() || member.state_machine.is_auth_enabled();
    if std::mem::replace(&mut *is_closed, must_close) != must_close {
        port.record(must_close);
    }
    member.node.admit_only_nodes(must_close.then(|| {
        let listed = member.membership().list().into_iter().map(|one| one.id);
        let ids = listed.chain([member.info.id]);
        ids.filter_map(node_id_from_member_id).collect()
    }));
}

/// Fails if the peer port of any member is exposed.
pub async fn check_no_member_is_exposed(member: &Member) -> Result<()> {
    let listed = member.membership().list();
    let verdicts = join_all(listed.iter().map(|one| is_exposed(member, one))).await;
    let exposed = listed
        .iter()
        .zip(verdicts)
        .filter(|(_, is_exposed)| *is_exposed);
    let urls = Vec::from_iter(exposed.flat_map(|(one, _)| one.peer_urls.iter().cloned()));
    if urls.is_empty() {
        return Ok(());
    }
    let text = format!(
        "etcdserver: authentication would not protect the keys, because other machines can read \
         them at the peer port of the members {}. Close those ports with --secret or peer \
         certificates in two rolling restarts (docs/etcd-security.md#the-peer-port), or give \
         --insecure on a trusted network",
        urls.join(", ")
    );
    Err(Error::new(FAILED_PRECONDITION, text))
}

async fn is_exposed(member: &Member, other: &MemberInfo) -> bool {
    let own = &member.peer_port;
    let url = other
        .peer_urls
        .first()
        .and_then(|url| url.parse::<Url>().ok());
    let Some(url) = url.filter(|_| other.id != member.info.id) else {
        return own.is_exposed;
    };
    match timeout(QUERY_TIMEOUT, fetch_exposed_page(&url)).await {
        Ok(Ok(page)) if page.ends_with("\r\n\r\ntrue") => true,
        Ok(Ok(page)) if page.ends_with("\r\n\r\nfalse") => false,
        // It uses TLS, is down or runs an older release. Its flags are then probably like ours.
        _ => {
            let is_remote = spawn_blocking(move || !is_loopback(&url));
            own.needs_guard() && is_remote.await.unwrap_or(true)
        }
    }
}

async fn fetch_exposed_page(url: &Url) -> io::Result<String> {
    let mut stream = TcpStream::connect(url.address()).await?;
    let request = format!("GET {EXPOSED_PAGE} HTTP/1.1\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await?;
    let mut page = String::new();
    let mut response = stream.take(RESPONSE_BYTES_MAX);
    response.read_to_string(&mut page).await?;
    Ok(page)
}
