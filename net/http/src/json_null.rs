//! Refuses `null` in the JSON of this API and of the commands.

/// Deserializes a condition or a TTL, which may be left out.
///
/// # Errors
/// Fails for `null`, because a caller that has failed to find the value would write without it.
pub fn not_null<'de, D, T>(deserializer: D) -> Result<Option<T>, D::Error>
where
    D: serde::Deserializer<'de>,
    T: serde::Deserialize<'de>,
{
    let text = "a condition or ttl_ms is null. Give it a value, or leave the member out";
    let value: Option<T> = serde::Deserialize::deserialize(deserializer)?;
    value
        .map(Some)
        .ok_or_else(|| serde::de::Error::custom(text))
}
