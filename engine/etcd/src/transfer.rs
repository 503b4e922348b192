//! The subcommands of `quorate-etcd`: `import`, `restore`, `export` and `freeze` migrate data
//! between clusters, `extract` reads an archive, and `upgrade` raises a cluster's state version.

mod access;
pub mod client;
mod copy;
mod export;
mod extract;
mod freeze;
pub mod leases;
mod progress;
mod restore;
mod start_archive;
mod users;

pub use start_archive::archive_backup_writer;

use crate::api::error;
use crate::api::messages::{Empty, StatusResponse, Upgrade};
use crate::start::directory;
use crate::state::backup;
use access::{Access, format_error_with_login_hint};
use clap::{Args, Parser};
use copy::StopCondition;
use freeze::WriteFreeze;
use restore::{DEFAULT_QUOTA_BYTES, describe_auth, describe_store, restore, warn_if_over_quota};
use std::error::Error;
use std::io::BufWriter;
use std::path::{Path, PathBuf, absolute};

#[derive(Parser)]
#[command(
    name = "quorate-etcd",
    about = "Without a command, quorate-etcd runs a cluster member. See --help"
)]
enum Command {
    /// Copy a running etcd into a file for `restore`, with its revisions, leases and users
    Import {
        #[command(flatten)]
        source: Source,
        /// The file to create
        file: PathBuf,
        /// Leave out the users and roles. All clients can then read and write all keys
        #[arg(long)]
        drop_auth: bool,
    },
    /// Prepare the data directory of one member. Each member of the new cluster needs the same file
    Restore {
        /// A file written by `import`, `extract`, or `etcdctl snapshot save` on either server
        file: PathBuf,
        /// A new or empty directory
        #[arg(long)]
        data_dir: PathBuf,
        /// Amount to add to the revision. From a million up to a trillion, the revision jumps to a
        /// number derived from the clock instead. The default is 0 for an etcd snapshot or a
        /// finished import, and that jump for other files
        #[arg(long, value_parser = clap::value_parser!(i64).range(0..1 << 60))]
        bump_revision: Option<i64>,
        /// Accept a file without a correct hash, such as a copy of etcd's member/snap/db
        #[arg(long)]
        skip_hash_check: bool,
    },
    /// Write one moment of an archive as a snapshot file for `restore` or etcdutl
    Extract(extract::ExtractArgs),
    /// Copy the keys and leases of a running cluster into an empty etcd, with new revisions
    Export {
        #[command(flatten)]
        source: Source,
        /// A client URL of the empty etcd. The same certificates and user are used for it
        #[arg(long, value_name = "URL")]
        to: String,
        /// Accept a target whose revision is below that of the source. Restart all clients then
        #[arg(long)]
        allow_lower_revisions: bool,
        /// Accept that the users and roles of the source are not copied, and protect no key there
        #[arg(long)]
        drop_auth: bool,
    },
    /// Stop all writes of a cluster until `etcdctl alarm disarm`, so that a backup misses none
    Freeze(Endpoint),
    /// Switch a cluster to a later version of the state. This cannot be undone
    Upgrade {
        #[command(flatten)]
        endpoint: Endpoint,
        /// The new version: 2 adds users and member calls, 3 adds 16-digit member ids, and 4 saves
        /// the ages of long leases
        #[arg(long, value_name = "VERSION", default_value_t = 2)]
        #[arg(value_parser = clap::value_parser!(u32).range(2..=3))]
        to: u32,
    },
}

#[derive(Args)]
struct Endpoint {
    /// A client URL of one member
    #[arg(long, value_name = "URL")]
    endpoint: String,
    #[command(flatten)]
    access: Access,
}

#[derive(Args)]
struct Source {
    /// A client URL of one member
    #[arg(long, value_name = "URL")]
    from: String,
    /// Copy the store as it is now, for a trial, and miss all later writes. Implies --no-freeze
    #[arg(long)]
    no_wait: bool,
    /// Stop the writers with the alarm CORRUPT once the copy has caught up. After a success the
    /// source stays frozen
    #[arg(long, conflicts_with = "no_wait")]
    freeze: bool,
    /// Leave the source writable, and finish when it has not changed for 3 s. Stop its writers
    /// yourself, because any later write is lost
    #[arg(long, conflicts_with = "freeze")]
    no_freeze: bool,
    #[command(flatten)]
    access: Access,
}

impl Source {
    fn read_error_message(&self, error: error::Error) -> String {
        format!(
            "cannot read {}: {}",
            self.from,
            format_error_with_login_hint(&error)
        )
    }

    /// Runs the copy operation `work` with the stop condition that the flags select.
    async fn run_copy(
        &self,
        work: impl AsyncFnOnce(StopCondition<'_>) -> Result<(), String>,
    ) -> Result<(), String> {
        if self.no_wait {
            return work(StopCondition::AtOnce).await;
        }
        if self.no_freeze {
            return work(StopCondition::Quiet).await;
        }
        if !self.freeze {
            return Err(format!(
                "a write that {} accepts after the copy would be lost. Add --freeze to block its \
                 writes at the end of the copy, or --no-freeze if you stop its writers yourself",
                self.from
            ));
        }
        let freeze = WriteFreeze::prepare_and_print_undo(&self.from, &self.access);
        freeze
            .run_and_unfreeze_on_failure(work(StopCondition::Frozen(&freeze)))
            .await?;
        println!(
            "{} stays frozen, but still serves reads. Stop all its members before the new members \
             serve",
            self.from
        );
        Ok(())
    }
}

#[tokio::main(flavor = "current_thread")]
pub async fn run() -> Result<(), Box<dyn Error>> {
    Ok(match Command::parse() {
        Command::Restore {
            file,
            data_dir,
            bump_revision,
            skip_hash_check,
        } => restore(&file, &data_dir, bump_revision, !skip_hash_check),
        Command::Import {
            source,
            file,
            drop_auth,
        } => (source.run_copy(async |end| import(&source, end, &file, drop_auth).await)).await,
        Command::Export {
            source,
            to,
            allow_lower_revisions,
            drop_auth,
        } => {
            (source.run_copy(async |end| {
                export(&source, end, &to, allow_lower_revisions, drop_auth).await
            }))
            .await
        }
        Command::Extract(args) => return extract::extract(&args, &|_, _| Ok(())),
        Command::Freeze(endpoint) => freeze_cluster_writes(&endpoint).await,
        Command::Upgrade { endpoint, to } => upgrade_state_version(&endpoint, to).await,
    }?)
}

async fn import(
    source: &Source,
    end: StopCondition<'_>,
    file: &Path,
    drop_auth: bool,
) -> Result<(), String> {
    if file.exists() {
        return Err(format!(
            "{} exists. Choose a file name that is not in use",
            file.display()
        ));
    }
    // This also verifies that the directory is writable before the source is frozen.
    let scratch = absolute(file).and_then(|file| tempfile::tempfile_in(file.with_file_name(".")));
    let scratch = scratch.map_err(|error| format!("cannot write {}: {error}", file.display()))?;
    let client = source.access.connect(&source.from).await?;
    let read = async {
        // Status needs the role root in some releases, and the quota is only for a warning.
        let status = client.call::<StatusResponse>("Maintenance/Status", &Empty {});
        let quota = status.await.map_or(0, |status| status.db_size_quota);
        if drop_auth {
            return Ok((copy::copy(&client, end).await?, quota));
        }
        let auth = users::download_users_and_roles(&client, &scratch).await?;
        let mut store = copy::copy(&client, end).await?;
        users::check_unchanged(&client, auth.as_ref(), &scratch).await?;
        store.auth = auth.unwrap_or_default();
        Ok((store, quota))
    };
    let (mut store, quota) = read
        .await
        .map_err(|error| source.read_error_message(error))?;
    // A source that keeps accepting writes will use the next revisions itself.
    store.cluster.bump = (!source.no_wait).then_some(0);
    directory::write_atomically(file, |out| backup::write(&store, BufWriter::new(out)))?;
    println!(
        "{} has {}. They take {} bytes of the quota{}",
        file.display(),
        describe_store(&store),
        store.used_quota_bytes(),
        describe_auth(&store)
    );
    warn_if_over_quota(
        &store,
        if quota > 0 {
            quota
        } else {
            DEFAULT_QUOTA_BYTES
        },
    );
    Ok(())
}

async fn export(
    source: &Source,
    end: StopCondition<'_>,
    to: &str,
    allows_lower: bool,
    drop_auth: bool,
) -> Result<(), String> {
    let from = source.access.connect(&source.from).await?;
    let target = source.access.connect(to).await?;
    let unreadable = |error| source.read_error_message(error);
    let refused = |error| format!("{to}: {error}");
    // Check the target first, so that a mistake does not freeze the source needlessly.
    let revision = copy::read_current_header(&from)
        .await
        .map_err(unreadable)?
        .revision;
    (export::check_target(&target, revision, allows_lower).await).map_err(refused)?;
    // Only a source with authentication refuses to list its users.
    if !drop_auth && users::has_users_or_roles(&from).await.unwrap_or(true) {
        return Err(format!(
            "export cannot copy the users and roles of {}, so they would not protect the keys in \
             {to}. Move with a snapshot, which keeps them (see \"Move out\" in \
             docs/etcd-migration.md), or add --drop-auth",
            source.from
        ));
    }
    let store = copy::copy(&from, end).await.map_err(unreadable)?;
    (export::export(&store, &target, allows_lower).await).map_err(refused)?;
    println!("exported {} to {to}", describe_store(&store));
    Ok(())
}

async fn freeze_cluster_writes(Endpoint { endpoint, access }: &Endpoint) -> Result<(), String> {
    let freeze = WriteFreeze::prepare_and_print_undo(endpoint, access);
    let work = async {
        let client = access.connect(endpoint).await?;
        let failed = |error| {
            format!(
                "cannot freeze {endpoint}: {}",
                format_error_with_login_hint(&error)
            )
        };
        freeze.raise_alarm(&client).await.map_err(failed)?;
        println!(
            "the last revision is {}. Now run: {} snapshot save FILE",
            copy::read_current_header(&client)
                .await
                .map_err(failed)?
                .revision,
            access.etcdctl_command_prefix(endpoint)
        );
        Ok(())
    };
    freeze.run_and_unfreeze_on_failure(work).await
}

async fn upgrade_state_version(
    Endpoint { endpoint, access }: &Endpoint,
    version: u32,
) -> Result<(), String> {
    let client = access.connect(endpoint).await?;
    let request = Upgrade {
        header: None,
        version,
    };
    let call = client.call::<Upgrade>("quorate.Quorate/Upgrade", &request);
    let response = call.await.map_err(|error| match error.code {
        error::UNIMPLEMENTED => format!(
            "{endpoint} does not support this command. Run this release of quorate-etcd on all \
             members first"
        ),
        _ => format!(
            "cannot upgrade {endpoint}: {}",
            format_error_with_login_hint(&error)
        ),
    })?;
    if response.version < version {
        return Err(format!(
            "{endpoint} does not confirm version {version}. Run this release of quorate-etcd on \
             all members first"
        ));
    }
    println!("the cluster has version {}", response.version);
    Ok(())
}
