//! Authorizes the requests of an accepted connection.
//!
//! The principal comes from the SASL login, or else from the client certificate, or is anonymous.
//! Its permissions are cached with the generation of the security state. When the generation
//! changes, the certificate, user and permissions are checked again, and the connection is closed
//! if it is no longer admitted. A forwarded request must be allowed for both the forwarding node
//! and the original client.
//!
//! A node can **delegate** a connection to a client listener, for a caller that it has
//! authenticated itself (`callers.rs`). The connection then has that caller's name and address for
//! good, serves only reads and writes, and is closed if the node loses its own permission.
//!
//! The cached permissions are a bit set. Recomputing them from the log's tables reads only the ACLs
//! that apply to the connection's principal, and needs no lock. It allocates only for a user with
//! ACLs for key prefixes.

use super::authorizer::missing_permission;
use super::guard::{Gate, Guard};
use super::key_rules;
use super::logged::keys::UserRights;
use super::logged::lists::PendingListResponse;
use super::secret::check_not_reserved;
use crate::login::Login;
use crate::node::principal::Principal;
use crate::tls::channel::Channel;
use crate::{ConnectionAccess, SecurityError};
use quorate_types::{ErrorCode, Instant, NodeId};
use quorate_wire::api_versions::ApiVersionsResponse;
use quorate_wire::apis::refusals;
use quorate_wire::key_rights::KeyRights;
use quorate_wire::list_groups::ListGroupsResponse;
use quorate_wire::right::{Operation, Resource};
use quorate_wire::{ApiKey, ApiRequest, ApiResponse, ListenerKind, RequestSender};
use std::net::IpAddr;
use std::sync::Arc;

/// The outcome of authorizing a request.
#[derive(Debug)]
pub enum Verdict {
    /// Pass the request on to its handler.
    Pass,
    /// Send this response instead of passing the request to its handler.
    Answer(Box<ApiResponse>),
    /// Close the connection, and log the reason if there is one.
    HangUp(Option<SecurityError>),
}

/// The security state of one connection. The default is plaintext with all requests allowed.
#[derive(Default)]
pub struct ConnectionSecurity {
    /// The plaintext or TLS transport.
    pub channel: Channel,
    session: Option<Box<Session>>,
}

/// The identity and cached permissions of a connection to a secured listener.
struct Session {
    listener_security: Gate,
    peer_ip: IpAddr,
    principal: Option<Principal>,
    rights: UserRights,
    /// The version number of the node's security state at the time `rights` was computed.
    security_generation: u64,
    /// The last such number at which the principal may have lost the right to read some key.
    reads_narrowed_at: u64,
    /// The peer's node ID, if it has identified itself as a node.
    peer_node_id: Option<NodeId>,
    /// The deadline for reauthentication.
    reauthenticate_at: Option<Instant>,
    login_count: u32,
    /// The log offset at which the authenticated user was created. It is used to detect that the
    /// user has been deleted and recreated.
    user_created_offset: Option<i64>,
    /// The listing that the latest response is waiting for.
    pending_listing: Option<PendingListResponse>,
    /// The node that has delegated the connection, if one has.
    delegating_node: Option<DelegatingNode>,
}

/// The identity with which a delegated connection was opened.
struct DelegatingNode {
    principal: Principal,
    ip: IpAddr,
    user_created_offset: Option<i64>,
}

impl DelegatingNode {
    fn is_allowed(&self, guard: &Guard) -> bool {
        let rights = guard.sender_rights((&self.principal, self.ip), self.user_created_offset);
        (rights.permissions).has(Resource::Cluster, Operation::ClusterAction)
    }
}

/// The APIs that a delegated connection may use.
const DELEGATED_APIS: [ApiKey; 9] = [
    ApiKey::Produce,
    ApiKey::GetKey,
    ApiKey::Fetch,
    ApiKey::ListOffsets,
    ApiKey::InitProducerId,
    ApiKey::Metadata,
    ApiKey::DescribeCluster,
    ApiKey::DescribeQuorum,
    ApiKey::ApiVersions,
];

impl ConnectionSecurity {
    /// Creates the security state for a new connection from `host`, and a SASL state if the
    /// listener requires a login.
    ///
    /// # Errors
    /// Fails if TLS cannot be set up, or if the node is refusing clients.
    pub fn enter(gate: &Gate, host: IpAddr) -> Result<(Self, Option<Login>), SecurityError> {
        let (channel, login) = gate.new_channel_and_login()?;
        let known = Session {
            listener_security: gate.clone(),
            peer_ip: host,
            principal: None,
            rights: UserRights::default(),
            security_generation: 0,
            reads_narrowed_at: 0,
            peer_node_id: None,
            reauthenticate_at: None,
            login_count: 0,
            user_created_offset: None,
            pending_listing: None,
            delegating_node: None,
        };
        let session = Some(Box::new(known));
        Ok((Self { channel, session }, login))
    }

    /// Decides whether to serve a request, respond to it directly, or close the connection.
    pub fn authorize(
        &mut self,
        now: Instant,
        login: Option<&Login>,
        request: &ApiRequest,
        version: i16,
    ) -> Verdict {
        match &mut self.session {
            None => Verdict::Pass,
            Some(known) => known
                .authorize(now, &mut self.channel, login, request, version)
                .unwrap_or_else(|error| Verdict::HangUp(Some(error))),
        }
    }

    /// Revalidates the connection against the current certificates, users and ACL rules.
    ///
    /// # Errors
    /// Fails if the connection must be closed.
    pub fn revalidate(&mut self, login: Option<&Login>) -> Result<(), SecurityError> {
        match &mut self.session {
            Some(known) if self.channel.is_open() => {
                known.refresh_permissions(&mut self.channel, login)
            }
            _ => Ok(()),
        }
    }

    /// Returns whether the node's security state has changed since the last [`Self::revalidate`].
    ///
    /// Always returns `false` during a TLS handshake, because a handshake keeps the trust store
    /// that it started with.
    #[must_use]
    pub fn needs_revalidation(&self) -> bool {
        let is_behind = |known: &Session| {
            known.security_generation != known.listener_security.guard.security_generation()
        };
        self.session.as_deref().is_some_and(is_behind) && self.channel.is_open()
    }

    /// Returns the connection's listener and permissions as of the last check.
    #[must_use]
    pub fn access(&self) -> ConnectionAccess {
        self.session
            .as_ref()
            .map_or_else(ConnectionAccess::default, |known| ConnectionAccess {
                further_listener: known.listener_security.extra_listener_index(),
                hides_topics: known.is_client()
                    && !known
                        .rights
                        .permissions
                        .has(Resource::Topic, Operation::Describe),
                is_confined_reader: known.rights.is_confined_reader(),
                is_node: known.peer_node_id.is_some() && known.may_act_as_node(),
                security_generation: u32::try_from(known.security_generation).unwrap_or(u32::MAX),
            })
    }

    /// Returns whether the peer is authorized to identify itself as a node.
    #[must_use]
    pub fn speaks_for_node(&self) -> bool {
        self.session.as_deref().is_none_or(Session::may_act_as_node)
    }

    /// Returns the client identity to attach to a request that is forwarded to the leader.
    #[must_use]
    pub fn forwarded_identity(&self) -> Option<RequestSender> {
        let known = self.session.as_ref().filter(|known| known.is_client())?;
        let Principal { name, legacy_name } = known.principal.clone()?;
        Some(RequestSender {
            principal: name,
            former_principal: legacy_name,
            host: known.peer_ip.to_string(),
            user_since: known.user_created_offset.unwrap_or(-1),
        })
    }

    /// Returns the rights against which the leader must check the records of this client, if it may
    /// write only some keys.
    #[must_use]
    #[inline]
    pub fn confined_writer_rights(&self) -> Option<Arc<KeyRights>> {
        let rights = &self.session.as_ref()?.rights;
        let keys = rights.keys.as_ref()?;
        (!rights.permissions.has(Resource::Topic, Operation::Write)).then(|| Arc::clone(keys))
    }

    /// Returns the error that must replace the records of a read that was authorized with `access`,
    /// if the client's rights have changed while the read was waiting.
    ///
    /// A client that may still read some keys gets a retriable error, so that its next attempt is
    /// authorized anew.
    #[must_use]
    pub fn revoked_read_error(&self, access: ConnectionAccess) -> Option<ErrorCode> {
        let known = self.session.as_ref().filter(|known| known.is_client())?;
        let guard = &known.listener_security.guard;
        let newer = (known.principal.as_ref())
            .filter(|_| known.security_generation != guard.security_generation())
            .map(|user| guard.sender_rights((user, known.peer_ip), known.user_created_offset));
        let rights = newer.as_ref().unwrap_or(&known.rights);
        let is_narrowed = || {
            known.reads_narrowed_at > access.security_generation.into()
                || newer.is_some() && !rights.keeps_reads_of(&known.rights)
        };
        if rights.permissions.has(Resource::Topic, Operation::Read) {
            None
        } else if !rights.may_read_any_key() {
            Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED)
        } else {
            is_narrowed().then_some(ErrorCode::NOT_LEADER_OR_FOLLOWER)
        }
    }

    /// Returns `list` without the groups that the client may not describe.
    #[must_use]
    pub fn visible_groups(&self, list: &ListGroupsResponse) -> ApiResponse {
        let mut list = list.clone();
        if let Some(known) = &self.session
            && let Some(principal) = &known.principal
        {
            let guard = &known.listener_security.guard;
            let user = (principal, known.peer_ip);
            (list.groups).retain(|it| guard.allows_group(user, &it.group_id, Operation::Describe));
        }
        list.into()
    }

    /// Reduces a denied request to the consumer groups that the client may use, if there are any.
    /// The request may then be served. Returns the refusal of the other groups.
    pub fn remove_denied_groups(
        &self,
        now: Instant,
        request: &mut ApiRequest,
        version: i16,
    ) -> Option<ApiResponse> {
        let known = self.session.as_ref()?;
        let guard = &known.listener_security.guard;
        let kind = known.listener_security.listener().kind;
        if missing_permission(
            kind,
            request,
            guard.settings.node_id,
            known.rights.permissions,
        )
        .is_some()
        {
            return None;
        }
        let (allowed, denied) =
            guard.split_by_group_permission((known.principal.as_ref()?, known.peer_ip), request)?;
        let refusal = refusals::authorization_error_response(kind, &denied, version)?;
        known.is_request_allowed(now, &allowed).then(|| {
            *request = allowed;
            refusal
        })
    }

    /// Builds the error response to a backup request from a `quorate` command older than 0.4.0.
    ///
    /// Such a backup would silently omit the users and ACL rules stored in the log. Returns `None`
    /// if the log does not store them.
    #[must_use]
    pub fn reject_backup_without_users(
        &self,
        now: Instant,
        request: &ApiRequest,
    ) -> Option<ApiResponse> {
        let known = (self.session.as_ref())
            .filter(|known| known.listener_security.guard.is_migrated_to_log())?;
        let text = "this quorum keeps users and ACLs in its log, and a backup by a release before \
                    0.4.0 would lose them. Save it with a newer `quorate` command";
        known
            .listener_security
            .guard
            .on_backup_refused(now, known.peer_ip, text);
        refusals::with_error(request, 0, ErrorCode::POLICY_VIOLATION, text)
    }

    /// Returns [`Guard::client_rejection_notice`] of the node.
    #[must_use]
    pub fn client_rejection_notice(&self) -> Option<&'static str> {
        let session = self.session.as_ref()?;
        session.listener_security.guard.client_rejection_notice()
    }

    /// Takes the listing of users or ACL rules that the last [`Verdict::Answer`] must wait for. The
    /// response in that verdict is the error for a listing that gets dropped.
    pub fn take_pending_listing(&mut self) -> Option<PendingListResponse> {
        self.session.as_mut()?.pending_listing.take()
    }

    /// Counts a failed login on this connection's listener.
    pub fn on_login_failed(&self) {
        if let Some(known) = &self.session {
            known.listener_security.guard.on_login_failed();
        }
    }

    /// Restarts the session lifetime if the client has authenticated since the last call.
    pub fn note_login(&mut self, now: Instant, login: Option<&Login>) {
        if let Some(known) = &mut self.session {
            known.renew_session_after_login(now, login);
        }
    }

    /// Returns whether the peer is exempt from SASL. That holds for a node that uses plaintext
    /// during a migration to TLS, and for a client whose certificate proves that it has the secret.
    #[must_use]
    pub fn is_excused(&self) -> bool {
        let Some(known) = self.session.as_ref().filter(|_| self.channel.is_open()) else {
            return false;
        };
        let gate = &known.listener_security;
        if self.channel.is_encrypted() {
            gate.guard.settings.secret_file.is_some() && self.channel.peer_certificate().is_some()
        } else {
            gate.accepts_plaintext()
        }
    }
}

fn principal_of_sender(sender: &RequestSender) -> Principal {
    Principal {
        name: sender.principal.clone(),
        legacy_name: sender.former_principal.clone(),
    }
}

impl Session {
    fn is_client(&self) -> bool {
        self.listener_security.listener().kind == ListenerKind::Client
    }

    fn may_act_as_node(&self) -> bool {
        !self.is_client()
            && self
                .rights
                .permissions
                .has(Resource::Cluster, Operation::ClusterAction)
    }

    fn authorize(
        &mut self,
        now: Instant,
        channel: &mut Channel,
        login: Option<&Login>,
        request: &ApiRequest,
        version: i16,
    ) -> Result<Verdict, SecurityError> {
        self.renew_session_after_login(now, login);
        self.refresh_permissions(channel, login)
            .inspect_err(|error| {
                if let ApiRequest::ApiVersions(request) = request
                    && let Some(process) = request.process.first().filter(|_| !self.is_client())
                {
                    self.listener_security.guard.on_peer_connection_refused(
                        now,
                        process.node_id,
                        self.peer_ip,
                        error,
                    );
                }
            })?;
        if self.reauthenticate_at.is_some_and(|until| now >= until) {
            return Err(SecurityError::new(
                "its login has expired (connections.max.reauth.ms), and it did not log in again",
            ));
        }
        if let ApiRequest::ApiVersions(request) = request
            && let Some(caller) = request.on_behalf_of.first()
        {
            return self.delegate(channel, caller);
        }
        if self.delegating_node.is_some() && !DELEGATED_APIS.contains(&request.api()) {
            let text = format!("a delegated connection may not send {}", request.api());
            return Err(SecurityError::new(text));
        }
        let is_allowed = self.is_request_allowed(now, request);
        let guard = &self.listener_security.guard;
        let kind = self.listener_security.listener().kind;
        match request {
            ApiRequest::ApiVersions(request) => {
                if let (Some(process), Some(principal)) = (request.process.first(), &self.principal)
                    && self.may_act_as_node()
                {
                    self.peer_node_id = Some(process.node_id);
                    guard.record_peer_identity(process.node_id, principal, self.peer_ip);
                    guard.on_peer_security_flags(now, process.node_id, process.security_files);
                }
            }
            // Clients need the addresses to see the error.
            ApiRequest::Metadata(_) => {}
            _ if !is_allowed => {
                let refusal = refusals::authorization_error_response(kind, request, version);
                return Ok(match refusal {
                    Some(response) => Verdict::Answer(Box::new(response)),
                    None => Verdict::HangUp(None),
                });
            }
            ApiRequest::DescribeCluster(request) => {
                if let Some(node) = self.peer_node_id.filter(|_| request.security_checksum != 0) {
                    let said = (request.security_checksum, request.authorizer_checksum);
                    guard.compare_checksums(now, node, &self.peer_ip.to_string(), said);
                }
                if let Some(node) = self.peer_node_id {
                    let checksum = request.security_checksum;
                    guard.on_peer_files_report(now, node, request.security_files, checksum);
                }
            }
            request => {
                guard.check_listing_is_current(request)?;
                // A forwarded request acts on behalf of the original client.
                let passed = request
                    .original_sender()
                    .last()
                    .filter(|_| !self.is_client());
                let passed = passed.map(principal_of_sender);
                if let Some(sender) = passed.as_ref().or(self.principal.as_ref())
                    && let Some((response, pending)) =
                        guard.respond_to_access_request((request, version), sender, channel)
                {
                    self.pending_listing = pending;
                    return Ok(Verdict::Answer(Box::new(response)));
                }
            }
        }
        Ok(Verdict::Pass)
    }

    /// Gives the connection the identity of `caller`, if its own principal is a node.
    #[cold]
    fn delegate(
        &mut self,
        channel: &mut Channel,
        caller: &RequestSender,
    ) -> Result<Verdict, SecurityError> {
        let guard = &self.listener_security.guard;
        let node = self.principal.clone().map(|principal| DelegatingNode {
            principal,
            ip: self.peer_ip,
            user_created_offset: self.user_created_offset,
        });
        let may_delegate = self.is_client() && self.delegating_node.is_none();
        let node = node.filter(|node| may_delegate && node.is_allowed(guard));
        let Some((node, caller_ip)) = node.zip(caller.host.parse().ok()) else {
            let refusal = ApiVersionsResponse {
                error_code: ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
                ..Default::default()
            };
            return Ok(Verdict::Answer(Box::new(refusal.into())));
        };
        let generation = guard.security_generation();
        self.delegating_node = Some(node);
        (self.principal, self.peer_ip) = (Some(principal_of_sender(caller)), caller_ip);
        self.user_created_offset = Some(caller.user_since).filter(|since| *since >= 0);
        self.rights = UserRights::default();
        self.revalidate(channel, generation).map(|()| Verdict::Pass)
    }

    /// Returns whether this connection's principal may send the request. For a forwarded request,
    /// the original client must have the permission too.
    fn is_request_allowed(&self, now: Instant, request: &ApiRequest) -> bool {
        let guard = &self.listener_security.guard;
        let kind = self.listener_security.listener().kind;
        let Some(principal) = &self.principal else {
            return matches!(request, ApiRequest::ApiVersions(_));
        };
        let check = |request: &ApiRequest, kind, sender, rights: &UserRights| {
            let of_group = || {
                Some((
                    Resource::Topic,
                    guard.missing_group_permission(sender, request)?,
                ))
            };
            let stays_within_keys = || {
                let keys = rights
                    .keys
                    .as_ref()
                    .filter(|_| kind == ListenerKind::Client);
                keys.is_some_and(|keys| key_rules::allows_request(keys, request))
            };
            let missing =
                missing_permission(kind, request, guard.settings.node_id, rights.permissions)
                    .filter(|_| !stays_within_keys());
            let is_about_group = missing.is_none();
            let missing = missing.or_else(of_group);
            // Every client asks for metadata to find the nodes.
            let is_probe = matches!(request, ApiRequest::Metadata(asked)
                if asked.topics.as_ref().is_none_or(Vec::is_empty));
            if let Some(need) = missing.filter(|_| !is_probe) {
                guard.on_request_denied(now, sender, request.api(), need, is_about_group);
            }
            missing.is_none()
        };
        if !check(request, kind, (principal, self.peer_ip), &self.rights) {
            return false;
        }
        let Some(sender) = request
            .original_sender()
            .last()
            .filter(|_| !self.is_client())
        else {
            return true;
        };
        let principal = principal_of_sender(sender);
        sender.host.parse().is_ok_and(|host| {
            let since = Some(sender.user_since).filter(|since| *since >= 0);
            let rights = guard.sender_rights((&principal, host), since);
            check(request, ListenerKind::Client, (&principal, host), &rights)
        })
    }

    fn renew_session_after_login(&mut self, now: Instant, login: Option<&Login>) {
        if let Some(login) = login
            && login.count() != self.login_count
        {
            self.login_count = login.count();
            let lifetime_ms = login.lifetime_ms();
            self.reauthenticate_at = (lifetime_ms > 0).then(|| now.plus_ms(lifetime_ms));
        }
    }

    /// Resolves the principal, and refreshes its permissions if the security state has changed.
    fn refresh_permissions(
        &mut self,
        channel: &mut Channel,
        login: Option<&Login>,
    ) -> Result<(), SecurityError> {
        if self.principal.is_none() {
            // Such a user can come from a file, or from the time before the quorum had a secret.
            login
                .and_then(Login::user)
                .map_or(Ok(()), check_not_reserved)?;
            self.principal = match login {
                Some(login) => login.user().map(Principal::from_user_name),
                None => Some(self.resolve_principal(channel)?),
            };
            self.user_created_offset = login.and_then(Login::user_created_offset);
        }
        match self.listener_security.guard.security_generation() {
            generation if generation == self.security_generation => Ok(()),
            generation => self.revalidate(channel, generation),
        }
    }

    #[cold]
    fn revalidate(&mut self, channel: &mut Channel, generation: u64) -> Result<(), SecurityError> {
        let guard = &self.listener_security.guard;
        if let Some(side) = &guard.loaded_config.load().listeners.listener_states
            [self.listener_security.listener_index]
            .tls
        {
            channel.revalidate_client(side)?;
        }
        if (self.delegating_node.as_ref()).is_some_and(|node| !node.is_allowed(guard)) {
            return Err(SecurityError::new(
                "the node that has delegated this connection has lost CLUSTER_ACTION",
            ));
        }
        if let Some(principal) = &self.principal {
            let rights = guard.authorize_connection(
                self.listener_security.listener(),
                (principal, self.peer_ip),
                self.user_created_offset,
            )?;
            if !rights.keeps_reads_of(&self.rights) {
                self.reads_narrowed_at = generation;
            }
            (self.rights, self.security_generation) = (rights, generation);
        }
        Ok(())
    }

    fn resolve_principal(&self, channel: &Channel) -> Result<Principal, SecurityError> {
        (self.listener_security).certificate_principal(channel.peer_certificate().map(|it| &**it))
    }
}
