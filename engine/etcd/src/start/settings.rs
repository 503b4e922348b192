//! Interprets the flags for client listeners, limits, logging and auto-compaction.

use super::flags::Flags;
use super::self_signed::SelfSigned;
use super::tls_flags;
use crate::server::background::Retention;
use crate::server::listener::Apis;
use crate::server::member::Limits;
use crate::tls::Files;
use crate::url::ClientUrl;
use quorate_engine::memory_limit;
use std::path::PathBuf;
use std::time::Duration;
use tracing::Level;

/// The upper limit of `--max-request-bytes`, which ensures that a request fits into one Raft
/// proposal.
const REQUEST_BYTES_MAX: usize = 7 << 20;

/// The error for an https metrics URL without a certificate. It uses etcd's wording, because
/// scripts match on it.
const NO_CERTIFICATE_FOR_METRICS: &str = "client TLS key/cert (--cert-file, --key-file) must be \
    provided for metrics secure url. Add them, or use http in --listen-metrics-urls";

pub struct Settings {
    pub dir: PathBuf,
    pub ports: Vec<(ClientUrl, Apis)>,
    pub advertised: Vec<String>,
    pub tls: Option<Files>,
    /// The `--auto-tls` certificate, which replaces the certificate and key in `tls`.
    pub self_signed: Option<SelfSigned>,
    /// Whether the common name of a client certificate is used as the user name.
    pub certificates_name_users: bool,
    pub limits: Limits,
    pub retention: Option<Retention>,
}

impl Settings {
    pub fn of(flags: &Flags) -> Result<Self, String> {
        let clients: Vec<ClientUrl> = flags
            .list("listen-client-urls")?
            .unwrap_or(vec!["http://127.0.0.1:2379".parse()?]);
        let advertised: Vec<ClientUrl> = flags
            .list("advertise-client-urls")?
            .unwrap_or_else(|| clients.iter().map(ClientUrl::reachable).collect());
        let [http, metrics] = ["listen-client-http-urls", "listen-metrics-urls"]
            .map(|name| flags.list::<ClientUrl>(name).map(Option::unwrap_or_default));
        let json = flags.switch("enable-grpc-gateway")?.unwrap_or(true);
        let kinds = [
            (clients, true, json),
            (http?, false, json),
            (metrics?, false, false),
        ];
        let ports: Vec<_> = kinds
            .into_iter()
            .flat_map(|(urls, grpc, json)| {
                urls.into_iter().map(move |url| (url, Apis { grpc, json }))
            })
            .collect();
        let serves_keys = |apis: &Apis| apis.grpc || apis.json;
        let secure: Vec<_> = ports.iter().filter(|(url, _)| url.is_tls()).collect();
        let tls = tls_flags::files(flags, "", !secure.is_empty()).map_err(|error| {
            let is_for_metrics = secure.iter().all(|(_, apis)| !serves_keys(apis));
            if error == tls_flags::no_certificate("") && is_for_metrics {
                NO_CERTIFICATE_FOR_METRICS.to_owned()
            } else {
                error
            }
        })?;
        for (url, _) in ports
            .iter()
            .filter(|(url, apis)| tls.is_some() && !url.is_tls() && serves_keys(apis))
        {
            tracing::warn!("{url} serves all keys without TLS and without certificates");
        }
        let name = flags.get("name")?.unwrap_or("default".to_owned());
        let dir: PathBuf = flags
            .get("data-dir")?
            .unwrap_or(format!("{name}.etcd").into());
        let urls = ports.iter().map(|(url, _)| url).chain(&advertised);
        let self_signed = (tls.as_ref().filter(|files| files.cert.is_empty()))
            .map(|_| SelfSigned::new(flags, &dir, "client", urls.filter_map(ClientUrl::tcp)))
            .transpose()?;
        Ok(Self {
            dir,
            advertised: advertised.iter().map(ClientUrl::to_string).collect(),
            ports,
            tls,
            self_signed,
            certificates_name_users: flags.switch("client-cert-auth")? == Some(true),
            limits: limits(flags)?,
            retention: retention(flags)?,
        })
    }
}

pub fn log_level(flags: &Flags) -> Result<Level, String> {
    match flags.text("log-level") {
        "panic" | "fatal" => Ok(Level::ERROR),
        _ => Ok(flags.get("log-level")?.unwrap_or(Level::INFO)),
    }
}

/// Parses a duration in Go syntax. A bare integer is interpreted in `unit`.
fn duration(text: &str, unit: &str) -> Result<Duration, humantime::DurationError> {
    let unit = if text.parse::<u64>().is_ok() {
        unit
    } else {
        ""
    };
    // Go also accepts a leading plus, both Unicode micro signs, and fractions such as `.5`.
    let text = text
        .trim_start_matches('+')
        .replace(['\u{b5}', '\u{3bc}'], "u");
    let zero = if text.starts_with('.') { "0" } else { "" };
    humantime::parse_duration(&format!("{zero}{text}{unit}"))
        .map(|time| time.min(Duration::from_secs(1 << 32)))
}

fn limits(flags: &Flags) -> Result<Limits, String> {
    let request_bytes = flags
        .get("max-request-bytes")?
        .filter(|bytes| *bytes > 0)
        .unwrap_or(3 << 19);
    if request_bytes > REQUEST_BYTES_MAX {
        tracing::warn!(
            "--max-request-bytes exceeds the maximum, so {REQUEST_BYTES_MAX} is used instead"
        );
    }
    let interval = flags
        .parse("watch-progress-notify-interval", |text| {
            duration(text, "ns")
        })?
        .filter(|time| !time.is_zero());
    let quota = match flags.get("quota-backend-bytes")?.unwrap_or(0) {
        ..0 => i64::MAX,
        0 => 2 << 30,
        bytes => bytes,
    };
    warn_of_memory_limit(quota.unsigned_abs());
    Ok(Limits {
        quota,
        txn_ops: flags.get("max-txn-ops")?.unwrap_or(128),
        request_bytes: request_bytes.min(REQUEST_BYTES_MAX),
        progress_interval: interval
            .unwrap_or(Duration::from_secs(600))
            .max(Duration::from_millis(100)),
    })
}

fn retention(flags: &Flags) -> Result<Option<Retention>, String> {
    let name = "auto-compaction-retention";
    Ok(
        match flags.choice(
            "auto-compaction-mode",
            &[("periodic", false), ("revision", true)],
        )? {
            Some(true) => flags
                .get::<u32>(name)?
                .filter(|kept| *kept > 0)
                .map(|kept| Retention::Revisions(kept.into())),
            _ => flags
                .parse(name, |text| duration(text, "h"))?
                .filter(|age| !age.is_zero())
                .map(Retention::Time),
        },
    )
}

/// Warns if the kernel could kill the member before its store reaches the quota.
fn warn_of_memory_limit(quota: u64) {
    let needed = quota.saturating_mul(2).saturating_add(1 << 30);
    if let Some(limit) = memory_limit().filter(|limit| *limit < needed) {
        tracing::warn!(
            "the memory limit of this process is {} MiB, but the store can need twice its quota \
             plus 1 GiB. Raise the limit, or lower --quota-backend-bytes",
            limit >> 20
        );
    }
}
