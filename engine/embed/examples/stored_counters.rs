//! Named counters in a redb file: a state that may be larger than memory.
//!
//! Changes collect in memory, and one durable transaction stores many of them with their offset.
//! The log has the rest, so a start applies only the commands after that offset.
//!
//! Run it as `stored_counters ID VOTERS`. Any node takes these lines:
//!
//! ```text
//! add NAME COUNT    proposes COUNT commands that each add 1, and prints the last sum
//! get NAME          prints the sum
//! snapshot          has all nodes take a snapshot
//! work              prints the commands, transactions and restores since this start
//! ```

use quorate_engine::{Committed, Config, Node, Save, Snapshot, StateMachine};
use redb::{Database, ReadableDatabase, ReadableTable, TableDefinition, WriteTransaction};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, Read, Write};

const COUNTERS_TABLE: TableDefinition<&[u8], u64> = TableDefinition::new("counters");
const NEXT_OFFSET_TABLE: TableDefinition<(), u64> = TableDefinition::new("next offset");
/// Number of commands per database transaction, which bounds the replay after a restart.
const COMMANDS_PER_TRANSACTION: u64 = 1_000;

type AppResult<T> = Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// Changes that have not been written to the database yet.
#[derive(Default)]
struct PendingChanges {
    counters: BTreeMap<Vec<u8>, u64>,
    command_count: u64,
}

#[derive(Clone, Copy, Default)]
struct ActivityStats {
    applied_commands: u64,
    transactions: u64,
    restores: u64,
}

struct Counters {
    database: Database,
    /// All commands before this offset are in the file or in `pending_changes`.
    next_offset: u64,
    // `snapshot` flushes these changes but takes only `&self`.
    pending_changes: RefCell<PendingChanges>,
    stats: RefCell<ActivityStats>,
}

impl Counters {
    fn open(path: &str) -> AppResult<Self> {
        let database = Database::create(path)?;
        // Opening a table creates it.
        let transaction = database.begin_write()?;
        transaction.open_table(COUNTERS_TABLE)?;
        let stored = transaction
            .open_table(NEXT_OFFSET_TABLE)?
            .get(())?
            .map(|one| one.value());
        transaction.commit()?;
        Ok(Self {
            database,
            next_offset: stored.unwrap_or(0),
            pending_changes: RefCell::default(),
            stats: RefCell::default(),
        })
    }

    fn get(&self, name: &[u8]) -> AppResult<u64> {
        if let Some(sum) = self.pending_changes.borrow().counters.get(name) {
            return Ok(*sum);
        }
        let table = self.database.begin_read()?.open_table(COUNTERS_TABLE)?;
        Ok(table.get(name)?.map_or(0, |sum| sum.value()))
    }

    fn add(&mut self, name: &[u8], end: u64) -> AppResult<u64> {
        let sum = self.get(name)? + 1;
        let unstored = self.pending_changes.get_mut();
        unstored.counters.insert(name.to_vec(), sum);
        unstored.command_count += 1;
        self.next_offset = end;
        self.stats.get_mut().applied_commands += 1;
        if unstored.command_count >= COMMANDS_PER_TRANSACTION {
            self.flush_pending_changes()?;
        }
        Ok(sum)
    }

    fn flush_pending_changes(&self) -> AppResult<()> {
        let transaction = self.database.begin_write()?;
        let mut table = transaction.open_table(COUNTERS_TABLE)?;
        for (name, sum) in &self.pending_changes.borrow().counters {
            table.insert(&name[..], sum)?;
        }
        drop(table);
        self.commit(transaction)
    }

    /// Commits the transaction together with the applied offset, so that both become durable
    /// atomically.
    fn commit(&self, transaction: WriteTransaction) -> AppResult<()> {
        transaction
            .open_table(NEXT_OFFSET_TABLE)?
            .insert((), self.next_offset)?;
        transaction.commit()?;
        self.pending_changes.take();
        self.stats.borrow_mut().transactions += 1;
        Ok(())
    }

    /// Flushes pending changes and returns a read-only view that later commands do not affect.
    fn read_only_table(&self) -> AppResult<redb::ReadOnlyTable<&'static [u8], u64>> {
        self.flush_pending_changes()?;
        Ok(self.database.begin_read()?.open_table(COUNTERS_TABLE)?)
    }

    fn replace_from_snapshot(&mut self, snapshot: &mut Snapshot<'_>) -> AppResult<()> {
        self.next_offset = snapshot.end;
        self.stats.get_mut().restores += 1;
        let transaction = self.database.begin_write()?;
        transaction.delete_table(COUNTERS_TABLE)?;
        let (mut table, mut input) = (
            transaction.open_table(COUNTERS_TABLE)?,
            BufReader::new(snapshot),
        );
        while !input.fill_buf()?.is_empty() {
            let mut name = vec![0; read_u64(&mut input)?.try_into()?];
            input.read_exact(&mut name)?;
            table.insert(&name[..], read_u64(&mut input)?)?;
        }
        drop(table);
        self.commit(transaction)
    }
}

fn read_u64(input: &mut impl Read) -> io::Result<u64> {
    let mut bytes = [0; 8];
    input.read_exact(&mut bytes)?;
    Ok(u64::from_be_bytes(bytes))
}

/// Serializes the table in key order, so that equal states produce equal bytes even if their
/// database files differ.
fn write_table(
    table: &impl ReadableTable<&'static [u8], u64>,
    out: &mut dyn Write,
) -> AppResult<()> {
    for entry in table.iter()? {
        let (name, sum) = entry?;
        out.write_all(&(name.value().len() as u64).to_be_bytes())?;
        out.write_all(name.value())?;
        out.write_all(&sum.value().to_be_bytes())?;
    }
    Ok(())
}

impl StateMachine for Counters {
    const NAME: &'static str = "stored-counters";
    type Output = u64;

    fn apply(&mut self, batch: &Committed<'_>) -> io::Result<u64> {
        self.add(batch.value, batch.end).map_err(io::Error::other)
    }

    fn snapshot(&self) -> Option<Save> {
        let view = self.read_only_table();
        Some(Box::new(move |out| {
            let written = view.and_then(|table| write_table(&table, out));
            written.map_err(io::Error::other)
        }))
    }

    fn restore(&mut self, snapshot: &mut Snapshot<'_>) -> io::Result<()> {
        self.replace_from_snapshot(snapshot)
            .map_err(io::Error::other)
    }

    fn next_offset(&self) -> u64 {
        self.next_offset
    }

    fn on_backup_restored(&mut self, offset: u64) -> io::Result<()> {
        self.next_offset = offset;
        self.flush_pending_changes().map_err(io::Error::other)
    }
}

fn handle_request_line(node: &Node<Counters>, line: &str) -> AppResult<String> {
    match line.split_whitespace().collect::<Vec<_>>()[..] {
        ["add", name, count] => {
            let calls: Vec<_> = (0..count.parse::<u16>()?)
                .map(|_| node.propose(name))
                .collect();
            let mut sum = 0;
            for call in calls {
                sum = call.wait()?.output;
            }
            Ok(sum.to_string())
        }
        ["get", name] => {
            let name = name.as_bytes().to_vec();
            Ok(node
                .read(move |state| state.get(&name))
                .wait()??
                .to_string())
        }
        ["snapshot"] => Ok(node.snapshot_now().wait()?.to_string()),
        ["work"] => {
            let work = node.read(|state| *state.stats.borrow()).wait()?;
            Ok(format!(
                "{} {} {}",
                work.applied_commands, work.transactions, work.restores
            ))
        }
        _ => Err("use add, get, snapshot or work".into()),
    }
}

fn main() -> AppResult<()> {
    let arg = |n| std::env::args().nth(n).ok_or("usage: ID VOTERS");
    let config = Config::new(format!("data-{}", arg(1)?), arg(1)?.parse()?, &arg(2)?);
    let state = Counters::open(&format!("counters-{}.redb", arg(1)?))?;
    let node = Node::start(config.format_if_empty(), state)?;
    for line in io::stdin().lines() {
        match handle_request_line(&node, &line?) {
            Ok(response) => println!("{response}"),
            Err(error) => println!("error: {error}"),
        }
    }
    Ok(node.stop().wait()?)
}
