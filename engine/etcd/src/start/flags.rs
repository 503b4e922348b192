//! Collects etcd's settings from arguments, environment variables and the YAML config file, using
//! Go's flag syntax.
//!
//! Each flag is either supported (listed in `usage.txt`), ignored with a warning (tuning that has
//! no meaning here), or rejected because ignoring it would be unsafe. As in etcd, the config file
//! takes precedence. A name that resembles a supported flag is an error, so that a typo cannot
//! silently disable a security setting.

use super::config_file::{self, Entry};
use std::collections::BTreeMap;
use std::fmt::Display;
use std::str::FromStr;

/// The `--help` text, which is also parsed to obtain the list of supported flags.
pub const USAGE: &str = include_str!("usage.txt");

/// The etcd flags that are accepted but have no effect.
const IGNORED_FLAGS: &str = "snapshot-count heartbeat-interval election-timeout max-snapshots \
    max-wals initial-election-tick-advance memory-mlock backend-bbolt-freelist-type \
    backend-batch-interval backend-batch-limit max-concurrent-streams grpc-keepalive-min-time \
    grpc-keepalive-interval grpc-keepalive-timeout socket-reuse-port socket-reuse-address \
    raft-read-timeout raft-write-timeout feature-gates pre-vote v2-deprecation enable-v2 \
    enable-pprof metrics logger log-outputs enable-log-rotation log-rotation-config-json \
    warning-unary-request-duration unsafe-no-fsync corrupt-check-time compact-hash-check-time \
    compact-hash-check-enabled initial-corrupt-check compaction-batch-limit \
    compaction-sleep-interval warning-apply-duration bootstrap-defrag-threshold-megabytes \
    downgrade-check-time snapshot-catchup-entries peer-skip-client-san-verification \
    enable-lease-checkpoint enable-lease-checkpoint-persist enable-distributed-tracing \
    distributed-tracing-address distributed-tracing-service-name distributed-tracing-instance-id \
    distributed-tracing-sampling-rate client-cert-file client-key-file discovery-fallback \
    discovery-proxy proxy-failure-wait proxy-refresh-interval proxy-dial-timeout \
    proxy-write-timeout proxy-read-timeout discovery-dial-timeout discovery-request-timeout \
    discovery-keepalive-time discovery-cert discovery-keepalive-timeout \
    discovery-insecure-transport discovery-insecure-skip-tls-verify discovery-key discovery-cacert \
    discovery-user discovery-password debug log-package-levels log-output enable-v2v3 \
    next-cluster-version-compatible txn-mode-write-with-shared-buffer stop-grpc-service-on-defrag \
    set-member-localaddr snapshot-catch-up-entries skip-client-san-verification";

/// The `ETCD_*` variables used by the scripts in Bitnami's container image, which are ignored here.
/// Those scripts also copy each `ETCD_CFG_*` variable into the config file.
const BITNAMI_ENV_VARS: &str = "CONF_FILE CONF_DIR DEFAULT_CONF_DIR BASE_DIR VOLUME_DIR BIN_DIR \
    TMP_DIR SNAPSHOTS_DIR SNAPSHOT_HISTORY_LIMIT INIT_SNAPSHOTS_DIR INIT_SNAPSHOT_FILENAME ON_K8S \
    NEW_MEMBERS_ENV_FILE DAEMON_USER DAEMON_GROUP ROOT_PASSWORD CLUSTER_DOMAIN ACTIVE_ENDPOINTS \
    START_FROM_SNAPSHOT DISASTER_RECOVERY PREUPGRADE_START_DELAY EXTRA_AUTH_FLAGS PID_FILE \
    DISABLE_STORE_MEMBER_ID DISABLE_PRESTOP";

/// Unsupported flags, with advice for the operator. Startup fails unless such a flag is empty or
/// has the harmless value shown after `=`.
const UNSUPPORTED_FLAGS: [(&str, &str); 2] = [
    (
        "cors=* host-whitelist=* ca-file peer-ca-file crl-file",
        "Ignoring it would weaken security. Remove it if you can do without it",
    ),
    (
        "discovery discovery-token discovery-endpoints discovery-srv discovery-srv-name proxy=off",
        "List the members in --initial-cluster",
    ),
];

#[derive(Default)]
pub struct Flags {
    values: BTreeMap<String, String>,
    /// The `KEY=VALUE` engine settings passed with `--quorate`.
    pub engine_settings: Vec<String>,
    pub ignored_flags: Vec<String>,
    /// The flags whose values were overridden by the config file.
    pub overridden_flags: Vec<String>,
}

fn is_bitnami_env_var(variable: &str) -> bool {
    let name = variable.strip_prefix("ETCD_");
    BITNAMI_ENV_VARS.split(' ').any(|known| Some(known) == name)
}

/// Parses a boolean in Go or YAML syntax.
fn parse_bool(text: &str) -> Option<bool> {
    match &*text.to_lowercase() {
        "true" | "t" | "1" | "yes" | "y" | "on" => Some(true),
        "false" | "f" | "0" | "no" | "n" | "off" => Some(false),
        _ => None,
    }
}

/// Converts an integer in another Go or YAML notation, such as `0x10` or `8.5e+09`, to plain
/// decimal digits.
fn normalize_integer(text: &str) -> Option<String> {
    let text = text.replace('_', "").to_lowercase();
    let radix = [("0x", 16), ("0o", 8), ("0b", 2)]
        .into_iter()
        .find_map(|(prefix, radix)| Some((text.strip_prefix(prefix)?, radix)));
    match radix {
        Some((digits, radix)) => Some(u64::from_str_radix(digits, radix).ok()?.to_string()),
        None => (text.parse::<f64>().ok())
            .filter(|number| number.fract() == 0.0)
            .map(|number| number.to_string()),
    }
}

fn supported_flags() -> impl Iterator<Item = &'static str> {
    USAGE
        .lines()
        .filter_map(|line| line.strip_prefix("  --")?.split(' ').next())
}

/// Returns each unsupported flag as `((name, harmless value), advice)`.
fn unsupported_flags() -> impl Iterator<Item = ((&'static str, &'static str), &'static str)> {
    UNSUPPORTED_FLAGS.into_iter().flat_map(|(names, advice)| {
        names
            .split(' ')
            .map(move |name| (name.split_once('=').unwrap_or((name, "")), advice))
    })
}

/// Returns a supported or rejected flag of which `name` is a likely misspelling.
fn suggest_similar_flag(name: &str) -> Option<&'static str> {
    let known = supported_flags().chain(unsupported_flags().map(|((name, _), _)| name));
    known
        .filter(|known| known.len() > 7)
        .find(|known| strsim::osa_distance(known, name) <= 2)
}

impl Flags {
    pub fn from_args_and_env(
        arguments: &[String],
        variables: impl Iterator<Item = (String, String)>,
    ) -> Result<Self, String> {
        let mut flags = Self::default();
        let mut arguments = arguments.iter().peekable();
        while let Some(argument) = arguments.next() {
            if argument == "--" && arguments.peek().is_none() {
                break;
            }
            let flag = argument.strip_prefix('-').ok_or_else(|| {
                format!("{argument:?} is neither a flag nor a command. See --help")
            })?;
            let (name, value) = flag
                .split_once('=')
                .map_or((flag, None), |(name, value)| (name, Some(value)));
            let name = name.trim_start_matches('-');
            let value = value.or_else(|| {
                arguments
                    .next_if(|next| !next.starts_with('-') || next.parse::<i64>().is_ok())
                    .map(String::as_str)
            });
            let needs_value = USAGE
                .split_once(&format!("  --{name} "))
                .is_some_and(|(_, rest)| !rest.starts_with(' '));
            let value = value
                .or((!needs_value).then_some("true"))
                .ok_or_else(|| format!("--{name} needs a value"))?;
            // If a flag is repeated, the last value wins.
            flags
                .values
                .remove(name.trim_start_matches("experimental-"));
            flags.set(&format!("--{name}"), name, value, true)?;
        }
        for (variable, value) in variables.filter(|(_, value)| !value.is_empty()) {
            // etcd has no such flags, so these variables are meant for other programs.
            let is_foreign = ["ETCD_SECRET", "ETCD_INSECURE"].contains(&&*variable);
            if variable.starts_with("etcd_") || is_bitnami_env_var(&variable) || is_foreign {
                flags.ignored_flags.push(variable);
            } else if variable == "QUORATE_SECRET_FILE" {
                flags.set(&variable, "secret", value.trim(), false)?;
            } else if let Some(name) = variable.strip_prefix("ETCD_") {
                // Unknown names are allowed, because other software also sets `ETCD_*` variables.
                flags.set(
                    &variable,
                    &name.to_lowercase().replace('_', "-"),
                    value.trim(),
                    false,
                )?;
            }
        }
        if let Some(path) = flags.get::<String>("config-file")? {
            let bytes = crate::tls::read(&path)?;
            flags
                .apply_config_file(&bytes)
                .map_err(|error| format!("{path}: {error}"))?;
        }
        flags.check_misnamed_settings().map(|()| flags)
    }

    /// Returns whether `ETCD_ROOT_PASSWORD` is set, which asks Bitnami's scripts to enable
    /// authentication.
    pub fn has_root_password(&self) -> bool {
        self.ignored_flags
            .iter()
            .any(|name| name == "ETCD_ROOT_PASSWORD")
    }

    /// Fails if an ignored setting looks like a misnamed config file or CA setting, and the real
    /// setting is missing.
    fn check_misnamed_settings(&self) -> Result<(), String> {
        let has_file = !self.get_str("config-file").is_empty();
        let unknown = || {
            let is_in_file = |name: &str| has_file && name.starts_with("ETCD_CFG_");
            (self.ignored_flags.iter())
                .filter(move |name| !is_bitnami_env_var(name) && !is_in_file(name))
        };
        let is_file = |name: &&String| name.to_uppercase().starts_with("ETCD_CONF");
        if let Some(name) = unknown().find(is_file).filter(|_| !has_file) {
            return Err(format!("{name} is unknown. Did you mean ETCD_CONFIG_FILE?"));
        }
        let is_guard = |name: &&String| {
            !name.contains("TOKEN")
                && name.to_uppercase().split('_').any(|word| {
                    [
                        "CA",
                        "CACERT",
                        "CAFILE",
                        "TRUSTED",
                        "AUTH",
                        "AUTHENTICATION",
                    ]
                    .contains(&word)
                })
        };
        for side in ["", "peer-"] {
            let [cert, authority] =
                ["cert-file", "trusted-ca-file"].map(|name| self.get_str(&format!("{side}{name}")));
            let is_auto = self.get_bool(&format!("{side}auto-tls"))? == Some(true);
            if let Some(name) = unknown()
                .find(is_guard)
                .filter(|_| (!cert.is_empty() || is_auto) && authority.is_empty())
            {
                return Err(format!(
                    "{name} is unknown. Did you mean --{side}trusted-ca-file?"
                ));
            }
        }
        Ok(())
    }

    /// Applies the config file. As in etcd, it overrides flags and environment variables.
    fn apply_config_file(&mut self, bytes: &[u8]) -> Result<(), String> {
        let before = self.values.clone();
        for entry in config_file::parse_entries(bytes)? {
            self.apply_config_entry(entry)?;
        }
        let differs = |(name, old): &(String, String)| {
            let new = &self.values[name];
            !old.is_empty()
                && new != old
                && (parse_bool(new).is_none() || parse_bool(new) != parse_bool(old))
        };
        let names = before.into_iter().filter(differs);
        self.overridden_flags = names.map(|(name, _)| format!("--{name}")).collect();
        Ok(())
    }

    fn apply_config_entry(&mut self, entry: Entry) -> Result<(), String> {
        let key = &entry.key;
        let name = entry.flag_name.trim_start_matches("experimental-");
        let matters = supported_flags().any(|known| known == name)
            || unsupported_flags().any(|((known, _), _)| known == name);
        let items = match entry.values {
            Some(items) => items,
            None if matters => return Err(format!("{key} needs a value, not a section")),
            None => Vec::new(),
        };
        let is_unclear = |item: &String| item.is_empty() || item.contains(',');
        match name {
            "config-file" => self.ignored_flags.push(entry.key),
            "quorate" => self.engine_settings.extend(items),
            // The flag is comma-separated, so such an item would allow unintended names.
            _ if name.contains("cert-allowed") && entry.is_list && items.iter().any(is_unclear) => {
                return Err(format!("{key} has an empty name, or one with a comma"));
            }
            _ => {
                let value = items.join(",");
                self.values.remove(name);
                let must_be_known = entry.is_in_tls_section && parse_bool(&value) != Some(false);
                self.set(key, name, &value, must_be_known)?;
            }
        }
        Ok(())
    }

    fn set(
        &mut self,
        shown: &str,
        name: &str,
        value: &str,
        must_be_known: bool,
    ) -> Result<(), String> {
        let name = name.trim_start_matches("experimental-");
        if name == "quorate" {
            self.engine_settings.push(value.to_owned());
        } else if supported_flags().any(|known| known == name) {
            if self
                .values
                .insert(name.to_owned(), value.to_owned())
                .is_some_and(|other| other != value)
            {
                return Err(format!(
                    "{shown} contradicts another setting of --{name}. Remove one"
                ));
            }
        } else if let Some(((_, harmless), advice)) =
            unsupported_flags().find(|((known, _), _)| *known == name)
        {
            let is_off = [value, harmless].map(parse_bool) == [Some(false); 2];
            if !value.is_empty() && !value.eq_ignore_ascii_case(harmless) && !is_off {
                return Err(format!("{shown} is not supported. {advice}"));
            }
        } else {
            match suggest_similar_flag(name) {
                _ if IGNORED_FLAGS.split(' ').any(|known| known == name) => {}
                Some(meant) => return Err(format!("{shown} is unknown. Did you mean --{meant}?")),
                None if must_be_known => return Err(format!("{shown} is unknown. See --help")),
                None => {}
            }
            self.ignored_flags.push(shown.to_owned());
        }
        Ok(())
    }

    /// Returns the value of a flag, or an empty string if it is not set.
    pub fn get_str(&self, name: &str) -> &str {
        assert!(supported_flags().any(|known| known == name), "{name}");
        self.values.get(name).map_or("", |text| text)
    }

    pub fn parse_value<T, E: Display>(
        &self,
        name: &str,
        parse: impl Fn(&str) -> Result<T, E>,
    ) -> Result<Option<T>, String> {
        let text = self.get_str(name);
        (!text.is_empty())
            .then(|| parse(text).or_else(|error| parse(&normalize_integer(text).ok_or(error)?)))
            .transpose()
            .map_err(|error| format!("--{name}={text}: {error}"))
    }

    pub fn get<T: FromStr<Err: Display>>(&self, name: &str) -> Result<Option<T>, String> {
        self.parse_value(name, str::parse)
    }

    pub fn get_list<T: FromStr<Err: Display>>(&self, name: &str) -> Result<Option<Vec<T>>, String> {
        self.parse_value(name, |text| {
            text.split_terminator(',').map(str::parse).collect()
        })
    }

    pub fn get_choice<T: Copy>(
        &self,
        name: &str,
        choices: &[(&str, T)],
    ) -> Result<Option<T>, String> {
        self.parse_value(name, |text| {
            let found = choices
                .iter()
                .find(|(word, _)| word.eq_ignore_ascii_case(text));
            let words: Vec<_> = choices.iter().map(|(word, _)| *word).collect();
            found
                .map(|(_, value)| *value)
                .ok_or(format!("use one of {}", words.join(", ")))
        })
    }

    pub fn get_bool(&self, name: &str) -> Result<Option<bool>, String> {
        self.parse_value(name, |text| parse_bool(text).ok_or("use true or false"))
    }
}
