//! The security of an accepted connection: how its bytes come, who its principal is, and what that
//! principal may do.

use super::authorizer::missing_right;
use super::guard::Gate;
use super::logged::lists::Listed;
use super::reloader::Written;
use crate::login::Login;
use crate::node::principal::Principal;
use crate::node::rules::Rights;
use crate::tls::channel::Channel;
use crate::{Access, SecurityError};
use quorate_raft::{ErrorCode, Instant, NodeId};
use quorate_wire::apis::refusals;
use quorate_wire::list_groups::ListGroupsResponse;
use quorate_wire::right::{Operation, Resource};
use quorate_wire::{ApiRequest, ApiResponse, ListenerKind, RequestSender};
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

/// Work of another thread, for which a [`Verdict::Answer`] must wait.
#[doc(hidden)]
pub enum Pending {
    /// The response holds only if the change of a file is written.
    Change(Written),
    /// The response holds only if the list is never made.
    List(Listed),
}

/// The security of one connection. By default nothing is encrypted, and everybody may do
/// everything.
#[derive(Default)]
pub struct ConnectionSecurity {
    /// Its bytes.
    pub channel: Channel,
    known: Option<Box<Known>>,
}

/// What is known of a connection to a guarded listener.
struct Known {
    gate: Gate,
    host: IpAddr,
    principal: Option<Principal>,
    rights: Rights,
    /// The generation of the rules that gave these rights.
    generation: u64,
    /// The node behind the connection.
    node: Option<NodeId>,
    /// When the client must log in again.
    until: Option<Instant>,
    logins: u32,
    /// Tells the user of its login from an earlier one with the same name.
    since: Option<i64>,
    /// The work that the response to the last request waits for.
    pending: Option<Pending>,
}

impl ConnectionSecurity {
    /// A client connects from `host`, and has to log in if the listener asks for it.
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
            since: None,
            pending: None,
        };
        let known = Some(Box::new(known));
        Ok((Self { channel, known }, login))
    }

    /// Whether a request may be served.
    #[doc(hidden)]
    pub fn authorize(
        &mut self,
        now: Instant,
        login: Option<&Login>,
        request: &ApiRequest,
        version: i16,
    ) -> Verdict {
        match &mut self.known {
            None => Verdict::Pass,
            Some(known) => known
                .authorize(now, &mut self.channel, login, request, version)
                .unwrap_or_else(|error| Verdict::HangUp(Some(error))),
        }
    }

    /// Checks that the certificates, users and rules of now still allow this connection.
    ///
    /// # Errors
    /// The connection must be closed.
    #[doc(hidden)]
    pub fn review(&mut self, login: Option<&Login>) -> Result<(), SecurityError> {
        match &mut self.known {
            Some(known) if self.channel.is_open() => known.learn_who(&mut self.channel, login),
            _ => Ok(()),
        }
    }

    /// Whether [`Self::review`] has something to do. It waits for the end of a handshake, which
    /// uses the trust with which it began.
    #[doc(hidden)]
    #[must_use]
    pub fn needs_review(&self) -> bool {
        let is_behind = |known: &Known| known.generation != known.gate.guard.generation();
        self.known.as_deref().is_some_and(is_behind) && self.channel.is_open()
    }

    /// The listener and the rights, as of the last request.
    #[doc(hidden)]
    #[must_use]
    pub fn access(&self) -> Access {
        self.known
            .as_ref()
            .map_or_else(Access::default, |known| Access {
                further_listener: known.gate.further_listener(),
                hides_topics: known.is_client()
                    && !known.rights.has(Resource::Topic, Operation::Describe),
                is_node: known.node.is_some() && known.speaks_for_node(),
                generation: u32::try_from(known.generation).unwrap_or(u32::MAX),
            })
    }

    /// Whether the other end may say which node it is.
    #[doc(hidden)]
    #[must_use]
    pub fn speaks_for_node(&self) -> bool {
        self.known.as_deref().is_none_or(Known::speaks_for_node)
    }

    /// The principal of a client, for a request that is passed on to the leader.
    #[doc(hidden)]
    #[must_use]
    pub fn sender(&self) -> Option<RequestSender> {
        let known = self.known.as_ref().filter(|known| known.is_client())?;
        let Principal { name, former } = known.principal.clone()?;
        Some(RequestSender {
            principal: name,
            former_principal: former,
            host: known.host.to_string(),
            user_since: known.since.unwrap_or(-1),
        })
    }

    /// Whether a client may not read by the rules of now. Its Fetch may have waited for long.
    #[doc(hidden)]
    #[must_use]
    pub fn has_lost_read(&self) -> bool {
        self.known.as_ref().is_some_and(|known| {
            let guard = &known.gate.guard;
            let rights = match &known.principal {
                Some(principal) if known.generation != guard.generation() => {
                    guard.rights_of_sender((principal, known.host), known.since)
                }
                _ => known.rights,
            };
            known.is_client() && !rights.has(Resource::Topic, Operation::Read)
        })
    }

    /// The list without the groups that the client may not see.
    #[doc(hidden)]
    #[must_use]
    pub fn visible_groups(&self, list: &ListGroupsResponse) -> ApiResponse {
        let mut list = list.clone();
        if let Some(known) = &self.known
            && let Some(principal) = &known.principal
        {
            let (guard, user) = (&known.gate.guard, (principal, known.host));
            (list.groups).retain(|it| guard.allows_group(user, &it.group_id, Operation::Describe));
        }
        list.into()
    }

    /// The response to a backup that would leave the log's users and rules out without saying so.
    #[doc(hidden)]
    #[must_use]
    pub fn refuse_backup(&self, now: Instant, request: &ApiRequest) -> Option<ApiResponse> {
        let known = (self.known.as_ref()).filter(|known| known.gate.guard.is_switched())?;
        let text = "this quorum keeps users and rules in its log, and a backup by a release before \
                    0.4.0 would lose them. Save it with a newer `quorate` command";
        known.gate.guard.on_backup_refused(now, known.host, text);
        refusals::with_error(request, 0, ErrorCode::POLICY_VIOLATION, text)
    }

    pub(crate) fn gate(&self) -> Option<&Gate> {
        Some(&self.known.as_ref()?.gate)
    }

    /// The last [`Verdict::Answer`] must wait for this.
    #[doc(hidden)]
    pub fn take_pending(&mut self) -> Option<Pending> {
        self.known.as_mut()?.pending.take()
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

    /// Whether the peer need not log in, since it has come without encryption and may still do so.
    #[must_use]
    pub fn is_excused(&self) -> bool {
        let known = self.known.as_ref();
        known.is_some_and(|known| known.gate.takes_plain())
            && self.channel.is_open()
            && !self.channel.is_encrypted()
    }
}

fn principal_of_sender(sender: &RequestSender) -> Principal {
    Principal {
        name: sender.principal.clone(),
        former: sender.former_principal.clone(),
    }
}

impl Known {
    fn is_client(&self) -> bool {
        self.gate.listener().kind == ListenerKind::Client
    }

    fn speaks_for_node(&self) -> bool {
        !self.is_client() && self.rights.has(Resource::Cluster, Operation::ClusterAction)
    }

    fn authorize(
        &mut self,
        now: Instant,
        channel: &mut Channel,
        login: Option<&Login>,
        request: &ApiRequest,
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
                if let (Some(process), Some(principal)) = (request.process.first(), &self.principal)
                    && self.speaks_for_node()
                {
                    self.node = Some(process.node_id);
                    guard.note_node(process.node_id, principal, self.host);
                    guard.on_files_reported(now, process.node_id, process.security_files);
                }
            }
            // Clients need the addresses to see the error.
            ApiRequest::Metadata(_) => {}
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
                guard.check_may_list(request)?;
                // A node that passes a request on speaks for its client.
                let passed = request.sender().last().filter(|_| !self.is_client());
                let passed = passed.map(principal_of_sender);
                if let Some(sender) = passed.as_ref().or(self.principal.as_ref())
                    && let Some((response, pending)) =
                        guard.respond((request, version), sender, channel)
                {
                    self.pending = pending;
                    return Ok(Verdict::Answer(Box::new(response)));
                }
            }
        }
        Ok(Verdict::Pass)
    }

    /// Checks the rights of this connection, and those of the client that a node speaks for.
    fn is_allowed(&self, now: Instant, request: &ApiRequest) -> bool {
        let (guard, kind) = (&self.gate.guard, self.gate.listener().kind);
        let Some(principal) = &self.principal else {
            return matches!(request, ApiRequest::ApiVersions(_));
        };
        let check = |request: &ApiRequest, kind, sender: (&Principal, IpAddr), rights| {
            let of_group = || Some((Resource::Topic, guard.missing_group_right(sender, request)?));
            let missing =
                missing_right(kind, request, guard.settings.node_id, rights).or_else(of_group);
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
        let Some(sender) = request.sender().last().filter(|_| !self.is_client()) else {
            return true;
        };
        let principal = principal_of_sender(sender);
        sender.host.parse().is_ok_and(|host| {
            let since = Some(sender.user_since).filter(|since| *since >= 0);
            let rights = guard.rights_of_sender((&principal, host), since);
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

    /// Finds out who the principal is, and what it may do by the rules of now.
    fn learn_who(
        &mut self,
        channel: &mut Channel,
        login: Option<&Login>,
    ) -> Result<(), SecurityError> {
        if self.principal.is_none() {
            self.principal = match login {
                Some(login) => login.user().map(Principal::user),
                None => Some(self.principal_of(channel)?),
            };
            self.since = login.and_then(Login::since);
        }
        match self.gate.guard.generation() {
            generation if generation == self.generation => Ok(()),
            generation => self.check_again(channel, generation),
        }
    }

    #[cold]
    fn check_again(&mut self, channel: &mut Channel, generation: u64) -> Result<(), SecurityError> {
        let guard = &self.gate.guard;
        if let Some(side) = &guard.state.load().listeners.gates[self.gate.index].tls {
            channel.review_client(side)?;
        }
        if let Some(principal) = &self.principal {
            self.rights = guard.admit(self.gate.listener(), (principal, self.host), self.since)?;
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
}
