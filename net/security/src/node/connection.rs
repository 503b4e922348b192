//! Whoever is at the other end of an accepted connection: how his bytes come, who he is, and what
//! he may do.

use super::authorizer::{missing_right, sender_in};
use super::guard::Gate;
use super::reloader::Written;
use crate::SecurityError;
use crate::login::Login;
use crate::node::principal::{ANONYMOUS, Principal};
use crate::node::rules::Rights;
use crate::tls::channel::Channel;
use quorate_raft::{ErrorCode, Instant, NodeId};
use quorate_wire::apis::refusals;
use quorate_wire::metadata::{MetadataRequest, MetadataTopicRequest};
use quorate_wire::right::{Operation, Resource};
use quorate_wire::{ApiRequest, ApiResponse, ListenerKind, RequestSender, Uuid};
use std::borrow::Cow;
use std::net::IpAddr;

/// What becomes of a request.
#[derive(Debug)]
pub enum Verdict {
    /// It is served.
    Pass,
    /// It gets this response, and nothing is done.
    Answer(Box<ApiResponse>),
    /// The connection is closed. The reason is for the log.
    HangUp(Option<SecurityError>),
}

/// See the head of this file. By default nothing is encrypted, and everybody may do everything.
#[derive(Default)]
pub struct ConnectionSecurity {
    /// His bytes.
    pub channel: Channel,
    known: Option<Box<Known>>,
}

/// What is known of somebody behind a gate.
struct Known {
    gate: Gate,
    host: IpAddr,
    principal: Option<Principal>,
    rights: Rights,
    /// The generation of the rules that gave him these rights.
    generation: u64,
    /// The node behind the connection.
    node: Option<NodeId>,
    /// When he must log in again.
    until: Option<Instant>,
    logins: u32,
    /// Of the change that was judged last.
    written: Option<Written>,
}

impl ConnectionSecurity {
    /// Somebody from `host` comes in, and has to log in if the listener asks for it.
    ///
    /// # Errors
    /// TLS cannot be set up.
    pub fn enter(gate: &Gate, host: IpAddr) -> Result<(Self, Option<Login>), SecurityError> {
        let (channel, login) = gate.open()?;
        let known = Known {
            gate: gate.clone(),
            host,
            principal: None,
            rights: Rights::default(),
            generation: 0,
            node: None,
            until: None,
            logins: 0,
            written: None,
        };
        let known = Some(Box::new(known));
        Ok((Self { channel, known }, login))
    }

    /// Whether a request may be served.
    pub fn judge(
        &mut self,
        now: Instant,
        login: Option<&Login>,
        request: &mut ApiRequest,
        version: i16,
    ) -> Verdict {
        match &mut self.known {
            None => Verdict::Pass,
            Some(known) => known
                .judge(now, &self.channel, login, request, version)
                .unwrap_or_else(|error| Verdict::HangUp(Some(error))),
        }
    }

    /// The last [`Verdict::Answer`] must wait for this, if it is about a change.
    #[doc(hidden)]
    pub fn take_written(&mut self) -> Option<Written> {
        self.known.as_mut()?.written.take()
    }

    #[doc(hidden)]
    pub fn on_login_failed(&self) {
        if let Some(known) = &self.known {
            known.gate.guard.on_login_failed();
        }
    }

    /// Starts the time for which a login counts, if there was one.
    pub fn note_login(&mut self, now: Instant, login: Option<&Login>) {
        if let Some(known) = &mut self.known {
            known.note_login(now, login);
        }
    }

    /// Whether he need not log in, since he has come without encryption and may still do so.
    #[must_use]
    pub fn is_excused(&self) -> bool {
        let known = self.known.as_ref();
        known.is_some_and(|known| known.gate.takes_plain())
            && self.channel.is_open()
            && !self.channel.is_encrypted()
    }

    /// The response as he may see it.
    #[must_use]
    pub fn edit<'a>(&self, response: &'a ApiResponse) -> Cow<'a, ApiResponse> {
        match &self.known {
            None => Cow::Borrowed(response),
            Some(known) => known.edit(response),
        }
    }
}

/// No topic has this name.
const NO_TOPIC: &str = "\0";

/// No topic has this id.
const NO_ID: Uuid = Uuid([0xff; 16]);

/// Has the response name no topic that the request does not name.
fn hide_topics(request: &mut MetadataRequest, version: i16) {
    let no_topic = MetadataTopicRequest {
        name: Some(NO_TOPIC.to_owned()),
        ..Default::default()
    };
    let topics = request.topics.get_or_insert_default();
    for topic in &mut *topics {
        if topic.name.is_none() {
            topic.topic_id = NO_ID;
        }
    }
    if version == 0 && topics.is_empty() {
        // Here an empty list means all topics.
        topics.push(no_topic);
    }
}

impl Known {
    fn judge(
        &mut self,
        now: Instant,
        channel: &Channel,
        login: Option<&Login>,
        request: &mut ApiRequest,
        version: i16,
    ) -> Result<Verdict, SecurityError> {
        self.note_login(now, login);
        self.learn_who(channel, login)?;
        if self.until.is_some_and(|until| now >= until) {
            return Err(SecurityError::new(
                "its login has expired (connections.max.reauth.ms), and it did not log in again",
            ));
        }
        let is_allowed = self.is_allowed(now, request);
        let (guard, kind) = (&self.gate.guard, self.gate.listener().kind);
        match request {
            ApiRequest::ApiVersions(request) => {
                let is_node = self.rights.has(Resource::Cluster, Operation::ClusterAction);
                if !is_node || kind == ListenerKind::Client {
                    // Only nodes say who they are, and only their word counts.
                    request.process.clear();
                }
                if let (Some(process), Some(principal)) =
                    (request.process.first(), self.principal.as_ref())
                {
                    self.node = Some(process.node_id);
                    guard.note_node(process.node_id, principal, self.host);
                    guard.on_introduced(now, process);
                }
            }
            // Clients need the addresses to see the error.
            ApiRequest::Metadata(request) if !is_allowed => hide_topics(request, version),
            _ if !is_allowed => {
                let refusal = refusals::denied(kind, request, version);
                return Ok(match refusal {
                    Some(response) => Verdict::Answer(Box::new(response)),
                    None => Verdict::HangUp(None),
                });
            }
            ApiRequest::DescribeCluster(request) => {
                if let Some(node) = self.node.filter(|_| request.security_checksum != 0) {
                    let said = (request.security_checksum, request.authorizer_checksum);
                    guard.compare_both(now, node, &self.host.to_string(), said);
                }
                if let Some(node) = self.node {
                    let said = (request.security_files, request.security_checksum);
                    guard.on_checksum_reported(now, node, said);
                }
            }
            request => {
                let has_name = |user: &Principal| user.name != ANONYMOUS;
                let is_private =
                    channel.is_encrypted() && self.principal.as_ref().is_some_and(has_name);
                if let Some((response, written)) = guard.answer(request, is_private) {
                    self.written = written;
                    return Ok(Verdict::Answer(Box::new(response)));
                }
            }
        }
        Ok(Verdict::Pass)
    }

    /// Checks the rights of this connection, and those of the client that a node speaks for.
    fn is_allowed(&self, now: Instant, request: &mut ApiRequest) -> bool {
        let (guard, kind) = (&self.gate.guard, self.gate.listener().kind);
        let Some(principal) = &self.principal else {
            return matches!(request, ApiRequest::ApiVersions(_));
        };
        let check = |request: &ApiRequest, kind, sender: (&Principal, IpAddr), rights| {
            let missing = missing_right(kind, request, guard.settings.node_id, rights);
            // Every client asks for metadata to find the nodes.
            let is_probe = matches!(request, ApiRequest::Metadata(asked)
                if asked.topics.as_ref().is_none_or(Vec::is_empty));
            if let Some(need) = missing.filter(|_| !is_probe) {
                guard.on_denied(now, sender, request.api(), need);
            }
            missing.is_none()
        };
        if !check(request, kind, (principal, self.host), self.rights) {
            return false;
        }
        let Some(sender) = sender_in(request) else {
            return true;
        };
        if kind == ListenerKind::Client {
            *sender = vec![RequestSender {
                principal: principal.name.clone(),
                former_principal: principal.former.clone(),
                host: self.host.to_string(),
            }];
            return true;
        }
        let Some(sender) = sender.pop() else {
            return true;
        };
        let (name, former) = (sender.principal, sender.former_principal);
        let principal = Principal { name, former };
        sender.host.parse().is_ok_and(|host| {
            let rights = guard.rights_of(&principal, host);
            check(request, ListenerKind::Client, (&principal, host), rights)
        })
    }

    fn note_login(&mut self, now: Instant, login: Option<&Login>) {
        if let Some(login) = login
            && login.count() != self.logins
        {
            self.logins = login.count();
            let lifetime_ms = login.lifetime_ms();
            self.until = (lifetime_ms > 0).then(|| now.plus_ms(lifetime_ms));
        }
    }

    /// Finds out who it is, and what he may do by the rules of now.
    fn learn_who(&mut self, channel: &Channel, login: Option<&Login>) -> Result<(), SecurityError> {
        let guard = &self.gate.guard;
        if self.principal.is_none() {
            self.principal = match login {
                Some(login) => login.user().map(Principal::user),
                None => Some(self.principal_of(channel)?),
            };
        }
        let generation = guard.generation();
        if let Some(principal) = &self.principal
            && self.generation != generation
        {
            if self.gate.listener().kind == ListenerKind::Client {
                guard.check_serving(self.gate.listener().protocol.has_login())?;
            }
            self.rights = guard.rights_of(principal, self.host);
            self.generation = generation;
        }
        Ok(())
    }

    fn principal_of(&self, channel: &Channel) -> Result<Principal, SecurityError> {
        let Some(certificate) = channel.certificate() else {
            return Ok(Principal::anonymous());
        };
        let details = crate::tls::certificate::Details::read(certificate)?;
        let state = self.gate.guard.state();
        let names = &state.listeners.gates[self.gate.index].names;
        names.principal(&details).ok_or_else(|| {
            let subject = &details.subject;
            let text = format!("no rule of ssl.principal.mapping.rules matches {subject:?}");
            SecurityError::new(text)
        })
    }

    /// Whether a client may not read by the rules of now. Its Fetch may have waited for long.
    fn has_lost_read(&self) -> bool {
        let guard = &self.gate.guard;
        let rights = match &self.principal {
            Some(principal) if self.generation != guard.generation() => {
                guard.rights_of(principal, self.host)
            }
            _ => self.rights,
        };
        self.gate.listener().kind == ListenerKind::Client
            && !rights.has(Resource::Topic, Operation::Read)
    }

    fn edit<'a>(&self, response: &'a ApiResponse) -> Cow<'a, ApiResponse> {
        let mut response = Cow::Borrowed(response);
        let guard = &self.gate.guard;
        match &*response {
            ApiResponse::Metadata(_)
                if !self.rights.has(Resource::Topic, Operation::Describe)
                    && self.gate.listener().kind == ListenerKind::Client =>
            {
                let ApiResponse::Metadata(metadata) = response.to_mut() else {
                    unreachable!("it was one")
                };
                let is_hidden = |name: &Option<String>| name.as_deref() == Some(NO_TOPIC);
                metadata.topics.retain(|topic| !is_hidden(&topic.name));
                for topic in &mut metadata.topics {
                    topic.error_code = ErrorCode::TOPIC_AUTHORIZATION_FAILED;
                    topic.topic_id = Uuid::ZERO;
                    topic.partitions.clear();
                }
            }
            ApiResponse::Fetch(_) if self.has_lost_read() => {
                let ApiResponse::Fetch(fetch) = response.to_mut() else {
                    unreachable!("it was one")
                };
                let topics = fetch.responses.iter_mut();
                for partition in topics.flat_map(|topic| &mut topic.partitions) {
                    if !partition.records.is_empty() {
                        partition.error_code = ErrorCode::TOPIC_AUTHORIZATION_FAILED;
                        partition.records.clear();
                    }
                }
            }
            ApiResponse::DescribeCluster(_) if self.node.is_some() => {
                let ApiResponse::DescribeCluster(cluster) = response.to_mut() else {
                    unreachable!("it was one")
                };
                cluster.security_checksum = guard.checksum();
                cluster.authorizer_checksum = guard.authorizer_checksum;
                cluster.security_files = guard.reported_files();
                for node in &mut cluster.brokers {
                    node.listeners = guard.listeners_of(node.broker_id);
                }
            }
            ApiResponse::ApiVersions(versions) if !versions.process.is_empty() => {
                let ApiResponse::ApiVersions(versions) = response.to_mut() else {
                    unreachable!("it was one")
                };
                for process in &mut versions.process {
                    process.client_listeners = guard.own_listeners();
                    process.security_files = guard.reported_files();
                }
            }
            _ => {}
        }
        if self.gate.is_further() {
            let name = &self.gate.listener().name;
            return guard.with_addresses(|known| known.translate(name, response));
        }
        response
    }
}
