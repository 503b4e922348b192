//! Collects etcd's settings from arguments, variables and its YAML file, with Go's syntax.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::str::FromStr;
use yaml_rust2::Yaml;

/// It is also the list of the flags that count.
pub const USAGE: &str = include_str!("usage.txt");

/// Flags without an effect here.
const TUNING: &str = "snapshot-count heartbeat-interval election-timeout max-snapshots max-wals \
    initial-election-tick-advance memory-mlock backend-bbolt-freelist-type backend-batch-interval \
    backend-batch-limit max-concurrent-streams grpc-keepalive-min-time grpc-keepalive-interval \
    grpc-keepalive-timeout socket-reuse-port socket-reuse-address raft-read-timeout wal-dir \
    raft-write-timeout feature-gates pre-vote v2-deprecation enable-v2 \
    self-signed-cert-validity enable-pprof metrics logger log-outputs \
    enable-log-rotation log-rotation-config-json warning-unary-request-duration unsafe-no-fsync \
    corrupt-check-time compact-hash-check-time compact-hash-check-enabled initial-corrupt-check \
    compaction-batch-limit compaction-sleep-interval warning-apply-duration \
    bootstrap-defrag-threshold-megabytes downgrade-check-time snapshot-catchup-entries \
    peer-skip-client-san-verification enable-lease-checkpoint enable-lease-checkpoint-persist \
    enable-distributed-tracing distributed-tracing-address distributed-tracing-service-name \
    distributed-tracing-instance-id distributed-tracing-sampling-rate \
    client-cert-file client-key-file discovery-fallback discovery-proxy proxy-failure-wait \
    proxy-refresh-interval proxy-dial-timeout proxy-write-timeout proxy-read-timeout";

/// Flags that stop the start unless they are empty or have the value after `=`.
const REFUSED: [(&str, &str); 2] = [
    (
        "auto-tls=false peer-auto-tls=false client-crl-file peer-crl-file cipher-suites cors=* \
         host-whitelist=* client-cert-allowed-hostname peer-cert-allowed-cn ca-file peer-ca-file \
         peer-cert-allowed-hostname peer-client-cert-file peer-client-key-file \
         root-password crl-file",
        "Ignoring it would weaken security. Remove it if you can do without it",
    ),
    (
        "discovery discovery-token discovery-endpoints discovery-srv discovery-srv-name proxy=off",
        "Name the members in --initial-cluster",
    ),
];

#[derive(Default)]
pub struct Flags {
    values: BTreeMap<String, String>,
    /// The values of `--quorate`.
    pub engine: Vec<String>,
    pub ignored: Vec<String>,
}

fn counted() -> impl Iterator<Item = &'static str> {
    USAGE
        .lines()
        .filter_map(|line| line.strip_prefix("  --")?.split(' ').next())
}

/// Each with its harmless value and its advice.
fn refused() -> impl Iterator<Item = ((&'static str, &'static str), &'static str)> {
    REFUSED.into_iter().flat_map(|(names, advice)| {
        names
            .split(' ')
            .map(move |name| (name.split_once('=').unwrap_or((name, "")), advice))
    })
}

/// A flag that matters, and that `name` may mean.
fn similar(name: &str) -> Option<&'static str> {
    let known = counted().chain(refused().map(|((name, _), _)| name));
    known
        .filter(|known| known.len() > 7)
        .find(|known| strsim::osa_distance(known, name) <= 2)
}

impl Flags {
    pub fn read(
        arguments: &[String],
        variables: impl Iterator<Item = (String, String)>,
    ) -> Result<Self, String> {
        let (mut flags, mut arguments) = (Self::default(), arguments.iter().peekable());
        while let Some(argument) = arguments.next() {
            let flag = argument
                .strip_prefix('-')
                .ok_or_else(|| format!("{argument:?} is no flag and no command. See --help"))?;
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
            // The last of two arguments counts.
            flags.values.remove(name);
            flags.set(&format!("--{name}"), name, value, true)?;
        }
        for (variable, value) in variables.filter(|(_, value)| !value.is_empty()) {
            if variable.starts_with("etcd_") {
                flags.ignored.push(variable);
            } else if let Some(name) = variable.strip_prefix("ETCD_") {
                // Other programs set such variables, too.
                flags.set(
                    &variable,
                    &name.to_lowercase().replace('_', "-"),
                    value.trim(),
                    false,
                )?;
            }
        }
        if let Some(path) = flags.get::<String>("config-file")? {
            let text = String::from_utf8(crate::tls::read(&path)?)
                .map_err(|_| format!("{path} is not in UTF-8"))?;
            let documents = yaml_rust2::YamlLoader::load_from_str(&text)
                .map_err(|error| format!("{path}: {error}"))?;
            documents
                .iter()
                .try_for_each(|one| flags.set_all(one, ""))
                .map_err(|error| format!("{path}: {error}"))?;
        }
        flags.check_ignored().map(|()| flags)
    }

    /// An unknown variable may be meant as the missing file, or as the authority that TLS lacks.
    fn check_ignored(&self) -> Result<(), String> {
        let is_file = |name: &&String| name.to_uppercase().starts_with("ETCD_CONF");
        if let Some(name) = self.ignored.iter().find(is_file)
            && self.text("config-file").is_empty()
        {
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
                ["cert-file", "trusted-ca-file"].map(|name| self.text(&format!("{side}{name}")));
            if let Some(name) = self
                .ignored
                .iter()
                .find(is_guard)
                .filter(|_| !cert.is_empty() && authority.is_empty())
            {
                return Err(format!(
                    "{name} is unknown. Did you mean --{side}trusted-ca-file?"
                ));
            }
        }
        Ok(())
    }

    fn set_all(&mut self, section: &Yaml, prefix: &str) -> Result<(), String> {
        fn text(value: &Yaml) -> Result<String, String> {
            Ok(match value {
                Yaml::String(text) | Yaml::Real(text) => text.clone(),
                Yaml::Integer(number) => number.to_string(),
                Yaml::Boolean(is_set) => is_set.to_string(),
                Yaml::Array(all) => all
                    .iter()
                    .map(text)
                    .collect::<Result<Vec<_>, _>>()?
                    .join(","),
                Yaml::Null => String::new(),
                _ => return Err("expected a value, and no section".to_owned()),
            })
        }
        for (key, value) in section.as_hash().ok_or("expected lines of `name: value`")? {
            match &*text(key)? {
                _ if value.is_null() => {}
                "socket-options" => self.set_all(value, "socket-")?,
                "client-transport-security" => self.set_all(value, "")?,
                "peer-transport-security" => self.set_all(value, "peer-")?,
                key => {
                    let value = text(value).map_err(|error| format!("{key}: {error}"))?;
                    self.set(key, &format!("{prefix}{key}"), &value, !value.is_empty())?;
                }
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
            self.engine.push(value.to_owned());
        } else if counted().any(|known| known == name) {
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
            refused().find(|((known, _), _)| *known == name)
        {
            if !value.is_empty() && !value.eq_ignore_ascii_case(harmless) {
                return Err(format!("{shown} is not supported. {advice}"));
            }
        } else {
            match similar(name) {
                _ if TUNING.split(' ').any(|known| known == name) => {}
                Some(meant) => return Err(format!("{shown} is unknown. Did you mean --{meant}?")),
                None if must_be_known => return Err(format!("{shown} is unknown. See --help")),
                None => {}
            }
            self.ignored.push(shown.to_owned());
        }
        Ok(())
    }

    /// It is empty if the flag is not given.
    pub fn text(&self, name: &str) -> &str {
        assert!(counted().any(|known| known == name), "{name}");
        self.values.get(name).map_or("", |text| text)
    }

    pub fn parse<T, E: Display>(
        &self,
        name: &str,
        parse: impl FnOnce(&str) -> Result<T, E>,
    ) -> Result<Option<T>, String> {
        let text = self.text(name);
        (!text.is_empty())
            .then(|| parse(text))
            .transpose()
            .map_err(|error| format!("--{name}={text}: {error}"))
    }

    pub fn get<T: FromStr<Err: Display>>(&self, name: &str) -> Result<Option<T>, String> {
        self.parse(name, str::parse)
    }

    pub fn list<T: FromStr<Err: Display>>(&self, name: &str) -> Result<Option<Vec<T>>, String> {
        self.parse(name, |text| {
            text.split_terminator(',').map(str::parse).collect()
        })
    }

    pub fn choice<T: Copy>(&self, name: &str, choices: &[(&str, T)]) -> Result<Option<T>, String> {
        self.parse(name, |text| {
            let found = choices
                .iter()
                .find(|(word, _)| word.eq_ignore_ascii_case(text));
            let words: Vec<_> = choices.iter().map(|(word, _)| *word).collect();
            found
                .map(|(_, value)| *value)
                .ok_or(format!("use one of {}", words.join(", ")))
        })
    }

    pub fn switch(&self, name: &str) -> Result<Option<bool>, String> {
        self.choice(
            name,
            &[("true", true), ("false", false), ("1", true), ("0", false)],
        )
    }
}
