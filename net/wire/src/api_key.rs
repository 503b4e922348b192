//! API keys and their properties, generated from the table in `messages.rs`.

use crate::messages::api_table;
use crate::right::Operation::{
    self, Alter, AlterConfigs, ClusterAction, Delete, Describe, DescribeConfigs, Read, Write,
};
use crate::right::{Resource, Right};
use quorate_types::ErrorCode;
use std::fmt;
use std::ops::RangeInclusive;

/// The kind of traffic that a listener serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ListenerKind {
    /// A listener for producers, consumers and admin tools.
    Client,
    /// A listener for replicas, and for tools that talk to controllers (KIP-919).
    Controller,
}

// Shorthands used in the API table.
const NO_FLEXIBLE_VERSION: i16 = i16::MAX;
const CLIENT_LISTENER: &[ListenerKind] = &[ListenerKind::Client];
const CONTROLLER_LISTENER: &[ListenerKind] = &[ListenerKind::Controller];
const BOTH_LISTENERS: &[ListenerKind] = &[ListenerKind::Client, ListenerKind::Controller];
const TOPIC_AUTH_ERROR: ErrorCode = ErrorCode::TOPIC_AUTHORIZATION_FAILED;
const GROUP_AUTH_ERROR: ErrorCode = ErrorCode::GROUP_AUTHORIZATION_FAILED;
const CLUSTER_AUTH_ERROR: ErrorCode = ErrorCode::CLUSTER_AUTHORIZATION_FAILED;

const fn topic_permission(operation: Operation) -> Option<Right> {
    Some((Resource::Topic, operation))
}

const fn cluster_permission(operation: Operation) -> Option<Right> {
    Some((Resource::Cluster, operation))
}

macro_rules! api_keys {
    ($(#[$doc:meta] $api:ident = $key:literal, $file:ident::{$request:ident, $response:ident},
        $first:literal..=$last:literal $(decodes $decodes:literal)?, $flexible:expr,
        $listeners:ident, $right:expr, $denied:ident $refusal:ident;)*) => {
        /// A Kafka protocol API that this crate can encode and decode.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[non_exhaustive]
        #[repr(i16)]
        pub enum ApiKey {
            $(#[$doc] $api = $key,)*
        }

        impl ApiKey {
            /// All supported APIs, in ascending key order.
            pub const ALL: [Self; [$($key),*].len()] = [$(Self::$api),*];

            /// Returns the API with this numeric key, if it is supported.
            #[must_use]
            pub fn from_code(code: i16) -> Option<Self> {
                match code {
                    $($key => Some(Self::$api),)*
                    _ => None,
                }
            }

            /// Returns the first version with compact lengths and tagged fields.
            #[inline]
            #[must_use]
            pub fn flexible_since(self) -> i16 {
                match self { $(Self::$api => $flexible,)* }
            }

            /// Returns the permission that this API requires by default. A particular request may
            /// need a different one, depending on its contents.
            #[must_use]
            pub fn right(self) -> Option<Right> {
                match self { $(Self::$api => $right,)* }
            }

            /// Returns the error code for an unauthorized request.
            pub(crate) fn denied(self) -> ErrorCode {
                match self { $(Self::$api => $denied,)* }
            }
        }

        impl ListenerKind {
            /// Returns the versions of `api` that this kind of listener serves, if any.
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
    /// Returns the numeric API key.
    #[must_use]
    pub fn code(self) -> i16 {
        self as i16
    }

    /// Returns whether the request header for `version` has tagged fields (header version 2).
    #[must_use]
    pub fn request_header_has_tags(self, version: i16) -> bool {
        version >= self.flexible_since()
    }

    /// Returns whether the response header for `version` has tagged fields (header version 1).
    ///
    /// ApiVersions never has them, because clients must parse its response before they know the
    /// server's versions (KIP-511).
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
