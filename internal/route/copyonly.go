package route

// CopyOnly is the reason why a topic is only a copy. It is empty if the target topic is a standby.
//
// A copy-only topic has the guarantees of the data path, its lag and its recovery point. It has no readiness and no
// cutover, because those compare one source log with one target log that only the mirror writes. The text completes the
// sentence "The topic is copy-only, because ...".
type CopyOnly string

// The reasons.
const (
	CopyOnlyShared       CopyOnly = "it is declared shared"
	CopyOnlyAtLeastOnce  CopyOnly = "it is delivered at least once"
	CopyOnlyDropsLoops   CopyOnly = "its route has loops: drop"
	CopyOnlyIrreversible CopyOnly = "its rename cannot be reversed"
	CopyOnlyMerged       CopyOnly = "several source partitions have one target partition"
)

// Copying holds the facts that decide whether a topic is a standby or only a copy.
type Copying struct {
	Shared       bool // the configuration says that other routes or producers write to the target topic
	AtLeastOnce  bool // the route writes without a producer ID
	DropsLoops   bool // the route has `loops: drop`
	Irreversible bool // the name of the target topic lacks a variable part of the source's name
	// Merged is true if the route copies other source topics into the target topic, or if the target topic has fewer
	// partitions than the source topic. The key partition_mismatch alone does not merge anything.
	Merged bool
}

// CopyOnly returns the first reason why the topic is only a copy, or "" for a standby. No other function decides that.
func (c Copying) CopyOnly() CopyOnly {
	switch {
	case c.Shared:
		return CopyOnlyShared
	case c.AtLeastOnce:
		return CopyOnlyAtLeastOnce
	case c.DropsLoops:
		return CopyOnlyDropsLoops
	case c.Irreversible:
		return CopyOnlyIrreversible
	case c.Merged:
		return CopyOnlyMerged
	}
	return ""
}
