package route

import (
	"fmt"
	"regexp"
)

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
		"deleted":        {"stop", "halt"},
		"target_lost":    {"halt", "continue"},
		"foreign_writer": {"continue", "halt"},
		"oversized":      {"halt", "skip", "dead-letter", "raise"},
		"refused":        {"halt", "skip", "dead-letter"},
	}
}

// CopyAgainHint is the advice for a target topic that was recreated or has lost records. topic is the source topic.
func CopyAgainHint(routeName, topic string) string {
	return "to copy the missing records again, run " +
		CommandLine(routeName, "partitions reset --topic "+topic+" --to target")
}

// ResetCommand returns the command that resets a source partition, for an error message. to is the value of --to.
func ResetCommand(routeName string, p Partition, to string) string {
	return CommandLine(routeName, fmt.Sprintf("partitions reset --topic %s --partition %d --to %s", p.Topic, p.Partition, to))
}

// RemoveTopicCommand returns the command that removes a topic from a route, for an error message.
func RemoveTopicCommand(routeName, topic string) string {
	return CommandLine(routeName, "topics remove "+topic)
}

// KeepNameRule returns a rule that keeps the target topic of a source topic, for an error message.
func KeepNameRule(topic, target string) string {
	return "{match: '" + regexp.QuoteMeta(topic) + "', rename: '" + target + "'}"
}

// RenameRemedy tells an operator what to do about a configuration that gives a mirrored topic another target topic.
func RenameRemedy(id ID, topic, target string) string {
	if id.Direction == Reverse { // the rules name the topics of the forward direction
		return "restore the previous patterns and rules, or put " + KeepNameRule(target, topic) + " first in route.topics.rules"
	}
	routeName := id.Name
	return "to keep the target topic, put " + KeepNameRule(topic, target) + " first in route.topics.rules; " +
		"to copy the topic again under the new name, run " + RemoveTopicCommand(routeName, topic) +
		" with the previous rules in effect, reload the new rules, and run " + CommandLine(routeName, "topics add "+topic) +
		" and " + CommandLine(routeName, "partitions reset --topic "+topic+" --to target") +
		"; then delete the old copy, which a failback would take for a new topic"
}

// CommandLine returns a command in backquotes, for a message. It names the route unless the name is empty, because a
// deployment may have several. A command that only reads needs no route.
func CommandLine(routeName, args string) string {
	if routeName != "" {
		args += " --route " + routeName
	}
	return "`causeway " + args + "`"
}

// The values of route.delivery.
const (
	ExactlyOnce = "exactly-once"
	AtLeastOnce = "at-least-once"
)

// AtLeastOnceHint is the advice for a target on which exactly-once delivery is impossible.
const AtLeastOnceHint = "if the target cannot provide this, use --delivery at-least-once (route.delivery), " +
	"which can store records twice"
