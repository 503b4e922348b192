//! Kafka's ACL operations and resource types.

/// A permission to perform an operation on a resource.
pub type Right = (Resource, Operation);

macro_rules! operations {
    ($($(#[$doc:meta])* $name:ident = $code:literal $word:literal,)*) => {
        /// An operation that ACL rules can allow or deny.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        #[repr(i8)]
        pub enum Operation {
            $($(#[$doc])* $name = $code,)*
        }

        impl Operation {
            /// All operations.
            pub const EACH: &[Self] = &[$(Self::$name,)*];

            /// Returns Kafka's name for the operation.
            #[must_use]
            pub fn name(self) -> &'static str {
                match self { $(Self::$name => $word,)* }
            }
        }
    };
}

operations! {
    /// All operations.
    All = 2 "ALL",
    /// Read records.
    Read = 3 "READ",
    /// Append records.
    Write = 4 "WRITE",
    /// Create topics. This has no effect, because there is only one topic.
    Create = 5 "CREATE",
    /// Delete consumer groups and their offsets.
    Delete = 6 "DELETE",
    /// Change voters, leadership, users and rules.
    Alter = 7 "ALTER",
    /// Read metadata and status.
    Describe = 8 "DESCRIBE",
    /// Vote and replicate.
    ClusterAction = 9 "CLUSTER_ACTION",
    /// See the settings of the log.
    DescribeConfigs = 10 "DESCRIBE_CONFIGS",
    /// Change the settings of the log.
    AlterConfigs = 11 "ALTER_CONFIGS",
    /// Produce idempotently. This has no effect, because WRITE is sufficient.
    IdempotentWrite = 12 "IDEMPOTENT_WRITE",
}

impl Operation {
    /// Looks up an operation by name, ignoring case and underscores.
    #[must_use]
    pub fn from_name(word: &str) -> Option<Self> {
        let plain = |word: &str| word.replace('_', "").to_uppercase();
        let is_it = |one: &&Self| plain(one.name()) == plain(word);
        Self::EACH.iter().find(is_it).copied()
    }

    /// Looks up an operation by its Kafka protocol code.
    #[must_use]
    pub fn of_code(code: i8) -> Option<Self> {
        Self::EACH.iter().copied().find(|one| *one as i8 == code)
    }

    /// Returns the operations whose permission implies this one.
    #[must_use]
    pub fn implied_by(self) -> &'static [Self] {
        match self {
            Self::Describe => &[Self::Read, Self::Write, Self::Delete, Self::Alter],
            Self::DescribeConfigs => &[Self::AlterConfigs],
            _ => &[],
        }
    }
}

/// The type of resource to which a permission applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Resource {
    /// The cluster as a whole.
    Cluster,
    /// The log's topic.
    Topic,
}
