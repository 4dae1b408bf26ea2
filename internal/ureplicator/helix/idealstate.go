package helix

import (
	"maps"
	"strconv"
	"strings"
)

// IdealState is the desired assignment of a resource: partition → instance → state. Record fields that Causeway does
// not know are preserved.
type IdealState struct {
	Record *Record
	// Version is the znode version at the time of the read. SetIdealState uses it for its compare-and-set.
	Version int32
}

// NewIdealState returns a CUSTOMIZED ideal state without assignments, in the format that uReplicator writes. partitions
// is the partition count. replicas is the maximum number of instances on which one partition may be ONLINE.
func NewIdealState(resource string, partitions, replicas int) *IdealState {
	s := &IdealState{Record: NewRecord(resource)}
	maps.Copy(s.Record.Simple, map[string]string{
		keyRebalanceMode: modeCustomized, keyIdealStateMode: modeCustomized, keyStateModelRef: OnlineOffline, keyFactory: DefaultFactory,
		keyReplicas: strconv.Itoa(replicas),
	})
	s.SetPartitions(partitions)
	return s
}

// Resource returns the name of the resource.
func (s *IdealState) Resource() string { return s.Record.ID }

// SetPartitions sets the partition count. It does not change any assignment.
func (s *IdealState) SetPartitions(n int) {
	s.Record.Simple[keyNumPartitions] = strconv.Itoa(n)
	s.Record.Simple[keyMaxPerInstance] = strconv.Itoa(n)
}

// Partitions returns the partition count, or 0 if the field is missing or invalid.
func (s *IdealState) Partitions() int {
	n, err := strconv.Atoi(s.Record.Simple[keyNumPartitions])
	if err != nil || n < 0 {
		return 0
	}
	return n
}

// Usable reports whether the ideal state uses CUSTOMIZED mode and the OnlineOffline state model. The controller ignores
// all other resources, including those with a blank record.
func (s *IdealState) Usable() bool {
	mode := s.Record.Simple[keyRebalanceMode]
	if mode == "" {
		mode = s.Record.Simple[keyIdealStateMode]
	}
	return strings.EqualFold(mode, modeCustomized) && s.Record.Simple[keyStateModelRef] == OnlineOffline
}

// Blank reports whether the record has no fields. A blank record is the placeholder for an unreadable znode.
func (s *IdealState) Blank() bool {
	return len(s.Record.Simple) == 0 && len(s.Record.Map) == 0 && len(s.Record.List) == 0
}

// Enabled reports whether the resource is enabled, which is the default.
func (s *IdealState) Enabled() bool { return enabled(s.Record) }

// Assign assigns a partition to one instance with the given state, replacing its previous assignments.
func (s *IdealState) Assign(partition, instance string, state State) {
	s.Record.Map[partition] = map[string]string{instance: string(state)}
}

// enabled reads the HELIX_ENABLED field of an ideal state or an instance config.
func enabled(r *Record) bool {
	v, ok := r.Simple[keyEnabled]
	return !ok || v == "" || r.flag(keyEnabled)
}

// stateModelRecord returns the OnlineOffline definition. It is the same one that Java controllers write at startup.
func stateModelRecord() *Record {
	r := NewRecord(OnlineOffline)
	r.Simple[keyInitialState] = string(Offline)
	r.List[keyStatePriority] = []string{string(Online), string(Offline), string(Dropped)}
	r.List[keyTransitionsOrder] = []string{"OFFLINE-ONLINE", "ONLINE-OFFLINE", "OFFLINE-DROPPED"}
	r.Map = map[string]map[string]string{
		"ONLINE.meta": {"count": "R"}, "OFFLINE.meta": {"count": "-1"}, "DROPPED.meta": {"count": "-1"},
		"ONLINE.next":  {string(Offline): string(Offline), string(Dropped): string(Offline)},
		"OFFLINE.next": {string(Online): string(Online), string(Dropped): string(Dropped)},
	}
	return r
}
