//! The commands that move a store: `import`, `restore` and `export`.

pub mod client;
mod copy;
mod export;
pub mod leases;
mod progress;

use crate::api::error::{self, INVALID_ARGUMENT};
use crate::start::directory;
use crate::state::backup;
use crate::state::machine::Machine;
use crate::state::store::Store;
use crate::tls::Files;
use clap::{Args, Parser};
use client::Client;
use std::error::Error;
use std::fs::File;
use std::io::BufWriter;
use std::path::{Path, PathBuf};

#[derive(Parser)]
#[command(
    name = "quorate-etcd",
    about = "Without a command it runs a member. See --help"
)]
enum Command {
    /// Copy a running etcd into a file for `restore`, with its revisions and leases
    Import {
        #[command(flatten)]
        source: Source,
        /// The new file
        file: PathBuf,
        /// Copy a store that has authentication. All clients can then read and write all keys
        #[arg(long)]
        drop_auth: bool,
        /// Log in as a user with the role root. Default: $ETCDCTL_USER
        #[arg(long, value_name = "NAME:PASSWORD")]
        user: Option<String>,
    },
    /// Prepare the data directory of one member. Each member of the new cluster needs the same file
    Restore {
        /// A file of `etcdctl snapshot save` or of `import`
        file: PathBuf,
        /// A new or empty directory
        #[arg(long)]
        data_dir: PathBuf,
        /// Raise the revision by this much. Default: by the clock, and 0 for a finished import
        #[arg(long, value_parser = clap::value_parser!(i64).range(1..1 << 60))]
        bump_revision: Option<i64>,
    },
    /// Copy the keys and leases of a running cluster into an empty etcd, with new revisions
    Export {
        #[command(flatten)]
        source: Source,
        /// A client URL of the empty etcd. The same certificates are used for it
        #[arg(long, value_name = "URL")]
        to: String,
        /// Accept a target whose revision is below that of the source. Restart all clients then
        #[arg(long)]
        allow_lower_revisions: bool,
    },
}

#[derive(Args)]
struct Source {
    /// A client URL of one member
    #[arg(long, value_name = "URL")]
    from: String,
    /// Copy the store as it is now, and do not wait until its writers have stopped
    #[arg(long)]
    no_wait: bool,
    /// The authority of the servers, for https
    #[arg(long, value_name = "FILE")]
    cacert: Option<String>,
    /// The certificate of this client
    #[arg(long, value_name = "FILE", requires = "key")]
    cert: Option<String>,
    /// Its key
    #[arg(long, value_name = "FILE", requires = "cert")]
    key: Option<String>,
}

impl Source {
    async fn connect(&self, url: &str) -> Result<Client, String> {
        let [cert, key, authority] =
            [&self.cert, &self.key, &self.cacert].map(|path| path.clone().unwrap_or_default());
        Client::connect(
            url,
            &Files {
                cert,
                key,
                authority,
                ..Files::default()
            },
        )
        .await
        .map_err(|error| format!("cannot connect to {url}: {error}"))
    }

    fn unreadable(&self, error: error::Error) -> String {
        format!("cannot read {}: {error}", self.from)
    }
}

#[tokio::main(flavor = "current_thread")]
pub async fn run() -> Result<(), Box<dyn Error>> {
    match Command::parse() {
        Command::Restore {
            file,
            data_dir,
            bump_revision,
        } => restore(&file, &data_dir, bump_revision),
        Command::Import {
            source,
            file,
            drop_auth,
            user,
        } => import(&source, &file, drop_auth, user).await,
        Command::Export {
            source,
            to,
            allow_lower_revisions,
        } => {
            let (from, target) = (
                source.connect(&source.from).await?,
                source.connect(&to).await?,
            );
            let store = copy::copy(&from, !source.no_wait)
                .await
                .map_err(|error| source.unreadable(error))?;
            export::export(&store, &target, allow_lower_revisions)
                .await
                .map_err(|error| format!("{to}: {error}"))?;
            println!("exported {} to {to}", describe(&store));
            Ok(())
        }
    }
}

fn describe(store: &Store) -> String {
    format!(
        "{} keys and {} leases of revision {}",
        store.keys.live(),
        store.leases.len(),
        store.keys.revision
    )
}

async fn import(
    source: &Source,
    file: &Path,
    drop_auth: bool,
    user: Option<String>,
) -> Result<(), Box<dyn Error>> {
    if file.exists() {
        return Err(format!("{} exists. Name a new file", file.display()).into());
    }
    let (mut client, user) = (
        source.connect(&source.from).await?,
        user.or(std::env::var("ETCDCTL_USER").ok()),
    );
    let has_auth = match client.log_in(user.as_deref().unwrap_or("")).await {
        Err(error) if error == error::Error::NO_AUTH => false,
        // Its certificate can name the user, too.
        Err(error) if user.is_none() && error.code == INVALID_ARGUMENT => true,
        other => other
            .map(|()| true)
            .map_err(|error| source.unreadable(error))?,
    };
    if has_auth && !drop_auth {
        return Err(format!(
            "{} has authentication, but quorate-etcd has no users and roles. Add --drop-auth and \
             --user if all clients may read and write all keys",
            source.from
        )
        .into());
    }
    let mut store = copy::copy(&client, !source.no_wait)
        .await
        .map_err(|error| source.unreadable(error))?;
    // A source that goes on uses the next revisions itself.
    store.cluster.bump = (!source.no_wait).then_some(0);
    directory::write_whole(file, |out| backup::write(&store, BufWriter::new(out)))?;
    println!(
        "{} has {}. They take {} bytes of the quota",
        file.display(),
        describe(&store),
        store.bytes()
    );
    Ok(())
}

fn restore(file: &Path, dir: &Path, bump: Option<i64>) -> Result<(), Box<dyn Error>> {
    if dir
        .read_dir()
        .into_iter()
        .flatten()
        .flatten()
        .any(|entry| entry.file_name() != "lost+found")
    {
        return Err(format!(
            "{} is not empty. Move it away, or name another directory",
            dir.display()
        )
        .into());
    }
    let mut store = File::open(file)
        .and_then(backup::read)
        .map_err(|error| format!("cannot restore {}: {error}", file.display()))?;
    store.cluster.bump = bump.or(store.cluster.bump);
    let machine = Machine::default();
    machine.replace(store.clone());
    directory::create(dir)?;
    quorate_engine::write_backup(&machine, dir.join(directory::BACKUP))?;
    let begin = match store.cluster.bump {
        Some(bump) => format!("revision {}", store.keys.revision + bump),
        None => "a revision that follows the clock at its first start".to_owned(),
    };
    println!(
        "{} has {}. The new cluster begins at {begin}. Start all its members with the same \
         --initial-cluster: without that flag, each one is a cluster of its own",
        dir.display(),
        describe(&store)
    );
    Ok(())
}
