//! The keys of the APIs, and what the table in `messages.rs` says of each.

use crate::messages::api_table;
use crate::right::Operation::{
    self, Alter, AlterConfigs, ClusterAction, Delete, Describe, DescribeConfigs, Read, Write,
};
use crate::right::{Resource, Right};
use quorate_raft::ErrorCode;
use std::fmt;
use std::ops::RangeInclusive;

/// Who connects to a listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ListenerKind {
    /// Producers, consumers, tools.
    Client,
    /// Replicas, and tools that speak to controllers (KIP-919).
    Controller,
}

// The words of the table.
const NEVER: i16 = i16::MAX;
const CLIENT: &[ListenerKind] = &[ListenerKind::Client];
const CONTROLLER: &[ListenerKind] = &[ListenerKind::Controller];
const BOTH: &[ListenerKind] = &[ListenerKind::Client, ListenerKind::Controller];
const TOPIC: ErrorCode = ErrorCode::TOPIC_AUTHORIZATION_FAILED;
const GROUP: ErrorCode = ErrorCode::GROUP_AUTHORIZATION_FAILED;
const CLUSTER: ErrorCode = ErrorCode::CLUSTER_AUTHORIZATION_FAILED;

const fn topic(operation: Operation) -> Option<Right> {
    Some((Resource::Topic, operation))
}

const fn cluster(operation: Operation) -> Option<Right> {
    Some((Resource::Cluster, operation))
}

macro_rules! api_keys {
    ($(#[$doc:meta] $api:ident = $key:literal, $file:ident::{$request:ident, $response:ident},
        $first:literal..=$last:literal $(decodes $decodes:literal)?, $flexible:expr,
        $listeners:ident, $right:expr, $denied:ident $refusal:ident;)*) => {
        /// An API of Kafka's protocol that this package has a codec for.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[repr(i16)]
        pub enum ApiKey {
            $(#[$doc] $api = $key,)*
        }

        impl ApiKey {
            /// All of them, ascending.
            pub const ALL: [Self; [$($key),*].len()] = [$(Self::$api),*];

            /// The API with this number, if there is a codec for it.
            #[must_use]
            pub fn from_code(code: i16) -> Option<Self> {
                match code {
                    $($key => Some(Self::$api),)*
                    _ => None,
                }
            }

            /// First version with compact lengths and tagged fields.
            #[inline]
            #[must_use]
            pub fn flexible_since(self) -> i16 {
                match self { $(Self::$api => $flexible,)* }
            }

            /// The right that a request needs, unless its fields ask for another one.
            #[doc(hidden)]
            #[must_use]
            pub fn right(self) -> Option<Right> {
                match self { $(Self::$api => $right,)* }
            }

            /// The error for a principal that lacks the right.
            pub(crate) fn denied(self) -> ErrorCode {
                match self { $(Self::$api => $denied,)* }
            }
        }

        impl ListenerKind {
            /// The versions of `api` that it serves, if it serves any.
            #[must_use]
            pub fn versions(self, api: ApiKey) -> Option<RangeInclusive<i16>> {
                match api {
                    $(ApiKey::$api => $listeners.contains(&self).then_some($first..=$last),)*
                }
            }
        }
    };
}

api_table!(api_keys);

impl ApiKey {
    /// Its number on the wire.
    #[must_use]
    pub fn code(self) -> i16 {
        self as i16
    }

    /// Whether the request header of `version` ends in a tagged section (header version 2).
    #[must_use]
    pub fn request_header_has_tags(self, version: i16) -> bool {
        version >= self.flexible_since()
    }

    /// Whether the response header of `version` ends in a tagged section (header version 1).
    ///
    /// Never for ApiVersions: a client that does not know what the server speaks must be able to
    /// read its response (KIP-511).
    #[must_use]
    pub fn response_header_has_tags(self, version: i16) -> bool {
        self != Self::ApiVersions && version >= self.flexible_since()
    }
}

impl fmt::Display for ApiKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}
