package connector

import (
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/mirror"
)

// riskKind names the check that found a risk. It is the kind label of causeway_partitions_at_risk.
type riskKind string

const (
	riskConfigConflict  riskKind = "config_conflict"  // the target topic may delete data earlier than the source
	riskOpenTransaction riskKind = "open_transaction" // the last stable offset has stalled below the log end offset
)

// allPartitions is the partition number of a risk that applies to a whole topic.
const allPartitions = -1

// risks records why the data of a partition is not safe on the target although the partition runs.
//
// A partition with a risk keeps copying. Its status is degraded with the risk as the reason, the API does not report it
// as caught up, and readiness counts it like a halted partition. The check that sets a risk must also clear it.
//
// The zero value is ready to use. The methods take no other lock, so callers may hold Connector.mu.
type risks struct {
	mu      sync.Mutex
	reasons map[route.Partition]map[riskKind]string
}

// setTopic sets the risk of one kind for all partitions of a source topic. An empty reason clears the risk.
func (r *risks) setTopic(kind riskKind, topic, reason string) {
	r.setPartition(kind, route.Partition{Topic: topic, Partition: allPartitions}, reason)
}

// setPartition is setTopic for one source partition.
func (r *risks) setPartition(kind riskKind, p route.Partition, reason string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if reason == "" {
		if delete(r.reasons[p], kind); len(r.reasons[p]) == 0 {
			delete(r.reasons, p)
		}
		return
	}
	if r.reasons == nil {
		r.reasons = map[route.Partition]map[riskKind]string{}
	}
	if r.reasons[p] == nil {
		r.reasons[p] = map[riskKind]string{}
	}
	r.reasons[p][kind] = reason
}

// of returns the risks of a partition, including those of its topic. It returns nil if there are none.
func (r *risks) of(p route.Partition) map[riskKind]string {
	r.mu.Lock()
	defer r.mu.Unlock()
	ofTopic, own := r.reasons[route.Partition{Topic: p.Topic, Partition: allPartitions}], r.reasons[p]
	if len(ofTopic)+len(own) == 0 {
		return nil
	}
	all := map[riskKind]string{}
	maps.Copy(all, ofTopic)
	maps.Copy(all, own)
	return all
}

// apply adds the risks of a partition to its status. A state other than mirroring keeps its own reason.
func (r *risks) apply(s *PartitionStatus) {
	found := r.of(s.Source)
	if found == nil {
		return
	}
	reasons := slices.Sorted(maps.Values(found))
	if s.Risk != "" { // the lane has reported a risk too
		reasons = slices.Insert(reasons, 0, s.Risk)
	}
	s.Risk = strings.Join(reasons, "; ")
	if s.State == string(mirror.Mirroring) {
		s.State, s.Reason = string(mirror.Degraded), s.Risk
	}
}
