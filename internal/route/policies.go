package route

// DefaultDeadLetter is the default name of the topic for records that the target rejects. {topic} is replaced with the
// source topic.
const DefaultDeadLetter = "{topic}.dead-letter"

// Policies returns the valid values of each key under route.on in the configuration file. The first value is the
// default.
func Policies() map[string][]string {
	return map[string][]string{
		"truncated":      {"continue", "halt", "recopy"},
		"recreated":      {"continue", "halt", "recopy"},
		"diverged":       {"halt", "continue", "recopy"},
		"deleted":        {"halt", "stop"},
		"target_lost":    {"halt", "continue"},
		"foreign_writer": {"continue", "halt"},
		"oversized":      {"halt", "skip", "dead-letter", "raise"},
		"refused":        {"halt", "skip", "dead-letter"},
	}
}

// CopyAgainHint is the advice for a target topic that was recreated or has lost records. topic is the source topic.
func CopyAgainHint(topic string) string {
	return "to copy the missing records again, run `causeway partitions reset --topic " + topic + " --to target`"
}

// The values of route.delivery.
const (
	ExactlyOnce = "exactly-once"
	AtLeastOnce = "at-least-once"
)

// AtLeastOnceHint is the advice for a target on which exactly-once delivery is impossible.
const AtLeastOnceHint = "if the target cannot provide this, use --delivery at-least-once (route.delivery), which can store records twice"
