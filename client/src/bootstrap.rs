//! Parses a list of bootstrap servers.

use crate::error::{Address, ClientError};
use std::io;
use std::net::Ipv6Addr;

/// Parses addresses such as `a:9092, [::1]:9092`, separated by commas or white space.
pub(crate) fn parse_address_list(servers: &str) -> Result<Vec<Address>, ClientError> {
    let is_separator = |letter: char| matches!(letter, ',' | '\u{feff}') || letter.is_whitespace();
    let entries = servers
        .split(is_separator)
        .filter(|entry| !entry.is_empty());
    entries
        .map(|entry| parse_address(entry).ok_or_else(|| invalid_address_error(entry)))
        .collect()
}

fn parse_address(entry: &str) -> Option<Address> {
    let (host, port) = entry.rsplit_once(':')?;
    let is_in_name = |letter: char| letter.is_alphanumeric() || "-._".contains(letter);
    let host = match host.strip_prefix('[') {
        Some(rest) => rest
            .strip_suffix(']')
            .filter(|ip| ip.parse::<Ipv6Addr>().is_ok())?,
        None => Some(host).filter(|name| !name.is_empty() && name.chars().all(is_in_name))?,
    };
    Some(Address {
        host: host.to_owned(),
        port: port.parse().ok().filter(|port| *port != 0)?,
    })
}

fn invalid_address_error(entry: &str) -> ClientError {
    let advice = "this is not an address. Write the servers as in \"a:9092,b:9092,[::1]:9092\"";
    ClientError::Connect {
        address: Address {
            host: entry.to_owned(),
            port: 0,
        },
        error: io::Error::new(io::ErrorKind::InvalidData, advice),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_lists_parse_in_their_common_spellings() {
        let parsed = parse_address_list("\u{feff} a:1, b.example:2 ,[::1]:3,\r\n").unwrap();
        let shown: Vec<_> = parsed.iter().map(Address::to_string).collect();
        assert_eq!(shown, ["a:1", "b.example:2", "[::1]:3"]);
    }

    #[test]
    fn invalid_address_gives_a_non_retriable_error_that_quotes_the_address() {
        for entry in [
            "a",
            ":1",
            "a:",
            "a:0",
            "a:65536",
            "::1:9",
            "http://a:1",
            "a:1;b:2",
        ] {
            let error = parse_address_list(&format!("good:1,{entry}")).unwrap_err();
            assert!(!error.is_retriable());
            assert!(
                error
                    .to_string()
                    .contains(&format!("{entry:?}: this is not")),
                "{error}"
            );
        }
    }
}
