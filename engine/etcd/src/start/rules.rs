//! Interprets the flags for authentication and membership changes.

use super::flags::Flags;
use crate::server::member::AuthAndMembershipSettings;
use crate::server::tokens::TokenProvider;
use std::time::Duration;

const BCRYPT_COST: u32 = 10;
const TOKEN_TTL_S: u32 = 300;

pub fn settings_from_flags(flags: &Flags) -> Result<AuthAndMembershipSettings, String> {
    let ttl = flags.get::<u32>("auth-token-ttl")?.filter(|ttl| *ttl > 0);
    let ttl = Duration::from_secs(ttl.unwrap_or(TOKEN_TTL_S).into());
    let tokens = flags.parse_value("auth-token", |text| TokenProvider::parse(text, ttl))?;
    let mut bcrypt_cost = flags.get("bcrypt-cost")?.unwrap_or(BCRYPT_COST);
    if !(4..=31).contains(&bcrypt_cost) {
        tracing::warn!(
            "--bcrypt-cost is outside the range 4 to 31, so {BCRYPT_COST} is used instead"
        );
        bcrypt_cost = BCRYPT_COST;
    }
    Ok(AuthAndMembershipSettings {
        token_provider: tokens.unwrap_or(TokenProvider::Simple(ttl)),
        bcrypt_cost,
        learners_max: flags.get("max-learners")?.unwrap_or(1),
        has_strict_reconfig_check: flags.get_bool("strict-reconfig-check")?.unwrap_or(true),
    })
}
