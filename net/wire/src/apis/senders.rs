//! Accessors for the original client of a request that is forwarded to the leader.

use crate::{ApiRequest, RequestSender};

impl ApiRequest {
    /// Returns the original client of a forwarded request, or an empty slice.
    #[must_use]
    pub fn original_sender(&self) -> &[RequestSender] {
        match self {
            Self::AddRaftVoter(request) => &request.sender,
            Self::RemoveRaftVoter(request) => &request.sender,
            Self::IncrementalAlterConfigs(request) => &request.sender,
            Self::CreateAcls(request) => &request.sender,
            Self::DeleteAcls(request) => &request.sender,
            Self::AlterUserScramCredentials(request) => &request.sender,
            _ => &[],
        }
    }

    /// Returns the field in which a forwarding node names the client, if the request has one.
    pub fn original_sender_mut(&mut self) -> Option<&mut Vec<RequestSender>> {
        match self {
            Self::AddRaftVoter(request) => Some(&mut request.sender),
            Self::RemoveRaftVoter(request) => Some(&mut request.sender),
            Self::IncrementalAlterConfigs(request) => Some(&mut request.sender),
            Self::CreateAcls(request) => Some(&mut request.sender),
            Self::DeleteAcls(request) => Some(&mut request.sender),
            Self::AlterUserScramCredentials(request) => Some(&mut request.sender),
            _ => None,
        }
    }
}
