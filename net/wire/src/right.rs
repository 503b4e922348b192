//! Kafka's operations and resources, of which rights are made.

/// The right to an operation on a resource.
pub type Right = (Resource, Operation);

macro_rules! operations {
    ($($(#[$doc:meta])* $name:ident = $code:literal $word:literal,)*) => {
        /// What a principal does to a resource.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        #[repr(i8)]
        pub enum Operation {
            $($(#[$doc])* $name = $code,)*
        }

        impl Operation {
            #[doc(hidden)]
            pub const EACH: &[Self] = &[$(Self::$name,)*];

            /// Kafka's name of it.
            #[must_use]
            pub fn name(self) -> &'static str {
                match self { $(Self::$name => $word,)* }
            }
        }
    };
}

operations! {
    /// Everything.
    All = 2 "ALL",
    /// Read records.
    Read = 3 "READ",
    /// Append records.
    Write = 4 "WRITE",
    /// Has no effect here: there is one topic.
    Create = 5 "CREATE",
    /// Delete consumer groups and their offsets.
    Delete = 6 "DELETE",
    /// Change voters, leadership, users and rules.
    Alter = 7 "ALTER",
    /// See how things are.
    Describe = 8 "DESCRIBE",
    /// Vote and replicate.
    ClusterAction = 9 "CLUSTER_ACTION",
    /// See the settings of the log.
    DescribeConfigs = 10 "DESCRIBE_CONFIGS",
    /// Change the settings of the log.
    AlterConfigs = 11 "ALTER_CONFIGS",
    /// Has no effect here: WRITE is enough.
    IdempotentWrite = 12 "IDEMPOTENT_WRITE",
}

impl Operation {
    /// The operation of this name, however it is spelt.
    #[doc(hidden)]
    #[must_use]
    pub fn find(word: &str) -> Option<Self> {
        let plain = |word: &str| word.replace('_', "").to_uppercase();
        let is_it = |one: &&Self| plain(one.name()) == plain(word);
        Self::EACH.iter().find(is_it).copied()
    }

    /// The operation with Kafka's number.
    #[must_use]
    pub fn of_code(code: i8) -> Option<Self> {
        Self::EACH.iter().copied().find(|one| *one as i8 == code)
    }

    /// A principal that may do one of these may do this as well.
    #[doc(hidden)]
    #[must_use]
    pub fn implied_by(self) -> &'static [Self] {
        match self {
            Self::Describe => &[Self::Read, Self::Write, Self::Delete, Self::Alter],
            Self::DescribeConfigs => &[Self::AlterConfigs],
            _ => &[],
        }
    }
}

/// What a right is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Resource {
    /// The quorum.
    Cluster,
    /// The log's topic.
    Topic,
}
