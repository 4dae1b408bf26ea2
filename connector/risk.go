package connector

import (
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/mirror"
)

// risk is a reason why the data of a partition is not safe on the target although the partition may run.
//
// A partition with a risk keeps copying. Its status is degraded with the risk as the reason, the API does not report it
// as caught up, and readiness counts it like a halted partition.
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

// addRisks adds risks to a status, after the one that its lane may have reported. A state other than mirroring keeps
// its own reason.
func addRisks(s *PartitionStatus, risks []risk) {
	for _, r := range risks {
		s.Risk = strings.TrimPrefix(s.Risk+"; "+r.reason, "; ")
	}
	if len(risks) > 0 && s.State == string(mirror.Mirroring) {
		s.State, s.Reason = string(mirror.Degraded), s.Risk
	}
}
