//! Routes the plain HTTP endpoints: version, health probes and metrics.

use super::member::Member;
use super::sink::Page;
use super::{metrics, probes};
use crate::api::messages::{CLUSTER_VERSION, VERSION};
use hyper::Uri;
use rustix::process::{Resource, getrlimit};
use serde_json::json;

const JSON: &str = "application/json";
const TEXT: &str = "text/plain; charset=utf-8";
const PROMETHEUS: &str = "text/plain; version=0.0.4";

pub async fn serve(member: &Member, uri: &Uri) -> Page {
    let query = probes::Query(uri.query().unwrap_or_default());
    let (content_type, (status, text)) = match uri.path() {
        "/version" => {
            let all = json!({
                "etcdserver": VERSION,
                "etcdcluster": CLUSTER_VERSION,
                "storage": CLUSTER_VERSION,
            });
            (JSON, (200, all.to_string()))
        }
        // Unlike etcd, omit the command line, which can contain secrets.
        "/debug/vars" => {
            let limit = getrlimit(Resource::Nofile).current;
            (
                JSON,
                (200, json!({ "file_descriptor_limit": limit }).to_string()),
            )
        }
        "/metrics" => (PROMETHEUS, (200, metrics::text(member).await)),
        "/health" => (JSON, probes::health(member, query).await),
        path => match probes::run_checks(member, path, query).await {
            Some(report) => (TEXT, report),
            None => (TEXT, (404, "404 page not found\n".to_owned())),
        },
    };
    Page {
        status,
        content_type,
        text,
    }
}
