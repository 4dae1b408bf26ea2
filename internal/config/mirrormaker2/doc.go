// Package mirrormaker2 converts the configuration of MirrorMaker 2 (KIP-382) to a Causeway configuration with one route
// for each enabled replication flow.
//
// There is one conversion, which reads the properties of a dedicated cluster. The other inputs are translated first:
// Strimzi's KafkaMirrorMaker2 resource to the connectors that its operator creates (strimzi.go), and connectors to
// properties (connectors.go). The result for a resource is a values file of the Helm chart (chart.go).
//
// A chain of RegexRouter transformations becomes topics.rename and topics.rules (transforms.go). Either each selected
// topic then gets the same name as in MirrorMaker 2, or the resulting file is invalid.
//
// The conversion reads no other file and uses no network. Its result never contains a secret: each secret becomes a
// reference to an environment variable or a file. Every property is either converted or named in a Note.
//
// Where the releases of MirrorMaker 2 differ, the conversion follows Kafka 3.9.
package mirrormaker2
