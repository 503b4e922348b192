//! Locks and registrations, which a caller holds as a lease that it renews through any node.

use crate::budget::charged_json_response;
use crate::json_bytes::Text;
use crate::lists::PAGE_BYTES_MAX;
use crate::problem::{Code, Problem};
use crate::request::Request;
use crate::response::{OffsetText, Response, json_response, new_response, to_millis};
use crate::tokens::Token;
use crate::writes::WriteHeaders;
use bytes::Bytes;
use hyper::StatusCode;
use quorate_client::internal::{GrantedLease, Lease, LeaseRequest};
use quorate_client::{Condition, ListOptions, Member};
use serde::Serialize;
use std::time::Duration;
use tokio::time::timeout;

/// The size limit of a name, which keeps a lease well within the limits of proxies for a header.
const NAME_BYTES_MAX: usize = 1024;

/// The time limit for the first list of members, which would otherwise outlast any outage.
const MEMBERS_TIMEOUT: Duration = Duration::from_secs(15);

/// A fence in the form of an element of `if_other`.
#[derive(Serialize)]
struct FenceJson<'a> {
    #[serde(flatten)]
    key: Text<'a>,
    offset: OffsetText,
}

impl<'a> FenceJson<'a> {
    fn new(fence: &'a Condition) -> Self {
        let Condition::Other(key, offset) = fence else {
            unreachable!("a fence is a condition on the key of a lock");
        };
        Self {
            key: Text::key(key),
            offset: OffsetText(*offset),
        }
    }
}

fn granted_response(granted: &GrantedLease) -> Response {
    #[derive(Serialize)]
    struct Granted {
        lease: String,
        token: OffsetText,
        valid_ms: u64,
    }
    json_response(&Granted {
        lease: granted.lease.encode(),
        token: OffsetText(granted.lease.token()),
        valid_ms: to_millis(granted.valid_for),
    })
}

pub(crate) async fn acquire(
    mut request: Request,
    name: Bytes,
    is_registration: bool,
) -> Result<Response, Problem> {
    let query = request.query(&["ttl_ms", "wait_ms"])?;
    if WriteHeaders::parse_without_conditions(&request, None)?.has_idempotency_key() {
        return Err(Problem::invalid(
            "Idempotency-Key cannot make an acquisition safe to repeat. Remove the header",
        ));
    }
    let ttl = query.ttl()?.ok_or_else(|| {
        Problem::invalid("ttl_ms is missing. Give the time after which a dead owner is replaced")
    })?;
    if name.len() > NAME_BYTES_MAX {
        return Err(Problem::invalid(
            "the name has more than 1,024 bytes. Use a shorter one",
        ));
    }
    if is_registration && name.ends_with(b"/") {
        return Err(Problem::invalid(
            "the path ends without the member's id. Add one",
        ));
    }
    let lease_request = LeaseRequest {
        name,
        ttl,
        wait: query.wait()?,
        value: request.value().await?.into(),
        is_registration,
    };
    let granted = tokio::select! {
        granted = request.client().acquire_lease(lease_request) => granted?,
        () = request.shared.stopping() => return Err(Problem::stopping()),
    };
    let Some(granted) = granted else {
        let text = "the name has a live owner, or waiters that were first. Try again, with wait_ms";
        return Err(Problem::new(Code::Held, text));
    };
    // The login may have ended during a long wait.
    if let Err(problem) = request.shared.callers.revalidate(&request.session) {
        let _ = request.client().release_lease(&granted.lease).await;
        return Err(problem);
    }
    Ok(granted_response(&granted))
}

fn lease_in_path(request: &Request, text: &str) -> Result<Lease, Problem> {
    request.query(&[])?;
    let lease = Lease::decode("the end of the path", text.as_bytes())?;
    WriteHeaders::parse_without_conditions(request, Some(&lease))?;
    Ok(lease)
}

pub(crate) async fn renew(request: Request, lease: &str) -> Result<Response, Problem> {
    let lease = lease_in_path(&request, lease)?;
    match request.client().renew_lease(lease).await? {
        Some(granted) => Ok(granted_response(&granted)),
        None => Err(Problem::new(
            Code::LeaseLost,
            "the lease has ended. Stop the work that needs it, and acquire a new one",
        )),
    }
}

pub(crate) async fn release(request: Request, lease: &str) -> Result<Response, Problem> {
    let lease = lease_in_path(&request, lease)?;
    request.client().release_lease(&lease).await?;
    let mut response = new_response("application/json", Bytes::new());
    *response.status_mut() = StatusCode::NO_CONTENT;
    response.headers_mut().remove(hyper::header::CONTENT_TYPE);
    Ok(response)
}

pub(crate) async fn owner(request: Request, name: Bytes) -> Result<Response, Problem> {
    #[derive(Serialize)]
    struct Owner<'a> {
        #[serde(flatten)]
        owner: Text<'a>,
        token: OffsetText,
    }
    request.query(&[])?;
    let owner = request.client().lock_owner(name).await?;
    let owner = owner.ok_or_else(|| Problem::new(Code::Absent, "the lock has no live owner"))?;
    let owner = Owner {
        owner: Text::named("owner", Some(&owner.name)),
        token: OffsetText(owner.token),
    };
    charged_json_response(request.budgets(), &owner)
}

#[derive(Serialize)]
struct MemberJson<'a> {
    #[serde(flatten)]
    id: Text<'a>,
    #[serde(flatten)]
    value: Text<'a>,
    token: OffsetText,
    fence: FenceJson<'a>,
}

pub(crate) async fn members(request: Request) -> Result<Response, Problem> {
    #[derive(Serialize)]
    struct Members<'a> {
        members: Vec<MemberJson<'a>>,
    }
    let query = request.query(&["prefix"])?;
    let prefix = (query.bytes("prefix"))
        .ok_or_else(|| Problem::invalid("prefix is missing. Give that of the registrations"))?;
    let _turn = request.budgets().begin_scan().await;
    // The client holds all keys with the prefix in memory.
    let bounded = ListOptions::new().bytes_max(PAGE_BYTES_MAX);
    if request.client().list_with(prefix, &bounded).await?.has_more {
        let text = "the keys with this prefix have more than 4 MiB. Use it only for registrations";
        return Err(Problem::new(Code::Refused, text));
    }
    let mut live = request.client().follow_members(prefix);
    let members = timeout(MEMBERS_TIMEOUT, live.next()).await;
    let members = members.map_err(|_| Problem::new(Code::Unavailable, "no leader responds"))??;
    let fences = Vec::from_iter(members.iter().map(Member::fence));
    let members = members
        .iter()
        .zip(&fences)
        .map(|(member, fence)| MemberJson {
            id: Text::named("id", Some(&member.id)),
            value: Text::named("value", Some(&member.value)),
            token: OffsetText(member.token),
            fence: FenceJson::new(fence),
        });
    let members = Members {
        members: members.collect(),
    };
    charged_json_response(request.budgets(), &members)
}
