//! Routes the plain HTTP endpoints: version, health probes, metrics and the peer port's pages.

use super::member::Member;
use super::sink::Page;
use super::{metrics, probes};
use crate::api::messages::{CLUSTER_VERSION, MemberInfo, VERSION};
use hyper::Uri;
use rustix::process::{Resource, getrlimit};
use serde_json::json;

const JSON: &str = "application/json";
const TEXT: &str = "text/plain; charset=utf-8";
const PROMETHEUS: &str = "text/plain; version=0.0.4";

/// Serves one page. `member` is `None` while the process waits for its cluster.
pub async fn serve(member: Option<&Member>, uri: &Uri) -> Page {
    let query = probes::Query(uri.query().unwrap_or_default());
    let (content_type, (status, text)) = match uri.path() {
        "/version" => (JSON, (200, versions())),
        // Unlike etcd, omit the command line, which can contain secrets.
        "/debug/vars" => {
            let limit = getrlimit(Resource::Nofile).current;
            (
                JSON,
                (200, json!({ "file_descriptor_limit": limit }).to_string()),
            )
        }
        "/metrics" => match member {
            Some(member) => (PROMETHEUS, (200, metrics::text(member).await)),
            None => (PROMETHEUS, (200, metrics::text_while_waiting())),
        },
        "/health" => (JSON, probes::health(member, query).await),
        path => match probes::run_checks(member, path, query).await {
            Some(report) => (TEXT, report),
            None if member.is_none() => (TEXT, (503, format!("{}\n", probes::WAITING))),
            None => (TEXT, (404, "404 page not found\n".to_owned())),
        },
    };
    Page {
        status,
        content_type,
        text,
    }
}

fn versions() -> String {
    let all = json!({
        "etcdserver": VERSION,
        "etcdcluster": CLUSTER_VERSION,
        "storage": CLUSTER_VERSION,
    });
    all.to_string()
}

/// Updates `/members` and `/version` on the peer port, which the engine serves.
pub fn publish_for_peers(member: &Member, listed: Vec<MemberInfo>) {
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
    member
        .node
        .publish_peer_pages(vec![("/members", listed), ("/version", versions())]);
}
