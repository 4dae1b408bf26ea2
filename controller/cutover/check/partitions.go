package check

import (
	"cmp"
	"fmt"

	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/internal/status"
)

// SamePartitions lists the topics whose producers would choose other partitions for their keys on the target. It needs
// neither checkpoints nor the source. It assumes the count that the mirror is about to give a target topic.
func SamePartitions(observed *observe.Observation) (found finding.Set) {
	for _, name := range observed.Names() {
		topic := observed.Topics[name]
		onSource := cmp.Or(len(observed.Source.Partitions(name)), int(topic.Partitions))
		onTarget := len(observed.Target.Partitions(topic.Target))
		aboutToGrow := onTarget < onSource && observed.AddsPartitions
		if onSource > 0 && onTarget > 0 && onSource != onTarget && !aboutToGrow {
			found.AddTopic(finding.Of(status.PartitionCountsDiffer), name,
				fmt.Sprintf("%d on {source}, and %d on {target}", onSource, onTarget))
		}
	}
	return found
}
