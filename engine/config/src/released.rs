//! Re-exports and deprecated functions that are kept for compatibility with release 0.2.0.

#[doc(hidden)]
pub use quorate_properties as properties;

#[allow(missing_docs)] // hidden where they are exported
pub(crate) mod formats {
    use crate::ServerConfig;
    use crate::format::{
        BackupSource, FirstVoters, FormatError, FormatRequest, Formatted, format_directory,
    };
    use quorate_storage::OFFSET_GAP;

    #[deprecated(note = "use `format_directory`")]
    pub fn format(
        config: &ServerConfig,
        request: FormatRequest<'_>,
    ) -> Result<Formatted, FormatError> {
        format_directory(config, request, &FirstVoters::Configured, None)
    }

    #[deprecated(note = "use `format_directory`")]
    pub fn format_with(
        config: &ServerConfig,
        request: FormatRequest<'_>,
        first: &FirstVoters,
    ) -> Result<Formatted, FormatError> {
        format_directory(config, request, first, None)
    }

    #[deprecated(note = "use `format_directory`")]
    pub fn format_from(
        config: &ServerConfig,
        request: FormatRequest<'_>,
        first: &FirstVoters,
        from: Option<BackupSource<'_>>,
    ) -> Result<Formatted, FormatError> {
        format_directory(config, request, first, from.map(|from| (from, OFFSET_GAP)))
    }
}
