//! The gRPC Health service. As in etcd, it reports only on the server as a whole, under the empty
//! service name.

use super::call::{Call, ChargedResponse};
use super::member::HealthState;
use super::sink::Sink;
use crate::api::error::{Error, NOT_FOUND, Result};
use crate::api::messages::{
    Empty, HealthListResponse, HealthRequest, HealthResponse, ServiceHealth,
};

const SERVING: i32 = 1;
const NOT_SERVING: i32 = 2;
const SERVICE_UNKNOWN: i32 = 3;

fn status(request: &HealthRequest, condition: HealthState) -> i32 {
    match condition.blocking_disk_fault {
        _ if !request.service.is_empty() => SERVICE_UNKNOWN,
        None if !condition.is_stopping && !condition.lacks_vote => SERVING,
        _ => NOT_SERVING,
    }
}

pub async fn check(call: &Call, request: HealthRequest) -> Result<ChargedResponse> {
    let status = status(&request, call.member.condition());
    Error::new(NOT_FOUND, "unknown service").unless(status != SERVICE_UNKNOWN)?;
    Ok(call.answer(&HealthResponse { status }))
}

pub async fn list(call: &Call, _: Empty) -> Result<ChargedResponse> {
    let status = status(&HealthRequest::default(), call.member.condition());
    let own = ServiceHealth {
        service: String::new(),
        health: Some(HealthResponse { status }),
    };
    Ok(call.answer(&HealthListResponse {
        statuses: vec![own],
    }))
}

/// Streams the health status and every change to it. Unlike other streams, this one stays open
/// during disk faults and leader loss.
pub async fn watch(call: &Call, request: HealthRequest, sink: &Sink) -> Result<()> {
    let mut condition = call.member.condition.subscribe();
    let mut sent = None;
    loop {
        let now = *condition.borrow_and_update();
        let status = status(&request, now);
        if sent.replace(status) != Some(status) {
            sink.send(call.reply(&HealthResponse { status })).await?;
        }
        if now.is_stopping || condition.changed().await.is_err() {
            return Err(Error::STOPPED);
        }
    }
}
