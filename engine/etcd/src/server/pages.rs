//! Routes the plain HTTP endpoints: version, health probes, metrics and the peer port's pages.

use super::member::Member;
use super::sink::PlainHttpResponse;
use super::{metrics, probes};
use crate::api::messages::{CLUSTER_VERSION, ETCD_VERSION, MemberInfo};
use hyper::Uri;
use rustix::process::{Resource, getrlimit};
use serde_json::json;

const JSON_CONTENT_TYPE: &str = "application/json";
const TEXT_CONTENT_TYPE: &str = "text/plain; charset=utf-8";
const PROMETHEUS_CONTENT_TYPE: &str = "text/plain; version=0.0.4";

/// Serves one page. `member` is `None` while the process waits for its cluster.
pub async fn serve(member: Option<&Member>, uri: &Uri) -> PlainHttpResponse {
    let query = probes::QueryString(uri.query().unwrap_or_default());
    let (content_type, (status, body)) = match uri.path() {
        "/version" => (JSON_CONTENT_TYPE, (200, version_json())),
        // Unlike etcd, omit the command line, which can contain secrets.
        "/debug/vars" => {
            let limit = getrlimit(Resource::Nofile).current;
            (
                JSON_CONTENT_TYPE,
                (200, json!({ "file_descriptor_limit": limit }).to_string()),
            )
        }
        "/metrics" => match member {
            Some(member) => (
                PROMETHEUS_CONTENT_TYPE,
                (200, metrics::render_metrics(member).await),
            ),
            None => (
                PROMETHEUS_CONTENT_TYPE,
                (200, metrics::render_startup_metrics()),
            ),
        },
        "/health" => (JSON_CONTENT_TYPE, probes::serve_health(member, query).await),
        path => match probes::run_checks(member, path, query).await {
            Some(report) => (TEXT_CONTENT_TYPE, report),
            None if member.is_none() => (
                TEXT_CONTENT_TYPE,
                (503, format!("{}\n", probes::WAITING_FOR_LEADER_MESSAGE)),
            ),
            None => (TEXT_CONTENT_TYPE, (404, "404 page not found\n".to_owned())),
        },
    };
    PlainHttpResponse {
        status,
        content_type,
        body,
    }
}

fn version_json() -> String {
    let all = json!({
        "etcdserver": ETCD_VERSION,
        "etcdcluster": CLUSTER_VERSION,
        "storage": CLUSTER_VERSION,
    });
    all.to_string()
}

/// Updates `/members` and `/version` on the peer port, which the engine serves.
pub fn publish_peer_port_pages(member: &Member, listed: Vec<MemberInfo>) {
    let listed = listed.into_iter().map(|one| {
        // Like etcd, omit empty fields.
        let mut entry = json!({ "id": one.id, "peerURLs": one.peer_urls });
        if one.is_learner {
            entry["isLearner"] = true.into();
        }
        if !one.name.is_empty() {
            entry["name"] = one.name.into();
            entry["clientURLs"] = one.client_urls.into();
        }
        entry
    });
    let listed = serde_json::Value::from_iter(listed).to_string();
    member.node.publish_peer_http_pages(vec![
        ("/members", listed),
        ("/version", version_json()),
        (
            super::peer_admission::EXPOSED_PAGE,
            member.peer_port.is_exposed.to_string(),
        ),
    ]);
}
