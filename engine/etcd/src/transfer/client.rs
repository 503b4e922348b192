//! A minimal gRPC client for etcd's API, over a single connection.

use crate::api::error::{Error, Result, UNAVAILABLE, UNKNOWN};
use crate::api::framing::{Format, Framer};
use crate::api::messages::{LoginRequest, LoginResponse};
use crate::api::reply::Reply;
use crate::api::schema::Message;
use crate::tls::Files;
use crate::url::Url;
use bytes::Bytes;
use h2::client::{ResponseFuture, SendRequest};
use h2::{RecvStream, SendStream};
use hyper::header::HeaderValue;
use hyper::{HeaderMap, Request};
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::time::timeout;

const SILENCE_MAX: Duration = Duration::from_secs(60);
/// The errors that indicate an expired auth token. Such a call had no effect, so it is safe to
/// retry.
const TOKEN_EXPIRED_ERRORS: [Error; 2] = [Error::INVALID_TOKEN, Error::OLD_TOKEN];

#[derive(Clone)]
pub struct Client {
    requests: SendRequest<Bytes>,
    url: Url,
    pub metadata: HeaderMap,
    login: Option<Arc<Login>>,
}

/// The credentials and latest auth token, shared by all clones of a client.
struct Login {
    user: String,
    token: Mutex<HeaderValue>,
}

pub struct Stream {
    pub requests: SendStream<Bytes>,
    response: ResponseFuture,
    body: Option<RecvStream>,
    framer: Framer,
}

fn broken(error: impl ToString) -> Error {
    Error::new(UNAVAILABLE, error)
}

async fn begin(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
) -> Result<SendRequest<Bytes>> {
    let mut builder = h2::client::Builder::new();
    builder
        .initial_window_size(1 << 20)
        .initial_connection_window_size(16 << 20);
    let (requests, connection) = builder.handshake(stream).await.map_err(broken)?;
    tokio::spawn(connection);
    Ok(requests)
}

impl Client {
    /// Connects to `url`. As in etcdctl, a URL without a scheme uses https if any TLS files are
    /// given.
    pub async fn connect(url: &str, files: &Files) -> Result<Self> {
        let scheme = match url.contains("://") {
            true => "",
            false if *files == Files::default() => "http://",
            false => "https://",
        };
        let url: Url = format!("{scheme}{url}").parse().map_err(broken)?;
        let open = async {
            let stream = TcpStream::connect(url.address()).await.map_err(broken)?;
            stream.set_nodelay(true).map_err(broken)?;
            if !url.is_tls {
                return begin(stream).await;
            }
            let name = url
                .host
                .trim_matches(['[', ']'])
                .to_owned()
                .try_into()
                .map_err(broken)?;
            let connector =
                tokio_rustls::TlsConnector::from(Arc::new(files.for_client().map_err(broken)?));
            begin(connector.connect(name, stream).await.map_err(broken)?).await
        };
        let requests = timeout(SILENCE_MAX / 6, open).await.map_err(broken)??;
        Ok(Self {
            requests,
            url,
            metadata: HeaderMap::new(),
            login: None,
        })
    }

    /// Authenticates with `user`, given as `NAME:PASSWORD`, and returns the auth token.
    async fn token(&self, user: &str) -> Result<HeaderValue> {
        let (name, password) = user.split_once(':').unwrap_or((user, ""));
        let request = LoginRequest {
            name: name.into(),
            password: password.into(),
        };
        // The old token may have expired, so the login must not carry it.
        let anonymous = Self {
            login: None,
            ..self.clone()
        };
        let LoginResponse { token, .. } =
            anonymous.call_once("Auth/Authenticate", &request).await?;
        token.parse().map_err(broken)
    }

    pub async fn log_in(&mut self, user: &str) -> Result<()> {
        let token = self.token(user).await?;
        self.metadata.insert("token", token);
        Ok(())
    }

    /// Logs in now, and again whenever [`Self::call`] finds that the token has expired.
    pub async fn stay_logged_in(&mut self, user: &str) -> Result<()> {
        let (user, token) = (user.to_owned(), self.token(user).await?.into());
        self.login = Some(Login { user, token }.into());
        Ok(())
    }

    /// Obtains a fresh auth token. Call this before opening a stream, because streams are not
    /// retried when the token has expired.
    pub async fn renew_token(&self) -> Result<()> {
        if let Some(login) = &self.login {
            let token = self.token(&login.user).await?;
            *login.token.lock() = token;
        }
        Ok(())
    }

    /// Opens a gRPC stream for `method`, such as `KV/Range`. The protobuf package defaults to
    /// `etcdserverpb`.
    pub async fn open(&self, method: &str) -> Result<Stream> {
        let package = if method.contains('.') {
            ""
        } else {
            "etcdserverpb."
        };
        let request = Request::post(format!("{}/{package}{method}", self.url))
            .header("content-type", "application/grpc")
            .header("te", "trailers");
        let mut request = request.body(()).map_err(broken)?;
        request.headers_mut().extend(self.metadata.clone());
        if let Some(login) = &self.login {
            let token = login.token.lock().clone();
            request.headers_mut().insert("token", token);
        }
        let mut connection = self.requests.clone().ready().await.map_err(broken)?;
        let (response, requests) = connection.send_request(request, false).map_err(broken)?;
        Ok(Stream {
            requests,
            response,
            body: None,
            framer: Framer::new(Format::Grpc, i32::MAX as usize),
        })
    }

    pub async fn call<R: Message>(&self, method: &str, request: &impl Message) -> Result<R> {
        self.with_valid_token(|| self.call_once(method, request))
            .await
    }

    /// Runs `attempt`. If the auth token has expired, logs in again and runs it a second time.
    pub(super) async fn with_valid_token<T, F: Future<Output = Result<T>>>(
        &self,
        attempt: impl Fn() -> F,
    ) -> Result<T> {
        match attempt().await {
            Err(error) if self.login.is_some() && TOKEN_EXPIRED_ERRORS.contains(&error) => {
                self.renew_token().await?;
                attempt().await
            }
            result => result,
        }
    }

    async fn call_once<R: Message>(&self, method: &str, request: &impl Message) -> Result<R> {
        let mut stream = self.open(method).await?;
        stream.send(request, true);
        let response = stream.next().await?.ok_or_else(|| broken("no response"))?;
        stream.next::<R>().await.map(|_| response)
    }
}

impl Stream {
    /// Sends a request message. Any failure is reported later by [`Self::next`], with the server's
    /// reason.
    pub fn send(&mut self, request: &impl Message, is_last: bool) {
        let mut framed = Reply::of(Format::Grpc, request)
            .framed(true)
            .expect("a request is below 2 GiB");
        let _ = self
            .requests
            .send_data(framed.next_chunk(usize::MAX).into(), is_last);
    }

    pub async fn next<R: Message>(&mut self) -> Result<Option<R>> {
        let silent = |_| broken("no response within a minute");
        if self.body.is_none() {
            let response = timeout(SILENCE_MAX, &mut self.response)
                .await
                .map_err(silent)?
                .map_err(broken)?;
            check(response.headers())?;
            self.body = Some(response.into_body());
        }
        let body = self.body.as_mut().expect("it was just set");
        loop {
            if let Some(message) = self.framer.pop()? {
                return Format::Grpc.decode(message).map(Some);
            }
            let Some(data) = timeout(SILENCE_MAX, body.data())
                .await
                .map_err(silent)?
                .transpose()
                .map_err(broken)?
            else {
                check(&body.trailers().await.map_err(broken)?.unwrap_or_default())?;
                return self.framer.finish().map(|()| None);
            };
            let _ = body.flow_control().release_capacity(data.len());
            self.framer.push(&data);
        }
    }
}

fn check(headers: &HeaderMap) -> Result<()> {
    let text = |name| headers.get(name).and_then(|value| value.to_str().ok());
    match text("grpc-status") {
        None | Some("0") => Ok(()),
        Some(code) => Err(Error::new(
            code.parse().unwrap_or(UNKNOWN),
            text("grpc-message").unwrap_or(code),
        )),
    }
}
