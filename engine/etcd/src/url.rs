//! Parses the client and peer URLs in etcd's flags.

use std::collections::BTreeSet;
use std::fmt;
use std::net::ToSocketAddrs;
use std::str::FromStr;

#[derive(Clone, Debug, PartialEq)]
pub struct Url {
    pub is_tls: bool,
    /// The host name or IP address. An IPv6 address includes its brackets.
    pub host: String,
    pub port: u16,
}

impl Url {
    pub fn address(&self) -> String {
        format!("{}:{}", self.host, self.port)
    }

    /// Returns this URL with a wildcard host replaced by the loopback address.
    pub fn wildcard_to_loopback(&self) -> Self {
        let host = match &*self.host {
            "0.0.0.0" => "127.0.0.1",
            "[::]" => "[::1]",
            host => host,
        };
        Self {
            host: host.to_owned(),
            ..*self
        }
    }
}

impl FromStr for Url {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if parse_unix_socket_url(text).is_some() {
            return Err(format!(
                "{text:?} is a Unix socket, which a member supports only for its clients. Use \
                 http://HOST:PORT or https://HOST:PORT"
            ));
        }
        let parse = || {
            let uri: hyper::Uri = text.trim().parse().ok()?;
            let scheme = uri
                .scheme_str()
                .filter(|scheme| matches!(*scheme, "http" | "https") && uri.path() == "/")?;
            let host = uri.host().filter(|host| !host.is_empty())?;
            let address = host.trim_matches(['[', ']']).parse::<std::net::Ipv6Addr>();
            Some(Self {
                is_tls: scheme == "https",
                host: address.map_or(host.to_lowercase(), |address| format!("[{address}]")),
                port: uri.port_u16()?,
            })
        };
        parse().ok_or_else(|| format!("{text:?} is neither http://HOST:PORT nor https://HOST:PORT"))
    }
}

impl fmt::Display for Url {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}://{}",
            if self.is_tls { "https" } else { "http" },
            self.address()
        )
    }
}

/// A TCP or Unix socket URL on which a member serves clients.
#[derive(Clone, Debug, PartialEq)]
pub enum ClientUrl {
    Tcp(Url),
    Unix { is_tls: bool, path: String },
}

/// Parses a Unix socket URL into whether it uses TLS and its path. As in etcd, `unix://host:1`
/// means the file `host:1`.
fn parse_unix_socket_url(text: &str) -> Option<(bool, &str)> {
    match text.trim().split_once("://")? {
        ("unix", path) => Some((false, path)),
        ("unixs", path) => Some((true, path)),
        _ => None,
    }
}

impl ClientUrl {
    pub fn is_tls(&self) -> bool {
        match self {
            Self::Tcp(Url { is_tls, .. }) | Self::Unix { is_tls, .. } => *is_tls,
        }
    }

    pub fn as_tcp_url(&self) -> Option<&Url> {
        match self {
            Self::Tcp(url) => Some(url),
            Self::Unix { .. } => None,
        }
    }

    /// Returns this URL with a wildcard host replaced by the loopback address.
    pub fn wildcard_to_loopback(&self) -> Self {
        (self.as_tcp_url())
            .map_or_else(|| self.clone(), |url| Self::Tcp(url.wildcard_to_loopback()))
    }
}

impl FromStr for ClientUrl {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match parse_unix_socket_url(text) {
            Some((_, "")) => Err(format!("{text:?} has no socket path. Use unix:///PATH")),
            Some((is_tls, path)) => Ok(Self::Unix {
                is_tls,
                path: path.to_owned(),
            }),
            None => (text.parse().map(Self::Tcp)).map_err(|error| error + " nor unix:///PATH"),
        }
    }
}

impl fmt::Display for ClientUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tcp(url) => url.fmt(f),
            Self::Unix { is_tls, path } => {
                write!(f, "{}://{path}", if *is_tls { "unixs" } else { "unix" })
            }
        }
    }
}

/// Returns whether two URLs lead to the same socket. This may block on a name lookup.
pub fn is_same_address(one: &Url, other: &Url) -> bool {
    let addresses =
        |url: &Url| BTreeSet::from_iter(url.address().to_socket_addrs().into_iter().flatten());
    one == other || one.port == other.port && !addresses(one).is_disjoint(&addresses(other))
}
