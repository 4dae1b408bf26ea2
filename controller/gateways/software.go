package gateways

import "regexp"

// What is known about client libraries, by the software name and version in their ApiVersions requests (KIP-511). KafkaJS,
// aiokafka, kafka-go and kafka-python 2.0 send none, so nothing is known about them. See also
// clientswitch.ValidatesPosition, which the gateway needs too.
var (
	// dropsTransactionRequests matches kafka-python. If version 3.0.13 cannot connect to its transaction coordinator, it
	// discards the request that it was about to send, and the application waits forever for the result.
	dropsTransactionRequests = regexp.MustCompile(`^kafka-python `)
	// negotiatesVersions matches the libraries that choose their request versions for each connection. sarama does so from
	// version 1.46, but it sends its own version only from 1.47. Earlier releases send "dev" or the application's version.
	negotiatesVersions = regexp.MustCompile(
		`^(apache-kafka-java|kgo) |^sarama v1\.(4[7-9]|[5-9]\d|\d{3})\.|^kafka-python [3-9]\.|rdkafka|^confluent-kafka-`,
	)
	// awaitsAssignment matches the libraries whose group members do not fetch between revoking their partitions and rejoining.
	awaitsAssignment = regexp.MustCompile(`^(apache-kafka-java|kgo|sarama) |^kafka-python [3-9]\.|rdkafka|^confluent-kafka-`)
)
