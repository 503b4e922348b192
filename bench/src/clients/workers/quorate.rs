//! A worker that uses the registrations of `quorate-client`.

use super::view::{Member, View};
use super::worker::{PREFIX, VALUE, Worker, format_id, parse_id};
use crate::clients::key_calls;
use crate::measure::Outcome;
use quorate_client::{Client, Registration};
use std::cell::{Cell, RefCell};
use std::convert::Infallible;
use std::rc::Rc;
use std::time::Duration;

const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(60);

pub(super) struct Registrant {
    client: Client,
    id: usize,
    ttl: Duration,
    registration: Cell<Option<Registration>>,
}

impl Worker for Registrant {
    async fn connect(servers: Vec<String>, id: usize, ttl: Duration) -> Outcome<Self> {
        Ok(Self {
            client: key_calls::connect(&servers).await?,
            id,
            ttl,
            registration: Cell::default(),
        })
    }

    async fn register(self: Rc<Self>) -> Outcome<()> {
        let id = format_id(self.id);
        let registration = self.client.register(PREFIX, id, VALUE, self.ttl).await?;
        self.registration.set(Some(registration));
        Ok(())
    }

    async fn leave(&self) -> Outcome<()> {
        self.registration.set(None);
        Ok(self.client.shutdown(SHUTDOWN_TIMEOUT).await?)
    }

    async fn follow(&self, view: &RefCell<View>) -> Outcome<Infallible> {
        let mut live = self.client.follow_members(PREFIX);
        loop {
            let members = live.next().await?.into_iter().map(|member| {
                let token = member.token.0;
                parse_id(&member.id).map(|id| Member { id, token })
            });
            view.borrow_mut().update(members.collect::<Outcome<_>>()?);
        }
    }
}
