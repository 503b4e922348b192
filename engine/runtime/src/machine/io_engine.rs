//! Chooses between io_uring and the thread-based engine, from `io.engine` and the host's
//! capabilities. This happens once, before anything on disk is touched.

use quorate_config::IoEngine;
use quorate_ring::{Engine, RingError};
use thiserror::Error;

/// The error returned when io_uring is required but unavailable.
#[derive(Debug, Error)]
#[error("{source}. With io.engine=auto or threads the node runs without io_uring, but more slowly")]
pub struct NoUring {
    /// The underlying error, including advice for the operator.
    source: RingError,
}

/// Selects the I/O engine, and warns if `Auto` falls back to threads.
///
/// # Errors
/// Fails if `Uring` is requested but unavailable. `Auto` also fails on unrelated errors, such as
/// running out of file descriptors.
pub fn choose(wanted: IoEngine) -> Result<Engine, NoUring> {
    match wanted {
        IoEngine::Threads => Ok(Engine::Threads),
        IoEngine::Uring | IoEngine::Auto => choose_from_probe_result(wanted, quorate_ring::probe()),
    }
}

fn choose_from_probe_result(
    wanted: IoEngine,
    probed: Result<(), RingError>,
) -> Result<Engine, NoUring> {
    let source = match probed {
        Ok(()) => return Ok(Engine::Uring),
        Err(source) => source,
    };
    let is_withheld = match &source {
        RingError::Forbidden { .. }
        | RingError::Unsupported { .. }
        | RingError::LockedMemory { .. } => true,
        // Linux 6.1 to 6.8 need contiguous memory for a ring, which a fragmented host may lack.
        RingError::Os(error) => error.kind() == std::io::ErrorKind::OutOfMemory,
    };
    if wanted == IoEngine::Auto && is_withheld {
        tracing::warn!(
            "{source}. The node continues with io.engine=threads, which is as durable but slower. \
             Set io.engine=threads to avoid this warning"
        );
        return Ok(Engine::Threads);
    }
    Err(NoUring { source })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn unsupported() -> Result<(), RingError> {
        Err(RingError::Unsupported { feature: "this" })
    }

    #[test]
    fn only_the_auto_engine_falls_back_to_threads_without_io_uring() {
        let auto = choose_from_probe_result(IoEngine::Auto, unsupported());
        assert_eq!(auto.unwrap(), Engine::Threads);
        let refused = choose_from_probe_result(IoEngine::Uring, unsupported()).unwrap_err();
        assert!(refused.to_string().contains("lacks this"), "{refused}");
        assert!(refused.to_string().contains("io.engine=auto"), "{refused}");
    }

    #[test]
    fn low_memlock_limit_falls_back_to_threads_only_with_auto() {
        let lacks_memory = || {
            let limit = 4096;
            let needed = 8192;
            Err(RingError::LockedMemory { limit, needed })
        };
        let auto = choose_from_probe_result(IoEngine::Auto, lacks_memory());
        assert_eq!(auto.unwrap(), Engine::Threads);
        let refused = choose_from_probe_result(IoEngine::Uring, lacks_memory()).unwrap_err();
        let told = refused.to_string();
        assert!(told.contains("4096") && told.contains("8192"), "{told}");
    }

    #[test]
    fn resource_exhaustion_is_not_mistaken_for_missing_io_uring() {
        let out_of_descriptors = std::io::Error::from_raw_os_error(libc::EMFILE);
        let refused = choose_from_probe_result(IoEngine::Auto, Err(out_of_descriptors.into()));
        assert!(refused.is_err());
    }

    #[test]
    fn lack_of_contiguous_memory_falls_back_to_threads() {
        let error = RingError::Os(std::io::Error::from_raw_os_error(libc::ENOMEM));
        assert_eq!(
            choose_from_probe_result(IoEngine::Auto, Err(error)).unwrap(),
            Engine::Threads
        );
    }

    #[test]
    fn thread_engine_does_not_probe_for_io_uring() {
        assert_eq!(choose(IoEngine::Threads).unwrap(), Engine::Threads);
        assert_eq!(
            choose_from_probe_result(IoEngine::Auto, Ok(())).unwrap(),
            Engine::Uring
        );
    }
}
