//! Clients for the HTTP API of Quorate and for the JSON gateway of etcd, with one connection each.

use super::key_calls::{self, Call, Store};
use crate::measure::tasks::block_on;
use crate::measure::{Latencies, Outcome, Plan};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper::header::{ETAG, HOST};
use hyper::{Method, Request, Response};
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use std::rc::Rc;
use tokio::net::TcpStream;
use tokio::sync::Mutex;

#[derive(Clone)]
struct Connection(Rc<Mutex<SendRequest<Full<Bytes>>>>);

impl Connection {
    async fn open(address: &str) -> Outcome<Self> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        let (sender, driver) = handshake(TokioIo::new(stream)).await?;
        tokio::task::spawn_local(driver);
        Ok(Self(Rc::new(Mutex::new(sender))))
    }

    /// Sends a request, which must succeed.
    async fn send(&self, method: Method, path: &str, body: Bytes) -> Outcome<Response<Bytes>> {
        let request = Request::builder()
            .method(method)
            .uri(path)
            .header(HOST, "localhost");
        let mut sender = self.0.lock().await;
        sender.ready().await?;
        let (head, body) = sender
            .send_request(request.body(Full::new(body))?)
            .await?
            .into_parts();
        let body = body.collect().await?.to_bytes();
        if !head.status.is_success() {
            return Err(format!("{path}: {}", String::from_utf8_lossy(&body)).into());
        }
        Ok(Response::from_parts(head, body))
    }

    async fn post_json(&self, path: &str, body: Value) -> Outcome<Value> {
        let response = self
            .send(Method::POST, path, body.to_string().into())
            .await?;
        Ok(serde_json::from_slice(response.body())?)
    }
}

fn run<S: Store>(
    address: &str,
    store: fn(Connection) -> S,
    call: Call,
    plan: &Plan,
) -> Outcome<Latencies> {
    block_on(async {
        let mut stores = Vec::new();
        for _ in 0..plan.clients {
            stores.push(store(Connection::open(address).await?));
        }
        key_calls::run(&stores, call, plan).await
    })
}

pub(crate) fn run_on_quorate(address: &str, call: Call, plan: &Plan) -> Outcome<Latencies> {
    run(address, QuorateApi, call, plan)
}

/// Runs `plan` on the leader among the members of etcd.
pub(crate) fn run_on_etcd(addresses: &[String], call: Call, plan: &Plan) -> Outcome<Latencies> {
    for address in addresses {
        let status = block_on(async {
            let connection = Connection::open(address).await?;
            connection
                .post_json("/v3/maintenance/status", json!({}))
                .await
        })?;
        if status["leader"] == status["header"]["member_id"] {
            return run(address, EtcdGateway, call, plan);
        }
    }
    Err("etcd has no leader".into())
}

#[derive(Clone)]
struct QuorateApi(Connection);

impl QuorateApi {
    async fn call(&self, method: Method, key: &[u8], body: Bytes) -> Outcome<(i64, Bytes)> {
        let path = format!("/v1/keys/{}", str::from_utf8(key)?);
        let response = self.0.send(method, &path, body).await?;
        let etag = response
            .headers()
            .get(ETAG)
            .ok_or("the response has no ETag")?;
        Ok((
            etag.to_str()?.trim_matches('"').parse()?,
            response.into_body(),
        ))
    }
}

impl Store for QuorateApi {
    async fn store(
        &self,
        key: &Bytes,
        value: &Bytes,
        expected: Option<i64>,
    ) -> Outcome<Option<i64>> {
        assert!(expected.is_none(), "only plain puts are measured");
        Ok(Some(self.call(Method::PUT, key, value.clone()).await?.0))
    }

    async fn load(&self, key: &Bytes) -> Outcome<Option<(i64, Bytes)>> {
        self.call(Method::GET, key, Bytes::new()).await.map(Some)
    }
}

#[derive(Clone)]
struct EtcdGateway(Connection);

fn text(field: &Value) -> Outcome<&str> {
    Ok(field.as_str().ok_or("the response of etcd lacks a field")?)
}

impl Store for EtcdGateway {
    async fn store(
        &self,
        key: &Bytes,
        value: &Bytes,
        expected: Option<i64>,
    ) -> Outcome<Option<i64>> {
        assert!(expected.is_none(), "only plain puts are measured");
        let put = json!({ "key": STANDARD.encode(key), "value": STANDARD.encode(value) });
        let response = self.0.post_json("/v3/kv/put", put).await?;
        Ok(Some(text(&response["header"]["revision"])?.parse()?))
    }

    async fn load(&self, key: &Bytes) -> Outcome<Option<(i64, Bytes)>> {
        let range = json!({ "key": STANDARD.encode(key) });
        let found = &self.0.post_json("/v3/kv/range", range).await?["kvs"][0];
        let value = STANDARD.decode(text(&found["value"])?)?;
        Ok(Some((text(&found["mod_revision"])?.parse()?, value.into())))
    }
}
