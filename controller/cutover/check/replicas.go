package check

import (
	"fmt"

	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/internal/status"
)

// SameDurability lists the topics whose copies have too few replicas. It omits a topic that one of the clusters lacks.
func SameDurability(observed *observe.Observation) (found finding.Set) {
	for _, name := range observed.Names() {
		if copied := observed.Target.Topics[observed.Topics[name].Target]; len(copied.Partitions) > 0 {
			found = append(found, EnoughReplicas(observed, name, copied.ReplicationFactor())...)
		}
	}
	return found
}

// EnoughReplicas compares the replication factor of a source topic with the one that its copy has, or would get. A lower
// number that the operator has chosen is no difference, just as an override of a topic config is none.
func EnoughReplicas(observed *observe.Observation, name string, onTarget int) (found finding.Set) {
	onSource := observed.Source.Topics[name].ProvenReplicas(observed.Source.Addresses)
	intended := observed.IntendedReplicas[name]
	if onTarget >= onSource || intended > 0 && onTarget >= intended {
		return nil
	}
	found.AddTopic(finding.Of(status.FewerReplicas), name, fmt.Sprintf("%d on {source}, and %d on {target}", onSource, onTarget))
	return found
}
