// Package writers lets the routes that write the same target topic agree on its configs.
//
// Deployments can share nothing but the target cluster, so each route publishes its [topicconfig.Need] there: as the
// metadata of a committed offset for the topic, in a consumer group of its own. Committed offsets have no
// compare-and-set, and two deployments can have the same route name and the same source cluster ID. The name of the
// group therefore has a random ID, which is stored in the route's state.
//
// A route publishes its need before it changes a topic, and config sync reads the needs after it has read the topic's
// configs. A route that sees another route's change therefore also sees the reason for it.
//
// docs/adr/023-config-and-acl-sync.md explains the design.
package writers
