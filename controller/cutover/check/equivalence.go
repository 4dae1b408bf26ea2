package check

import (
	"slices"

	"github.com/causeway-mirror/causeway/controller/cutover/finding"
	"github.com/causeway-mirror/causeway/controller/cutover/observe"
)

// Equivalent reports why applications would find other records or keys in the mirrored topics of the target than on the
// source, apart from the lag. The package comment names the checks for topics without a copy, groups, ACLs and configs.
//
// The effects are those for a promote (Drained). A failover turns the findings into warnings (SourceLost). The status
// (package standby) and `causeway check` show them as conditions. A new rule in this list therefore reaches all four.
func Equivalent(observed *observe.Observation) finding.Set {
	return slices.Concat(
		RebuildsComplete(observed),
		Gaps(observed, finding.Fails),
		LogStarts(observed),
		SamePartitions(observed),
		Keys(observed),
	)
}
