//! The meaning of the flags, apart from those for the cluster.

use super::flags::Flags;
use crate::server::chores::Retention;
use crate::server::listener::Offer;
use crate::server::member::Limits;
use crate::tls::Files;
use crate::url::Url;
use rustls::version::{TLS12, TLS13};
use std::path::PathBuf;
use std::time::Duration;
use tracing::Level;

/// A command must fit into a proposal.
const REQUEST_BYTES_MAX: usize = 7 << 20;

pub struct Settings {
    pub dir: PathBuf,
    pub ports: Vec<(Url, Offer)>,
    pub advertised: Vec<String>,
    pub tls: Option<Files>,
    pub limits: Limits,
    pub retention: Option<Retention>,
}

impl Settings {
    pub fn of(flags: &Flags) -> Result<Self, String> {
        let clients: Vec<Url> = flags
            .list("listen-client-urls")?
            .unwrap_or(vec!["http://127.0.0.1:2379".parse()?]);
        let advertised = flags
            .list("advertise-client-urls")?
            .unwrap_or_else(|| clients.iter().map(Url::reachable).collect());
        let [http, metrics] = ["listen-client-http-urls", "listen-metrics-urls"]
            .map(|name| flags.list::<Url>(name).map(Option::unwrap_or_default));
        let json = flags.switch("enable-grpc-gateway")?.unwrap_or(true);
        let kinds = [
            (clients, true, json),
            (http?, false, json),
            (metrics?, false, false),
        ];
        let ports: Vec<_> = kinds
            .into_iter()
            .flat_map(|(urls, grpc, json)| {
                urls.into_iter().map(move |url| (url, Offer { grpc, json }))
            })
            .collect();
        let tls = tls_files(flags, "", ports.iter().any(|(url, _)| url.is_tls))?;
        for (url, _) in ports
            .iter()
            .filter(|(url, offer)| tls.is_some() && !url.is_tls && (offer.grpc || offer.json))
        {
            tracing::warn!("{url} serves all keys without TLS and without certificates");
        }
        let name = flags.get("name")?.unwrap_or("default".to_owned());
        Ok(Self {
            dir: flags
                .get("data-dir")?
                .unwrap_or(format!("{name}.etcd").into()),
            advertised: advertised.iter().map(Url::to_string).collect(),
            ports,
            tls,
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

/// `side` is empty or `peer-`. `is_used`: one of its URLs has https.
pub fn tls_files(flags: &Flags, side: &str, is_used: bool) -> Result<Option<Files>, String> {
    let [cert, key, authority] = ["cert-file", "key-file", "trusted-ca-file"]
        .map(|name| flags.text(&format!("{side}{name}")).to_owned());
    let [min, max] = ["tls-min-version", "tls-max-version"]
        .map(|name| flags.choice(name, &[("TLS1.2", 0), ("TLS1.3", 1)]));
    let versions = [&TLS12, &TLS13][min?.unwrap_or(0)..max?.unwrap_or(1) + 1].to_vec();
    if flags.switch(&format!("{side}client-cert-auth"))? == Some(true) && authority.is_empty() {
        Err(format!(
            "--{side}client-cert-auth needs --{side}trusted-ca-file"
        ))
    } else if versions.is_empty() {
        Err("--tls-min-version is above --tls-max-version".to_owned())
    } else if is_used && (cert.is_empty() || key.is_empty()) {
        Err(format!(
            "a URL with https needs --{side}cert-file and --{side}key-file"
        ))
    } else if !is_used && [&cert, &key, &authority] != [""; 3] {
        Err(format!(
            "--{side}cert-file and the flags beside it would have no effect, because their \
             listeners have http. Use https, or remove them"
        ))
    } else {
        Ok(is_used.then_some(Files {
            cert,
            key,
            authority,
            versions,
        }))
    }
}

/// A time as Go writes it, or a number of `unit`.
fn duration(text: &str, unit: &str) -> Result<Duration, humantime::DurationError> {
    let unit = if text.parse::<u64>().is_ok() {
        unit
    } else {
        ""
    };
    humantime::parse_duration(&format!("{text}{unit}"))
        .map(|time| time.min(Duration::from_secs(1 << 32)))
}

fn limits(flags: &Flags) -> Result<Limits, String> {
    let request_bytes = flags
        .get("max-request-bytes")?
        .filter(|bytes| *bytes > 0)
        .unwrap_or(3 << 19);
    if request_bytes > REQUEST_BYTES_MAX {
        tracing::warn!("--max-request-bytes counts as its maximum, {REQUEST_BYTES_MAX}");
    }
    let interval = flags
        .parse("watch-progress-notify-interval", |text| {
            duration(text, "ns")
        })?
        .filter(|time| !time.is_zero());
    Ok(Limits {
        quota: match flags.get("quota-backend-bytes")?.unwrap_or(0) {
            ..0 => i64::MAX,
            0 => 2 << 30,
            bytes => bytes,
        },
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
