//! Serves clients. `listener` takes a request, `routes` finds its function, and `call` carries its
//! messages. All of them reach the quorum through `member`.

mod budget;
mod call;
pub mod chores;
mod effects;
mod kv;
mod leases;
pub mod listener;
mod locks;
mod maintenance;
pub mod member;
mod pages;
mod rehearsal;
mod routes;
mod socket;
mod watch;
