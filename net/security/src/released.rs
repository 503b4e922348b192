//! Paths and functions of release 0.2.0 that the code no longer uses.

use crate::{Guard, NodeSettings, SecurityError};
use quorate_problems::Problems;
use std::sync::Arc;

#[doc(hidden)]
impl Guard {
    pub fn open(settings: NodeSettings, problems: Problems) -> Result<Arc<Self>, SecurityError> {
        Self::load(settings, problems, None)
    }
}
