package connector

import (
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/mirror"
)

// risk is a reason why a running partition's records may be missing from the target, such as a hanging source
// transaction or a shorter retention on the target.
//
// A partition keeps copying while it has a risk, that is, while records may be missing from the target. Its status is
// degraded, with the risk as the reason. The API does not report the partition as caught up, and the readiness check
// treats it like a halted partition.
type risk struct {
	kind   string // the label of causeway_partitions_at_risk
	reason string
}

// risksOf returns the current risks of a partition. The caller may hold mu.
func (c *Connector) risksOf(p route.Partition) []risk {
	return slices.DeleteFunc([]risk{
		{"open_transaction", c.transactions.all()[p].risk},
		{"config_conflict", c.conflicts.Risk(p.Topic)},
	}, func(r risk) bool { return r.reason == "" })
}

// addRisks appends risks to a partition's status, after any risk that the lane has already reported. The risks replace
// the status reason only if the partition's state is mirroring.
func addRisks(s *PartitionStatus, risks []risk) {
	for _, r := range risks {
		s.Risk = strings.TrimPrefix(s.Risk+"; "+r.reason, "; ")
	}
	if len(risks) > 0 && s.State == string(mirror.Mirroring) {
		s.State, s.Reason = string(mirror.Degraded), s.Risk
	}
}
