//! Interprets the flags for client listeners, limits, logging and auto-compaction.

use super::flags::Flags;
use super::self_signed::SelfSignedCert;
use super::tls_flags;
use crate::server::background::CompactionRetention;
use crate::server::listener::EnabledApis;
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
const METRICS_CERT_MISSING_ERROR: &str = "client TLS key/cert (--cert-file, --key-file) must be \
    provided for metrics secure url. Add them, or use http in --listen-metrics-urls";

pub struct Settings {
    pub data_dir: PathBuf,
    pub listen_urls: Vec<(ClientUrl, EnabledApis)>,
    pub advertised_client_urls: Vec<String>,
    pub tls: Option<Files>,
    /// The `--auto-tls` certificate, which replaces the certificate and key in `tls`.
    pub self_signed_cert: Option<SelfSignedCert>,
    /// Whether the common name of a client certificate is used as the user name.
    pub uses_common_name_as_user: bool,
    pub limits: Limits,
    pub compaction_retention: Option<CompactionRetention>,
}

impl Settings {
    pub fn from_flags(flags: &Flags) -> Result<Self, String> {
        let clients: Vec<ClientUrl> = flags
            .get_list("listen-client-urls")?
            .unwrap_or(vec!["http://127.0.0.1:2379".parse()?]);
        let advertised: Vec<ClientUrl> =
            flags.get_list("advertise-client-urls")?.unwrap_or_else(|| {
                clients
                    .iter()
                    .map(ClientUrl::wildcard_to_loopback)
                    .collect()
            });
        let [http, metrics] = ["listen-client-http-urls", "listen-metrics-urls"].map(|name| {
            flags
                .get_list::<ClientUrl>(name)
                .map(Option::unwrap_or_default)
        });
        let json = flags.get_bool("enable-grpc-gateway")?.unwrap_or(true);
        let kinds = [
            (clients, true, json),
            (http?, false, json),
            (metrics?, false, false),
        ];
        let listen_urls: Vec<_> = kinds
            .into_iter()
            .flat_map(|(urls, grpc, json)| {
                urls.into_iter()
                    .map(move |url| (url, EnabledApis { grpc, json }))
            })
            .collect();
        let serves_keys = |apis: &EnabledApis| apis.grpc || apis.json;
        let secure: Vec<_> = listen_urls.iter().filter(|(url, _)| url.is_tls()).collect();
        let tls = tls_flags::parse_tls_files(flags, "", !secure.is_empty()).map_err(|error| {
            let is_for_metrics = secure.iter().all(|(_, apis)| !serves_keys(apis));
            if error == tls_flags::missing_certificate_error("") && is_for_metrics {
                METRICS_CERT_MISSING_ERROR.to_owned()
            } else {
                error
            }
        })?;
        for (url, _) in listen_urls
            .iter()
            .filter(|(url, apis)| tls.is_some() && !url.is_tls() && serves_keys(apis))
        {
            tracing::warn!("{url} serves all keys without TLS and without certificates");
        }
        let name = flags.get("name")?.unwrap_or("default".to_owned());
        let data_dir: PathBuf = flags
            .get("data-dir")?
            .unwrap_or(format!("{name}.etcd").into());
        let urls = listen_urls.iter().map(|(url, _)| url).chain(&advertised);
        let self_signed_cert = (tls.as_ref().filter(|files| files.cert.is_empty()))
            .map(|_| {
                SelfSignedCert::new(
                    flags,
                    &data_dir,
                    "client",
                    urls.filter_map(ClientUrl::as_tcp_url),
                )
            })
            .transpose()?;
        Ok(Self {
            data_dir,
            advertised_client_urls: advertised.iter().map(ClientUrl::to_string).collect(),
            listen_urls,
            tls,
            self_signed_cert,
            uses_common_name_as_user: flags.get_bool("client-cert-auth")? == Some(true),
            limits: parse_limits(flags)?,
            compaction_retention: parse_retention(flags)?,
        })
    }
}

pub fn log_level(flags: &Flags) -> Result<Level, String> {
    match flags.get_str("log-level") {
        "panic" | "fatal" => Ok(Level::ERROR),
        _ => Ok(flags.get("log-level")?.unwrap_or(Level::INFO)),
    }
}

/// Parses a duration in Go syntax. A bare integer is interpreted in `unit`.
fn parse_go_duration(text: &str, unit: &str) -> Result<Duration, humantime::DurationError> {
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

fn parse_limits(flags: &Flags) -> Result<Limits, String> {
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
        .parse_value("watch-progress-notify-interval", |text| {
            parse_go_duration(text, "ns")
        })?
        .filter(|time| !time.is_zero());
    let storage_quota_bytes = match flags.get("quota-backend-bytes")?.unwrap_or(0) {
        ..0 => i64::MAX,
        0 => 2 << 30,
        bytes => bytes,
    };
    warn_of_memory_limit(storage_quota_bytes.unsigned_abs());
    Ok(Limits {
        storage_quota_bytes,
        txn_ops_max: flags.get("max-txn-ops")?.unwrap_or(128),
        request_bytes_max: request_bytes.min(REQUEST_BYTES_MAX),
        watch_progress_interval: interval
            .unwrap_or(Duration::from_secs(600))
            .max(Duration::from_millis(100)),
    })
}

fn parse_retention(flags: &Flags) -> Result<Option<CompactionRetention>, String> {
    let name = "auto-compaction-retention";
    Ok(
        match flags.get_choice(
            "auto-compaction-mode",
            &[("periodic", false), ("revision", true)],
        )? {
            Some(true) => flags
                .get::<u32>(name)?
                .filter(|kept| *kept > 0)
                .map(|kept| CompactionRetention::Revisions(kept.into())),
            _ => flags
                .parse_value(name, |text| parse_go_duration(text, "h"))?
                .filter(|age| !age.is_zero())
                .map(CompactionRetention::Time),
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
