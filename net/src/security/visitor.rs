//! Whoever is at the other end of an accepted connection: how his bytes come, who he is, and what
//! he may do.

use super::SecurityError;
use super::channel::Channel;
use super::guard::Gate;
use super::login::Login;
use super::names::ANONYMOUS;
use super::rights::is_allowed;
use super::rules::{Operation, Resource, Rights};
use crate::apis::refusals;
use crate::apis::{ApiRequest, ApiResponse, ListenerKind};
use crate::wire::Uuid;
use crate::wire::metadata::{MetadataRequest, MetadataTopicRequest};
use quorate_raft::{ErrorCode, Instant, NodeId};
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
pub struct Visitor {
    /// His bytes.
    pub channel: Channel,
    known: Option<Box<Known>>,
}

/// What is known of somebody behind a gate.
struct Known {
    gate: Gate,
    host: IpAddr,
    principal: Option<String>,
    rights: Rights,
    /// The generation of the rules that gave him these rights.
    generation: u64,
    /// The node behind the connection.
    node: Option<NodeId>,
    /// When he must log in again.
    until: Option<Instant>,
    logins: u32,
}

impl Visitor {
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
        let guard = &self.gate.guard;
        let listener = self.gate.listener();
        let (kind, own) = (listener.kind, guard.settings.node_id);
        let is_allowed = is_allowed(kind, request, own, self.rights);
        match request {
            ApiRequest::ApiVersions(request) => {
                let is_node = self.rights.has(Resource::Cluster, Operation::ClusterAction);
                if !is_node {
                    // Only nodes say who they are, and only their word counts.
                    request.process.clear();
                }
                if let (Some(process), Some(principal)) =
                    (request.process.first(), self.principal.as_ref())
                {
                    self.node = Some(process.node_id);
                    guard.note_node(process.node_id, principal, self.host);
                    guard.learn(process.node_id, &process.client_listeners, true);
                }
            }
            // Clients need the addresses to see the error.
            ApiRequest::Metadata(request) if !is_allowed => hide_topics(request, version),
            _ if !is_allowed => {
                let refusal = refusals::refuse(kind, request, version);
                return Ok(match refusal {
                    Some(response) => Verdict::Answer(Box::new(response)),
                    None => Verdict::HangUp(None),
                });
            }
            ApiRequest::DescribeCluster(request) => {
                if let Some(node) = self.node.filter(|_| request.security_checksum != 0) {
                    guard.compare(now, node, &self.host.to_string(), request.security_checksum);
                }
            }
            request => {
                if let Some(response) = guard.answer(request) {
                    return Ok(Verdict::Answer(Box::new(response)));
                }
            }
        }
        Ok(Verdict::Pass)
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
                Some(login) => login.user().map(|user| format!("User:{user}")),
                None => Some(self.principal_of(channel)?),
            };
        }
        let generation = guard.generation();
        if let Some(principal) = &self.principal
            && self.generation != generation
        {
            let state = guard.state();
            let rights = state
                .rules()
                .map(|rules| rules.rights(principal, self.host));
            self.rights = rights.unwrap_or(Rights::ALL);
            self.generation = generation;
        }
        Ok(())
    }

    fn principal_of(&self, channel: &Channel) -> Result<String, SecurityError> {
        let Some(certificate) = channel.certificate() else {
            return Ok(ANONYMOUS.to_owned());
        };
        let subject = super::certificate::Details::read(certificate)?.subject;
        let state = self.gate.guard.state();
        let short = state.doors.gates[self.gate.index].names.short(&subject);
        short.map(|name| format!("User:{name}")).ok_or_else(|| {
            let text = format!("no rule of ssl.principal.mapping.rules matches {subject}");
            SecurityError::new(text)
        })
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
            ApiResponse::DescribeCluster(_) if self.node.is_some() => {
                let ApiResponse::DescribeCluster(cluster) = response.to_mut() else {
                    unreachable!("it was one")
                };
                cluster.security_checksum = guard.checksum();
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
