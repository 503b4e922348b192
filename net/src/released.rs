//! APIs kept only for compatibility with release 0.2.0.

#[cfg(feature = "server")]
#[doc(hidden)]
pub use quorate_wire::problems::{self, throttle};
#[doc(hidden)]
pub use {
    quorate_client as client,
    quorate_client::outbound::{self, Outbound, OutboundError, UnsupportedVersion},
    quorate_wire::{
        self as wire, ApiKey, ApiRequest, ApiResponse, DecodeError, EncodeError,
        KRAFT_VERSION_FEATURE, KRAFT_VERSIONS, ListenerKind, QUORATE_PEER_FEATURE, Reader,
        RequestHeader, Uuid, Writer, frame,
    },
};

#[doc(hidden)]
pub mod apis {
    pub use quorate_wire::ListenerKind;
    pub use quorate_wire::apis::*;
}

#[doc(hidden)]
pub mod security {
    pub use quorate_properties::{self as properties, text_of, with_home};
    pub use quorate_security::*;
    #[cfg(feature = "server")]
    pub use quorate_security::{ConnectionSecurity as Visitor, Reloader as Keeper};
    pub use quorate_wire::right::{Operation, Resource};
}

#[cfg(feature = "server")]
pub use server::SetGauges;

#[cfg(feature = "server")]
mod server {
    use crate::connection_set::descriptors::ConnectionShares;
    use crate::connection_set::{ConnectionSet, SetLimits};
    use crate::peers::reachability::Reachability;
    use crate::peers::{PeerOptions, Peers, Traffic, own_process};
    use crate::raft_wire::Identity;
    use quorate_raft::Introduction;
    use quorate_security::{ConnectionSecurity, Gate, Guard};
    use quorate_wire::ListenerKind;
    use quorate_wire::problems::Problems;
    use std::os::fd::OwnedFd;
    use std::sync::Arc;

    #[doc(hidden)]
    impl ConnectionShares {
        #[deprecated(note = "use `within`, which leaves the limits of the process alone")]
        #[must_use]
        pub fn of_process(clients_wanted: usize) -> Self {
            Self::within(quorate_ring::raise_open_files_limit(), clients_wanted)
        }
    }

    /// Lets `ConnectionSet::publish` update metrics defined in a crate that depends on this one.
    #[doc(hidden)]
    pub trait SetGauges {
        fn take_over(&self, set: &ConnectionSet);
    }

    impl<T: SetGauges> SetGauges for Arc<T> {
        fn take_over(&self, set: &ConnectionSet) {
            T::take_over(self, set);
        }
    }

    #[doc(hidden)]
    impl ConnectionSet {
        #[deprecated(note = "use `SetMetrics::publish_set`")]
        pub fn publish(&self, metrics: &dyn SetGauges) {
            metrics.take_over(self);
        }

        #[must_use]
        pub fn new(
            kind: ListenerKind,
            tag: u8,
            listeners: Vec<Arc<OwnedFd>>,
            limits: SetLimits,
        ) -> Self {
            Self::listen(kind, tag, listeners, Vec::new(), limits)
        }

        #[must_use]
        pub fn secured(mut self, gates: Vec<Gate>) -> Self {
            self.gates = gates;
            self.editor = Some((ConnectionSecurity::edit_request, ConnectionSecurity::edit));
            self
        }
    }

    #[doc(hidden)]
    impl Peers {
        #[must_use]
        pub fn new(tag: u8, identity: Arc<Identity>) -> Self {
            Self::start(tag, identity, PeerOptions::default())
        }

        #[must_use]
        pub fn secured(mut self, guard: Arc<Guard>) -> Self {
            self.guard = Some(guard);
            self
        }

        pub fn report_to(&mut self, problems: Problems) {
            self.reachability = Reachability::new(problems);
        }

        pub fn count_in(&mut self, traffic: Arc<Traffic>) {
            self.traffic = traffic;
        }

        pub fn introduce(&mut self, own: &Introduction) {
            self.own = Some(own_process(own, self.guard.as_deref()));
        }

        pub fn measure_round_trips(&mut self) {
            self.round_trip = Some(Default::default());
        }
    }
}
