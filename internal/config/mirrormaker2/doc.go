// Package mirrormaker2 converts the properties file of a dedicated MirrorMaker 2 cluster (KIP-382) to a Causeway
// configuration with one route for each enabled replication flow.
//
// The conversion reads no other file and uses no network. Its result never contains a secret: each secret becomes a
// reference to an environment variable or a file. Every property is either converted or named in a Note.
//
// Where the releases of MirrorMaker 2 differ, the conversion follows Kafka 3.9.
package mirrormaker2
