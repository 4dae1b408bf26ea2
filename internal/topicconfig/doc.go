// Package topicconfig decides which configs a target topic needs in order to keep the data that its source topics
// keep. It performs no I/O.
//
// Policy.Desired returns the configs for a new target topic. Policy.Conflicts lists the dangerous differences of an
// existing one. A topic that has the desired configs has no conflict, unless an override causes it.
//
// All inputs are effective values, as DescribeConfigs returns them for a topic: the broker has already resolved its
// defaults and their synonyms. BrokerDefaults does the same for a topic that does not exist yet. A key that is missing
// from an input is unknown to that broker, and is neither copied nor compared.
package topicconfig
