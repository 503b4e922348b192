//! An editable node configuration that lets tests override individual keys.

use std::fmt;

/// Configuration keys and values, in the order in which the keys were first set.
#[derive(Default)]
pub(crate) struct Settings(Vec<(String, String)>);

impl Settings {
    /// Applies `KEY=VALUE` settings, one per line, replacing any previous values.
    ///
    /// # Errors
    /// Returns an error if a non-blank line has no `=`.
    pub(crate) fn set(&mut self, lines: &str) -> Result<(), String> {
        for line in lines.lines().filter(|line| !line.trim().is_empty()) {
            let (key, value) = line
                .split_once('=')
                .ok_or_else(|| format!("{line:?} is not KEY=VALUE"))?;
            let new = (key.to_owned(), value.to_owned());
            match self.0.iter_mut().find(|(old, _)| old == key) {
                Some(old) => *old = new,
                None => self.0.push(new),
            }
        }
        Ok(())
    }

    /// Returns the value of `key`, if it is set.
    pub(crate) fn get(&self, key: &str) -> Option<&str> {
        let found = self.0.iter().find(|(found, _)| found == key);
        found.map(|(_, value)| &value[..])
    }

    /// Returns the `HOST:PORT` at which the listener `name` is reachable from this machine.
    pub(crate) fn listener_address(&self, name: &str) -> Option<String> {
        let listeners = self.get("listeners")?.split(',');
        let mut addresses =
            listeners.filter_map(|listener| listener.strip_prefix(name)?.strip_prefix("://"));
        let address = addresses.next()?;
        // A listener without a host binds to all interfaces.
        let host = if address.starts_with(':') {
            "127.0.0.1"
        } else {
            ""
        };
        Some(format!("{host}{address}"))
    }
}

/// Formats the settings as a configuration file, omitting keys with empty values.
impl fmt::Display for Settings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut there = self.0.iter().filter(|(_, value)| !value.is_empty());
        there.try_for_each(|(key, value)| writeln!(f, "{key}={value}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_value_replaces_the_old_one_and_an_empty_value_removes_the_key() {
        let mut settings = Settings::default();
        settings.set("a=1\nb=2\nc=3").unwrap();
        settings.set("b=x=y\n\na=").unwrap();
        assert_eq!(settings.to_string(), "b=x=y\nc=3\n");
        assert!(settings.set("no value").is_err());
    }

    #[test]
    fn listener_on_all_interfaces_is_reached_by_loopback() {
        let mut settings = Settings::default();
        settings.set("listeners=A://:1,B://[::1]:2").unwrap();
        assert_eq!(
            settings.listener_address("A").as_deref(),
            Some("127.0.0.1:1")
        );
        assert_eq!(settings.listener_address("B").as_deref(), Some("[::1]:2"));
        assert_eq!(settings.listener_address("C"), None);
    }
}
