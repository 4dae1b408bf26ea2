// Package topicconfig decides which configs a target topic needs, so that it does not delete data that its source
// topics still keep. It does not access Kafka.
//
// Policy.Desired returns the configs for a new target topic. Policy.Conflicts lists the configs of an existing target
// topic that differ from the source in a dangerous way. A topic with the desired configs has no conflict, unless an
// override causes the conflict. Policy.Changes returns what config sync must change on an existing topic, and a Record
// shows whether the route created that topic.
//
// Policy.Hold separates the changes that let a topic delete records earlier. A Holding has what the route must remember to
// decide on them later.
//
// A worker never changes a topic that has another writer. Policy.SharedConflicts lists the conflicts of such a topic, and
// Policy.Prerequisites lists those that keep the route from starting it.
//
// Overrides and exclusions are settings for the route's target cluster. The reverse direction has Policy.Reverse, and
// passes its source topics through Policy.WithoutStandbySettings, which uses the Original that the forward direction has
// stored.
//
// All inputs are effective values, as DescribeConfigs returns them for a topic: the broker has already resolved its
// defaults and their synonyms. BrokerDefaults does the same for a topic that does not exist yet. A key that is missing
// from an input is unknown to that broker, and is neither copied nor compared. Only a missing
// min.compaction.lag.ms of a target counts as 0.
package topicconfig
