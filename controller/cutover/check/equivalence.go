package check

import (
	"slices"

	"github.com/causeway-mirror/causeway/controller/cutover/finding"
	"github.com/causeway-mirror/causeway/controller/cutover/observe"
)

// Equivalent reports why applications would find other data on the target than on the source, apart from the lag. The
// effects are those for a promote.
func Equivalent(observed *observe.Observation) finding.Set {
	return slices.Concat(
		RebuildsComplete(observed),
		Gaps(observed, finding.Fails),
		LogStarts(observed),
		SamePartitions(observed),
		Keys(observed),
	)
}
