//! Carries Raft messages over TCP as bincode frames with a length prefix.
//!
//! The first frame gives the purpose of a connection. Appends and heartbeats are pipelined on
//! connections that stay open. Votes and snapshots are rare, and open one connection each.

use std::future::ready;
use std::io;
use std::task::{Context, Poll};

use bincode::Options;
use bytes::{Buf, BufMut, BytesMut};
use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream};
use futures_util::{SinkExt, Stream, StreamExt, TryStreamExt};
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, v2::RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, StreamAppendResult, VoteRequest,
    VoteResponse,
};
use openraft::type_config::alias::VoteOf;
use openraft::{BasicNode, RaftNetworkFactory};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio_util::codec::{Decoder, Encoder, FramedRead, FramedWrite};

use crate::machine::{Meta, Snapshot, Totals};
use crate::{Error, Raft, Types};

const BUFFER_BYTES: usize = 256 * 1024;

type Append = AppendEntriesRequest<Types>;
type Appended = StreamAppendResult<Types>;
type Rpc<T> = Result<T, RPCError<Types>>;

#[derive(Serialize, Deserialize)]
enum Purpose {
    Appends,
    Vote(VoteRequest<Types>),
    Snapshot(VoteOf<Types>, Meta, Totals),
}

struct Codec;

impl<T: Serialize> Encoder<T> for Codec {
    type Error = io::Error;

    fn encode(&mut self, message: T, buffer: &mut BytesMut) -> io::Result<()> {
        let start = buffer.len();
        buffer.put_u32_le(0);
        bincode::options()
            .serialize_into(buffer.writer(), &message)
            .map_err(io::Error::other)?;
        let length = u32::try_from(buffer.len() - start - 4).map_err(io::Error::other)?;
        buffer[start..start + 4].copy_from_slice(&length.to_le_bytes());
        Ok(())
    }
}

impl Decoder for Codec {
    type Item = BytesMut;
    type Error = io::Error;

    fn decode(&mut self, buffer: &mut BytesMut) -> io::Result<Option<BytesMut>> {
        match buffer
            .first_chunk()
            .map(|n| u32::from_le_bytes(*n) as usize)
        {
            Some(length) if buffer.len() >= 4 + length => {
                buffer.advance(4);
                Ok(Some(buffer.split_to(length)))
            }
            _ => Ok(None),
        }
    }
}

fn parse<T: DeserializeOwned>(frame: Option<io::Result<BytesMut>>) -> io::Result<T> {
    let frame = frame.ok_or(io::ErrorKind::UnexpectedEof)??;
    bincode::options()
        .deserialize(&frame)
        .map_err(io::Error::other)
}

fn lost(error: io::Error) -> Unreachable<Types> {
    Unreachable::new(&error)
}

struct Connection {
    reader: FramedRead<OwnedReadHalf, Codec>,
    writer: FramedWrite<OwnedWriteHalf, Codec>,
    /// The number of appends that were sent and have not been accepted.
    pending: usize,
}

impl Connection {
    fn new(socket: TcpStream) -> io::Result<Self> {
        socket.set_nodelay(true)?;
        let (reader, writer) = socket.into_split();
        let reader = FramedRead::with_capacity(reader, Codec, BUFFER_BYTES);
        let mut writer = FramedWrite::new(writer, Codec);
        writer.set_backpressure_boundary(BUFFER_BYTES);
        Ok(Self {
            reader,
            writer,
            pending: 0,
        })
    }

    async fn open(address: &str, purpose: Purpose) -> io::Result<Self> {
        let mut connection = Self::new(TcpStream::connect(address).await?)?;
        connection.writer.send(purpose).await?;
        Ok(connection)
    }

    /// Sends all ready appends in one write, then polls for the next response.
    fn poll_appends(
        &mut self,
        appends: &mut stream::Fuse<impl Stream<Item = Append> + Unpin>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<io::Result<Appended>>> {
        while SinkExt::<Append>::poll_ready_unpin(&mut self.writer, cx)?.is_ready()
            && let Poll::Ready(Some(append)) = appends.poll_next_unpin(cx)
        {
            self.pending += 1;
            self.writer.start_send_unpin(append)?;
        }
        let _ = SinkExt::<Append>::poll_flush_unpin(&mut self.writer, cx)?;
        if appends.is_done() && self.pending == 0 {
            return Poll::Ready(None);
        }
        let answer: Appended = parse(std::task::ready!(self.reader.poll_next_unpin(cx)))?;
        self.pending -= usize::from(answer.is_ok());
        Poll::Ready(Some(Ok(answer)))
    }
}

pub async fn listen(listener: TcpListener, raft: Raft) {
    loop {
        let (socket, _) = listener.accept().await.expect("cannot accept");
        // A failure closes the connection, and the caller logs that.
        tokio::spawn(serve(socket, raft.clone()));
    }
}

async fn serve(socket: TcpStream, raft: Raft) -> Result<(), Error> {
    let Connection {
        mut reader,
        mut writer,
        ..
    } = Connection::new(socket)?;
    match parse(reader.next().await)? {
        Purpose::Appends => {
            let appends = reader.scan((), |(), frame| ready(parse(Some(frame)).ok()));
            let answers = raft.stream_append(appends).map_err(io::Error::other);
            let answers = answers.map_ok(|answer| -> Appended { answer.map_err(Into::into) });
            answers.boxed().forward(writer).await?;
        }
        Purpose::Vote(request) => writer.send(raft.vote(request).await?).await?,
        Purpose::Snapshot(vote, meta, snapshot) => {
            let answer = raft.install_full_snapshot(vote, Snapshot { meta, snapshot });
            writer.send(answer.await?).await?;
        }
    }
    Ok(())
}

pub struct Network;

impl RaftNetworkFactory<Types> for Network {
    type Network = Peer;

    async fn new_client(&mut self, _: u64, node: &BasicNode) -> Peer {
        Peer {
            address: node.addr.clone(),
            connection: None,
        }
    }
}

pub struct Peer {
    address: String,
    connection: Option<Connection>,
}

impl Peer {
    async fn call<T: DeserializeOwned>(&self, purpose: Purpose) -> io::Result<T> {
        let mut connection = Connection::open(&self.address, purpose).await?;
        parse(connection.reader.next().await)
    }
}

impl RaftNetworkV2<Types> for Peer {
    type SnapshotData = Totals;

    async fn append_entries(&mut self, _: Append, _: RPCOption) -> Rpc<AppendResult<Types>> {
        unreachable!("only the default stream_append calls this")
    }

    fn stream_append<'s, S>(
        &'s mut self,
        appends: S,
        _: RPCOption,
    ) -> BoxFuture<'s, Rpc<BoxStream<'s, Rpc<AppendResult<Types>>>>>
    where
        S: Stream<Item = Append> + Send + Unpin + 'static,
    {
        Box::pin(async move {
            // A stream that was refused or dropped midway leaves its connection unusable.
            let connection = match self.connection.take() {
                Some(connection) if connection.pending == 0 => connection,
                _ => Connection::open(&self.address, Purpose::Appends)
                    .await
                    .map_err(lost)?,
            };
            self.connection = Some(connection);
            let mut appends = appends.fuse();
            let answers = stream::poll_fn(move |cx| {
                let Some(connection) = &mut self.connection else {
                    return Poll::Ready(None);
                };
                let answer = connection.poll_appends(&mut appends, cx);
                if let Poll::Ready(Some(Err(_) | Ok(Err(_)))) = answer {
                    self.connection = None;
                }
                answer
                    .map_ok(|appended| appended.map_err(Into::into))
                    .map_err(|error| lost(error).into())
            });
            Ok(answers.boxed())
        })
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        _: RPCOption,
    ) -> Rpc<VoteResponse<Types>> {
        Ok(self.call(Purpose::Vote(request)).await.map_err(lost)?)
    }

    async fn full_snapshot(
        &mut self,
        vote: VoteOf<Types>,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let purpose = Purpose::Snapshot(vote, snapshot.meta, snapshot.snapshot);
        tokio::select! {
            answer = self.call(purpose) => Ok(answer.map_err(lost)?),
            closed = cancel => Err(closed.into()),
        }
    }
}
