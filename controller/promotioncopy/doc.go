// Package promotioncopy keeps a copy of a route's promotions in its lineage records (see package lineage). Package
// topicstate stores the promotions themselves.
//
// The lineage record of a target topic is on the target, but outside the state topic. It therefore still shows a
// promotion after the state was lost, truncated or restored from an older backup. Without it, the route would resume
// copying into a topic to which applications now write.
//
// A principal that may not use the lineage records has not written any. All methods except [Lineage.Record] therefore
// treat an authorization error like an empty set of records.
package promotioncopy
