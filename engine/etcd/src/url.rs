//! The URLs of etcd's flags.

use std::fmt;
use std::str::FromStr;

#[derive(Clone, Debug, PartialEq)]
pub struct Url {
    pub is_tls: bool,
    /// An address of IPv6 has its brackets.
    pub host: String,
    pub port: u16,
}

impl Url {
    pub fn address(&self) -> String {
        format!("{}:{}", self.host, self.port)
    }

    /// The URL under which this machine reaches a listener.
    pub fn reachable(&self) -> Self {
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
