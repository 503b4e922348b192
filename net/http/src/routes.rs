//! Leads each request to its handler.

use crate::browsers::may_be_from_browser;
use crate::callers::Peer;
use crate::problem::{Code, Problem};
use crate::request::{Request, decode_name};
use crate::response::{Response, new_response};
use crate::shared::Shared;
use crate::{keys, leases, lists, log, watch, writes};
use bytes::Bytes;
use hyper::Method;
use hyper::body::Incoming;
use std::sync::Arc;

const OPENAPI_DOCUMENT: &str = include_str!("../openapi.yaml");

pub(crate) async fn respond(
    shared: Arc<Shared>,
    peer: Arc<Peer>,
    request: hyper::Request<Incoming>,
) -> Response {
    let response = async {
        let (head, body) = request.into_parts();
        let is_encrypted = shared.gate.listener().protocol.is_encrypted();
        if may_be_from_browser(&head.headers, (!is_encrypted).then_some(&shared.host_names)) {
            let text = "this API does not serve browsers. In a program, remove the headers Origin, \
                        Sec-Fetch-Site and Accept-Language";
            return Err(Problem::new(Code::Forbidden, text));
        }
        let session = shared.callers.authenticate(peer, &head.headers).await?;
        route(Request::new(head, body, session, shared)).await
    };
    response
        .await
        .unwrap_or_else(|problem| problem.to_response())
}

/// Calls the handler of `request`. All but those of single keys are boxed, so that the future of
/// the most frequent requests stays small.
async fn route(request: Request) -> Result<Response, Problem> {
    let uri = request.head.uri.clone();
    let path = uri.path().strip_prefix("/v1/").unwrap_or_default();
    let (resource, name) = match path.split_once('/') {
        Some((resource, name)) => (resource, Some(name)),
        None => (path, None),
    };
    // hyper leaves out the body of the response to a HEAD request.
    let method = match request.head.method.clone() {
        Method::HEAD => Method::GET,
        method => method,
    };
    match (resource, name, method) {
        ("keys", Some(key), Method::GET) => keys::get(request, decode_name(key)?).await,
        ("keys", Some(key), Method::PUT) => keys::put(request, decode_name(key)?).await,
        ("keys", Some(key), Method::DELETE) => keys::delete(request, decode_name(key)?).await,
        ("keys", Some(_), _) => Err(Problem::wrong_method("GET, HEAD, PUT, DELETE")),
        ("keys", None, Method::GET) => Box::pin(lists::list(request)).await,
        ("write", None, Method::POST) => Box::pin(writes::write(request)).await,
        ("renew", None, Method::POST) => Box::pin(writes::renew(request)).await,
        ("watch", None, Method::GET) => Box::pin(watch::watch(request)).await,
        ("log", None, Method::GET) => Box::pin(log::read(request)).await,
        ("log", None, Method::POST) => Box::pin(log::append(request)).await,
        ("locks", Some(name), Method::GET) => {
            Box::pin(leases::owner(request, decode_name(name)?)).await
        }
        ("locks" | "members", Some(name), Method::POST) => {
            Box::pin(leases::acquire(
                request,
                decode_name(name)?,
                resource == "members",
            ))
            .await
        }
        ("members", None, Method::GET) => Box::pin(leases::members(request)).await,
        ("leases", Some(lease), Method::PUT) => Box::pin(leases::renew(request, lease)).await,
        ("leases", Some(lease), Method::DELETE) => Box::pin(leases::release(request, lease)).await,
        ("openapi.yaml", None, Method::GET) => {
            let document = Bytes::from_static(OPENAPI_DOCUMENT.as_bytes());
            Ok(new_response("application/yaml", document))
        }
        ("keys" | "watch" | "members" | "openapi.yaml", None, _) => {
            Err(Problem::wrong_method("GET, HEAD"))
        }
        ("write" | "renew", None, _) | ("members", Some(_), _) => {
            Err(Problem::wrong_method("POST"))
        }
        ("log", None, _) | ("locks", Some(_), _) => Err(Problem::wrong_method("GET, HEAD, POST")),
        ("leases", Some(_), _) => Err(Problem::wrong_method("PUT, DELETE")),
        _ => Err(Problem::new(
            Code::NoSuchEndpoint,
            "there is no such endpoint. A key is at /v1/keys/KEY, and /v1/openapi.yaml lists all \
             endpoints",
        )),
    }
}
