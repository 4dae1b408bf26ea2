package check

import (
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/internal/status"
)

// Keys lists the compacted partitions whose keys differ, and waits for the comparison of the suspect ones.
func Keys(observed *observe.Observation) (found finding.Set) {
	for _, p := range observed.Partitions {
		switch verdict, listed := observed.Keys[p]; {
		case verdict.Differing > 0:
			found.AddPartition(finding.Fails.On(status.KeysDiffer).UnlessAccepted(), p, verdict.Detail)
		case listed:
			found.AddPartition(finding.Waits.On(status.KeysNotCompared).UnlessAccepted(), p, verdict.Detail)
		}
	}
	return found
}
