package coordination

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/causeway-mirror/causeway/internal/route"
)

// The keys of a route, without the route's prefix. A key that ends in a slash is followed by a name.
const (
	// Versioned keys.
	keyLeader   = "leader"    // the session of the node whose term is current
	keyRoute    = "route"     // Route
	keyFrozen   = "frozen"    // present while partition moves are disabled
	keyMoved    = "moved"     // present while the state belongs to another name of the route; see rename.go
	keyTopic    = "topics/"   // storedTopic
	keySettings = "settings/" // route.TopicSettings
	keyExcluded = "excluded/" // present if an operator has removed the topic
	keyPins     = "pins/"     // by topic: partition → worker
	keyDraining = "draining/" // present while the worker is drained
	keyCommand  = "commands/" // by topic/partition: storedCommand

	// Plain keys. Worker IDs can be new at every start, so these keys must not leave anything in the store.
	keyWorker = "workers/" // storedWorker
	keyView   = "views/"   // by topic/worker: storedView
	keyReset  = "resets/"  // by topic/worker: the partitions that must leave the state Failed
)

// starting is a partition state that only the workers of this backend see. A worker reports it before its transition
// to Online, so that a later owner waits for that worker even if the transition has not finished.
const starting = "STARTING"

// storedTopic is the assignment of a topic. Partitions are grouped by worker, so that the largest topic fits into one
// record.
type storedTopic struct {
	Version    int32                         `json:"version"`
	Partitions int32                         `json:"partitions"`
	Origin     string                        `json:"origin,omitempty"`
	Assigned   map[string]map[string][]int32 `json:"assigned,omitempty"` // worker → state → partitions
}

func storeTopic(t Topic) *storedTopic {
	s := &storedTopic{
		Version:    t.Version,
		Partitions: t.Partitions,
		Origin:     t.Origin,
		Assigned:   map[string]map[string][]int32{},
	}
	for _, p := range slices.Sorted(maps.Keys(t.Assigned)) {
		for worker, state := range t.Assigned[p] {
			if s.Assigned[worker] == nil {
				s.Assigned[worker] = map[string][]int32{}
			}
			s.Assigned[worker][state] = append(s.Assigned[worker][state], p)
		}
	}
	return s
}

func (s storedTopic) topic(name string, shared singles) (Topic, error) {
	t := Topic{
		Name:       name,
		Partitions: s.Partitions,
		Origin:     s.Origin,
		Version:    s.Version,
		Assigned:   Assignment{},
	}
	if s.Partitions < 0 || s.Partitions > MaxPartitions {
		return t, fmt.Errorf("partitions: %d: must be 0 to %d", s.Partitions, MaxPartitions)
	}
	for worker, states := range s.Assigned {
		shared.addStates(t.Assigned, worker, states)
	}
	return t, nil
}

// singles holds the entries of assignments that have exactly one worker, by worker and state. Partitions share these
// maps, because a map for each partition would dominate the time and the memory that a large route needs.
type singles map[[2]string]map[string]string

// addStates adds the partition states of one worker to an assignment.
func (s singles) addStates(to Assignment, worker string, states map[string][]int32) {
	for state, partitions := range states {
		key := [2]string{worker, state}
		if s[key] == nil {
			s[key] = map[string]string{worker: state}
		}
		single := s[key]
		for _, p := range partitions {
			if to[p] == nil {
				to[p] = single
				continue
			}
			to[p] = maps.Clone(to[p])
			to[p][worker] = state
		}
	}
}

// storedWorker records that a worker takes part in a route. The worker is live while its session is in the roster.
type storedWorker struct {
	Session string `json:"session"` // empty after the worker has left the route
}

// storedView holds the states of one topic's partitions on one worker.
type storedView struct {
	Session string             `json:"session"`
	States  map[string][]int32 `json:"states"`
}

// storedCommand is the latest command for a partition.
type storedCommand struct {
	Version   int32             `json:"version"` // increases with each new command
	Fields    map[string]string `json:"fields"`  // see route.Command.Write
	Done      bool              `json:"done,omitempty"`
	Rejection string            `json:"rejection,omitempty"`
}

// pending returns the command unless it is done. A command that this release cannot read stays in the store for a
// worker of a newer release.
func (s *storedCommand) pending() (route.Command, bool) {
	if s == nil || s.Done {
		return route.Command{}, false
	}
	c, err := route.ReadCommand(s.Fields)
	return c, err == nil
}

func commandKey(p route.Partition) string {
	return keyCommand + p.Topic + "/" + strconv.Itoa(int(p.Partition))
}

// encode returns the JSON of a record. The record types contain only strings, numbers, maps and slices, and their
// floating-point numbers are validated, so encoding cannot fail.
func encode(record any) []byte {
	text, err := json.Marshal(record)
	if err != nil {
		panic(err)
	}
	return text
}
