package clientswitch

import "regexp"

var validatesPosition = regexp.MustCompile(
	`^(apache-kafka-java|kgo) |^kafka-python [3-9]\.|(rdkafka[ -]|^confluent-kafka-(go|dotnet) )v?(2\.[1-9]|[3-9]\.)`,
)

// ValidatesPosition reports whether a library is known to track and validate the leader epoch of a consumer's position
// (KIP-320). software is Client.Software. librdkafka does so from version 2.1.
func ValidatesPosition(software string) bool {
	return validatesPosition.MatchString(software)
}
