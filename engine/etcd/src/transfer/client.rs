//! A minimal gRPC client for etcd's API, over a single connection.

use crate::api::error::{Error, Result, UNAVAILABLE, UNKNOWN};
use crate::api::framing::{Framer, WireFormat};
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

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);
/// The errors that indicate an expired auth token. Such a call had no effect, so it is safe to
/// retry.
const TOKEN_EXPIRED_ERRORS: [Error; 2] = [Error::INVALID_TOKEN, Error::OLD_TOKEN];

#[derive(Clone)]
pub struct Client {
    request_sender: SendRequest<Bytes>,
    url: Url,
    pub metadata: HeaderMap,
    login: Option<Arc<Login>>,
}

/// The credentials and latest auth token, shared by all clones of a client.
struct Login {
    user_and_password: String,
    token: Mutex<HeaderValue>,
}

pub struct Stream {
    pub requests: SendStream<Bytes>,
    response: ResponseFuture,
    body: Option<RecvStream>,
    framer: Framer,
}

fn connection_error(error: impl ToString) -> Error {
    Error::new(UNAVAILABLE, error)
}

async fn http2_handshake(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
) -> Result<SendRequest<Bytes>> {
    let mut builder = h2::client::Builder::new();
    builder
        .initial_window_size(1 << 20)
        .initial_connection_window_size(16 << 20);
    let (requests, connection) = builder.handshake(stream).await.map_err(connection_error)?;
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
        let url: Url = format!("{scheme}{url}").parse().map_err(connection_error)?;
        let open = async {
            let stream = TcpStream::connect(url.address())
                .await
                .map_err(connection_error)?;
            stream.set_nodelay(true).map_err(connection_error)?;
            if !url.is_tls {
                return http2_handshake(stream).await;
            }
            let name = url
                .host
                .trim_matches(['[', ']'])
                .to_owned()
                .try_into()
                .map_err(connection_error)?;
            let connector = tokio_rustls::TlsConnector::from(Arc::new(
                files.client_config().map_err(connection_error)?,
            ));
            http2_handshake(
                connector
                    .connect(name, stream)
                    .await
                    .map_err(connection_error)?,
            )
            .await
        };
        let request_sender = timeout(RESPONSE_TIMEOUT / 6, open)
            .await
            .map_err(connection_error)??;
        Ok(Self {
            request_sender,
            url,
            metadata: HeaderMap::new(),
            login: None,
        })
    }

    /// Authenticates with `user`, given as `NAME:PASSWORD`, and returns the auth token.
    async fn request_token(&self, user: &str) -> Result<HeaderValue> {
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
        token.parse().map_err(connection_error)
    }

    pub async fn log_in(&mut self, user: &str) -> Result<()> {
        let token = self.request_token(user).await?;
        self.metadata.insert("token", token);
        Ok(())
    }

    /// Logs in now, and again whenever [`Self::call`] finds that the token has expired.
    pub async fn log_in_with_auto_renewal(&mut self, user: &str) -> Result<()> {
        let (user_and_password, token) = (user.to_owned(), self.request_token(user).await?.into());
        self.login = Some(
            Login {
                user_and_password,
                token,
            }
            .into(),
        );
        Ok(())
    }

    /// Obtains a fresh auth token. Call this before opening a stream, because streams are not
    /// retried when the token has expired.
    pub async fn renew_token(&self) -> Result<()> {
        if let Some(login) = &self.login {
            let token = self.request_token(&login.user_and_password).await?;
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
        let mut request = request.body(()).map_err(connection_error)?;
        request.headers_mut().extend(self.metadata.clone());
        if let Some(login) = &self.login {
            let token = login.token.lock().clone();
            request.headers_mut().insert("token", token);
        }
        let mut connection = self
            .request_sender
            .clone()
            .ready()
            .await
            .map_err(connection_error)?;
        let (response, requests) = connection
            .send_request(request, false)
            .map_err(connection_error)?;
        Ok(Stream {
            requests,
            response,
            body: None,
            framer: Framer::new(WireFormat::Grpc, i32::MAX as usize),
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
        let response = stream
            .next()
            .await?
            .ok_or_else(|| connection_error("no response"))?;
        stream.next::<R>().await.map(|_| response)
    }
}

impl Stream {
    /// Sends a request message. Any failure is reported later by [`Self::next`], with the server's
    /// reason.
    pub fn send(&mut self, request: &impl Message, is_last: bool) {
        let mut framed = Reply::from_message(WireFormat::Grpc, request)
            .with_framing(true)
            .expect("a request is below 2 GiB");
        let _ = self
            .requests
            .send_data(framed.next_chunk(usize::MAX).into(), is_last);
    }

    pub async fn next<R: Message>(&mut self) -> Result<Option<R>> {
        let silent = |_| connection_error("no response within a minute");
        if self.body.is_none() {
            let response = timeout(RESPONSE_TIMEOUT, &mut self.response)
                .await
                .map_err(silent)?
                .map_err(connection_error)?;
            check_grpc_status(response.headers())?;
            self.body = Some(response.into_body());
        }
        let body = self.body.as_mut().expect("it was just set");
        loop {
            if let Some(message) = self.framer.pop()? {
                return WireFormat::Grpc.decode(message).map(Some);
            }
            let Some(data) = timeout(RESPONSE_TIMEOUT, body.data())
                .await
                .map_err(silent)?
                .transpose()
                .map_err(connection_error)?
            else {
                check_grpc_status(
                    &body
                        .trailers()
                        .await
                        .map_err(connection_error)?
                        .unwrap_or_default(),
                )?;
                return self.framer.check_no_partial_message().map(|()| None);
            };
            let _ = body.flow_control().release_capacity(data.len());
            self.framer.push(&data);
        }
    }
}

fn check_grpc_status(headers: &HeaderMap) -> Result<()> {
    let text = |name| headers.get(name).and_then(|value| value.to_str().ok());
    match text("grpc-status") {
        None | Some("0") => Ok(()),
        Some(code) => Err(Error::new(
            code.parse().unwrap_or(UNKNOWN),
            text("grpc-message").unwrap_or(code),
        )),
    }
}
