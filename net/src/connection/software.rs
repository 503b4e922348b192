//! The clients that need responses of their own, by their names in ApiVersions.

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Software {
    KafkaPython,
    Librdkafka,
    Other,
}

impl Software {
    /// A later request without a name changes nothing.
    pub(super) fn learn(&mut self, name: &str) {
        if name == "kafka-python" {
            *self = Self::KafkaPython;
        } else if name.contains("rdkafka") || name.starts_with("confluent-kafka") {
            *self = Self::Librdkafka;
        }
    }
}
