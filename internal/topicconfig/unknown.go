package topicconfig

// Unknown returns the configs to assume for a source topic whose brokers cannot report configs (Kafka 0.10). The topic
// may be compacted or may have any retention, so the only safe target topic is one that never deletes a record.
func Unknown() map[string]string {
	return map[string]string{CleanupPolicy: "delete", RetentionMs: "-1", RetentionBytes: "-1"}
}

// UnknownHint describes the effect of Unknown for an operator.
const UnknownHint = "the source's Kafka version cannot report topic configs, so the target topic keeps all records; " +
	"set cleanup.policy and retention.ms on the topic, or beforehand in route.sync.configs.overrides"
