//! The gRPC Health service. As in etcd, it reports only on the server as a whole, under the empty
//! service name.

use super::call::{BudgetedResponse, Call};
use super::member::HealthState;
use super::sink::ResponseSink;
use crate::api::error::{Error, NOT_FOUND, Result};
use crate::api::messages::{
    Empty, HealthListResponse, HealthRequest, HealthResponse, ServiceHealth,
};

const SERVING: i32 = 1;
const NOT_SERVING: i32 = 2;
const SERVICE_UNKNOWN: i32 = 3;

fn serving_status(request: &HealthRequest, condition: HealthState) -> i32 {
    match condition.blocking_disk_fault {
        _ if !request.service.is_empty() => SERVICE_UNKNOWN,
        None if !condition.is_stopping && !condition.is_pending_voter => SERVING,
        _ => NOT_SERVING,
    }
}

pub async fn check(call: &Call, request: HealthRequest) -> Result<BudgetedResponse> {
    let status = serving_status(&request, call.member.health_state());
    Error::new(NOT_FOUND, "unknown service").unless(status != SERVICE_UNKNOWN)?;
    Ok(call.unary_response(&HealthResponse { status }))
}

pub async fn list(call: &Call, _: Empty) -> Result<BudgetedResponse> {
    let status = serving_status(&HealthRequest::default(), call.member.health_state());
    let own = ServiceHealth {
        service: String::new(),
        health: Some(HealthResponse { status }),
    };
    Ok(call.unary_response(&HealthListResponse {
        statuses: vec![own],
    }))
}

/// Streams the health status and every change to it. Unlike other streams, this one stays open
/// during disk faults and leader loss.
pub async fn watch(call: &Call, request: HealthRequest, sink: &ResponseSink) -> Result<()> {
    let mut condition = call.member.health_state.subscribe();
    let mut sent = None;
    loop {
        let now = *condition.borrow_and_update();
        let status = serving_status(&request, now);
        if sent.replace(status) != Some(status) {
            sink.send(call.encode_reply(&HealthResponse { status }))
                .await?;
        }
        if now.is_stopping || condition.changed().await.is_err() {
            return Err(Error::STOPPED);
        }
    }
}
