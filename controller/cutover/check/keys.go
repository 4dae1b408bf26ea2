package check

import (
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/internal/status"
)

// Keys lists the compacted partitions whose keys differ, and the suspect ones that have not been compared.
func Keys(observed *observe.Observation) (found finding.Set) {
	for _, p := range observed.Partitions {
		switch verdict, listed := observed.Keys[p]; {
		case verdict.Differing > 0:
			found.AddPartition(finding.Of(status.KeysDiffer), p, verdict.Detail)
		case listed:
			found.AddPartition(finding.Of(status.KeysNotCompared), p, verdict.Detail)
		}
	}
	return found
}
