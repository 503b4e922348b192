//! Opens the moment that the flags name, and prints the warnings about that choice.

use crate::cli::args::MomentArgs;
use quorate_archive::{ArchiveError, Catalog, RestorePlan};

pub(super) fn read_catalog(args: &MomentArgs) -> Result<Catalog, ArchiveError> {
    let catalog = Catalog::read_by_id(&args.dir, args.archive_id, false)?;
    if let Some(warning) = catalog.earlier_archives_warning() {
        tracing::warn!("{warning}");
    }
    Ok(catalog)
}

pub(super) fn plan_moment<'a>(
    catalog: &'a Catalog,
    args: &MomentArgs,
) -> Result<RestorePlan<'a>, ArchiveError> {
    let plan = catalog.plan(args.moment(), args.chain)?;
    for warning in &plan.warnings {
        tracing::warn!("{warning}");
    }
    Ok(plan)
}
