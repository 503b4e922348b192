//! Quorate's requests that have no API key of their own, and travel inside another API's messages.
//!
//! Nodes and clients of release 0.8.0 send and expect them in this form. Only the codec knows of
//! it: everywhere else, each has its own variant in [`ApiRequest`] and [`ApiResponse`]. A tunneled
//! request has the versions, the permission and the metrics of the API that carries it.
//!
//! A marker in the carrying request identifies a tunneled request. Its response has no marker, so
//! the sender remembers [`ApiRequest::tunneled_api`] in order to decode it.

use crate::ask_state::AskStateResponse;
use crate::produce::ProduceResponse;
use crate::renewal::{RenewalRequest, RenewalResponse};
use crate::speed_probe::{SpeedProbeRequest, SpeedProbeResponse};
use crate::{ApiRequest, ApiResponse, DecodeError, Reader};

/// A kind of request that travels inside the messages of another API.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TunneledApi {
    /// A [`RenewalRequest`], which Produce carries.
    Renewal,
    /// A [`SpeedProbeRequest`], which AskState carries.
    SpeedProbe,
}

impl TunneledApi {
    /// Decodes the body of the response to a request of this kind.
    ///
    /// # Errors
    /// Fails on malformed input or an unsupported version.
    pub fn decode_response(
        self,
        version: i16,
        reader: &mut Reader<'_>,
    ) -> Result<ApiResponse, DecodeError> {
        Ok(match self {
            Self::Renewal => {
                let carrier = ProduceResponse::decode(version, reader)?;
                ApiResponse::Renewal(RenewalResponse::from_carrier(carrier)?)
            }
            Self::SpeedProbe => {
                let carrier = AskStateResponse::decode(version, reader)?;
                ApiResponse::SpeedProbe(SpeedProbeResponse::from_carrier(carrier))
            }
        })
    }
}

impl ApiRequest {
    /// Returns the kind of the request if it travels inside the messages of another API.
    #[inline]
    #[must_use]
    pub fn tunneled_api(&self) -> Option<TunneledApi> {
        match self {
            Self::Renewal(_) => Some(TunneledApi::Renewal),
            Self::SpeedProbe(_) => Some(TunneledApi::SpeedProbe),
            _ => None,
        }
    }

    /// Replaces a request that was just decoded with the tunneled request that it carries, if any.
    pub(super) fn unwrap_tunneled(&mut self) {
        match self {
            Self::Produce(carrier) => {
                if let Some(renewal) = RenewalRequest::from_carrier(carrier) {
                    *self = Self::Renewal(renewal);
                }
            }
            Self::AskState(carrier) => {
                if let Some(probe) = SpeedProbeRequest::from_carrier(carrier) {
                    *self = Self::SpeedProbe(probe);
                }
            }
            _ => {}
        }
    }
}
