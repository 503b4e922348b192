//! Reads times as people type them, and refuses those that could mean two moments.

use jiff::Timestamp;
use jiff::civil::{Date, DateTime, Time};
use jiff::tz::TimeZone;
use std::time::Duration;

const EXAMPLES: &str =
    "Write it as \"2027-01-31 14:05\", \"2027-01-31T14:05:00+01:00\", \"14:05 UTC\" or \"10m ago\"";

/// Formats milliseconds since the Unix epoch, in UTC. [`parse_time`] reads the result.
#[must_use]
pub fn format_time(unix_ms: i64) -> String {
    let time = Timestamp::from_millisecond(unix_ms);
    time.map_or_else(|_| unix_ms.to_string(), |time| format!("{time:.3}"))
}

pub(crate) fn now_ms() -> i64 {
    Timestamp::now().as_millisecond()
}

/// Reads a duration such as `7d` or `36 hours`.
///
/// # Errors
/// Returns a message for the user.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    let duration = humantime::parse_duration(text.trim()).ok();
    let duration = duration.filter(|duration| !duration.is_zero());
    duration.ok_or_else(|| "write a duration with its unit, such as 7d, 36h or 10m".to_owned())
}

/// Reads a past time, and returns it in milliseconds since the Unix epoch. A time without a zone is
/// local, and a time without a date is today's.
///
/// # Errors
/// Returns a message for the user.
pub fn parse_time(text: &str) -> Result<i64, String> {
    parse_time_at(text, Timestamp::now(), local_zone())
}

/// Returns the local time zone, or why it is not known. The library would fall back to UTC, which
/// shifts a restore by hours.
fn local_zone() -> Result<TimeZone, String> {
    TimeZone::try_system().or_else(|_| {
        let name = std::env::var_os("TZ").unwrap_or_default();
        match name.to_string_lossy().trim_start_matches(':') {
            "" | "UTC" | "Etc/UTC" | "GMT" | "Etc/GMT" => Ok(TimeZone::UTC),
            name => Err(format!(
                "TZ names the time zone {name:?}, which is misspelled or not installed. Add the \
                 offset from UTC to the time, as in \"2027-01-31T14:05:00+01:00\""
            )),
        }
    })
}

fn parse_time_at(
    text: &str,
    now: Timestamp,
    local_zone: Result<TimeZone, String>,
) -> Result<i64, String> {
    let time = parse_any_time(text.trim(), now, local_zone)?;
    if time > now {
        return Err(format!(
            "that is {time}, which is in the future. Check the date and the time zone"
        ));
    }
    Ok(time.as_millisecond())
}

fn parse_any_time(
    text: &str,
    now: Timestamp,
    local_zone: Result<TimeZone, String>,
) -> Result<Timestamp, String> {
    let unknown = || format!("this is no time, or it is ambiguous. {EXAMPLES}");
    let upper = text.to_ascii_uppercase();
    if upper == "NOW" {
        return Ok(now);
    }
    if upper.ends_with("AGO") {
        let before = parse_duration(&text[..text.len() - "ago".len()])?;
        return now.checked_sub(before).map_err(|_| unknown());
    }
    if let Some(seconds) = text.strip_prefix('@') {
        let seconds = seconds.parse().map_err(|_| unknown())?;
        return Timestamp::from_second(seconds).map_err(|_| unknown());
    }
    let with_offset = upper.replace(" +", "+").replace(" -", "-");
    if let Ok(time) = with_offset.parse() {
        return Ok(time);
    }
    let in_utc = ["UTC", "GMT", "Z"]
        .iter()
        .find_map(|zone| upper.strip_suffix(zone));
    let (civil, zone) = match in_utc {
        Some(civil) => (civil.trim(), Ok(TimeZone::UTC)),
        None => (&*upper, local_zone),
    };
    if !civil.contains(':') && civil.parse::<Date>().is_ok() {
        return Err(format!("a date alone has no time of day. {EXAMPLES}"));
    }
    // The parsers of civil times would ignore an offset or a zone.
    let is_plain = |part: &str| part.bytes().all(|byte| b"0123456789:.".contains(&byte));
    let time_of_day = civil.rsplit([' ', 'T']).next().unwrap_or_default();
    if !is_plain(time_of_day) || !time_of_day.contains(':') {
        return Err(unknown());
    }
    // People leave out the first zero of an hour.
    let padding = if time_of_day.find(':') == Some(1) {
        "0"
    } else {
        ""
    };
    let time: Time = (format!("{padding}{time_of_day}").parse()).map_err(|_| unknown())?;
    let zone = zone?;
    let date = match civil[..civil.len() - time_of_day.len()].trim_end_matches([' ', 'T']) {
        "" => now.to_zoned_datetime(zone.clone()).date(),
        date => date.parse().map_err(|_| unknown())?,
    };
    let local = zone.to_ambiguous_timestamp(DateTime::from_parts(date, time));
    local.unambiguous().map_err(|_| {
        "the clocks were changed then, so that time is ambiguous or does not exist. Add the \
         offset from UTC, such as +01:00"
            .to_owned()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<String, String> {
        let berlin = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap();
        let now: Timestamp = "2027-01-31T14:00:00Z".parse().unwrap();
        parse_time_at(text, now, Ok(berlin)).map(format_time)
    }

    #[test]
    fn usual_spellings_of_one_moment_are_equal() {
        for text in [
            "2027-01-31T08:05:00.000Z",
            "2027-01-31 09:05",
            " 2027-01-31t09:05:00 ",
            "2027-01-31 10:05:00 +0200",
            "2027-01-31 03:05-05:00",
            "2027-01-31 08:05 utc",
            "9:05",
            "08:05Z",
            "5h 55m ago",
            "355 minutes ago",
            "@1801382700",
        ] {
            assert_eq!(parse(text).unwrap(), "2027-01-31T08:05:00.000Z", "{text}");
        }
    }

    #[test]
    fn ambiguous_and_future_times_are_refused_with_their_reason() {
        for (text, reason) in [
            ("2027-01-30", "date alone"),
            ("01/02/2027 10:00", "ambiguous"),
            ("2027-01-30 10:00 CST", "ambiguous"),
            ("10:00+05:00", "ambiguous"),
            ("1005", "ambiguous"),
            ("2026-10-25 02:30", "clocks were changed"),
            ("2026-03-29 02:30", "clocks were changed"),
            ("15:01", "future"),
            ("10 ago", "unit"),
        ] {
            let error = parse(text).unwrap_err();
            assert!(error.contains(reason), "{text}: {error}");
        }
    }
}
