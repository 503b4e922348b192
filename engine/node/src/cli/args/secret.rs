//! The arguments of `quorate secret`.

use clap::{Args, Subcommand};
use std::path::PathBuf;

#[derive(Debug, Subcommand)]
pub(in super::super) enum SecretCommand {
    /// Create the secret of a new quorum
    #[command(after_help = "\
Copy the file to each node, and give it to `quorate start` and to your commands with --secret. It
gives full control of the quorum, so applications should get a user instead.

Examples:
  quorate secret new quorum.secret
  quorate secret new -                 (print it)")]
    New(SecretFileArgs),
    /// Replace the secret, step 1: trust a new secret as well
    #[command(after_help = "\
Then copy the file to each node, and give the clients both CAs with `quorate secret ca`.

Example:
  quorate secret add quorum.secret")]
    Add(SecretFileArgs),
    /// Replace the secret, step 2: sign with the new secret
    #[command(after_help = "\
All nodes and clients must trust the new secret by now. Then copy the file to each node.

Example:
  quorate secret switch quorum.secret")]
    Switch(SecretFileArgs),
    /// Replace the secret, step 3: stop trusting the old secret
    #[command(after_help = "\
All nodes must sign with the new secret by now. Then copy the file to each node.

Example:
  quorate secret drop quorum.secret")]
    Drop(SecretFileArgs),
    /// Print the certificates of the CAs that clients must trust
    Ca(CaArgs),
}

#[derive(Debug, Args)]
pub(in super::super) struct SecretFileArgs {
    /// The secret file
    #[arg(value_name = "FILE")]
    pub file: PathBuf,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  quorate secret ca quorum.secret > ca.pem
  quorate secret ca quorum.secret --update alice bob")]
pub(in super::super) struct CaArgs {
    #[command(flatten)]
    pub secret: SecretFileArgs,
    /// Put the certificates into these directories of `quorate user add --save` instead
    #[arg(long, value_name = "DIR", num_args = 1..)]
    pub update: Vec<PathBuf>,
}
