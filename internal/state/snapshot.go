package state

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/format"
	"github.com/causeway-mirror/causeway/internal/ownership"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// Snapshot is the stored state of one route. It omits the records that the processes write again when they start.
type Snapshot struct {
	Version  int       `json:"v"`
	Format   int       `json:"format"` // format.Current; see convert.Backup for the others
	Route    string    `json:"route"`
	Time     time.Time `json:"time"`
	Topics   []Topic   `json:"topics"`
	Excluded []string  `json:"excluded"`
	Draining []string  `json:"draining"`
	// BalancingOff is true if an operator has disabled partition moves.
	BalancingOff bool `json:"balancing_off,omitempty"`

	// Name is the name of the route in commands.
	Name      string          `json:"name,omitempty"`
	Direction route.Direction `json:"direction,omitempty"`
	// Definition is set if the route was added at run time. Import ignores it: the client adds the route first.
	Definition *route.Spec `json:"definition,omitempty"`
	// Settings holds the settings that are not in Topics, such as the pause of the route.
	Settings map[string]route.TopicSettings `json:"settings,omitempty"`
	// Store holds the checkpoints and all tables, including the promotions. It is nil in a backup from ZooKeeper.
	Store *offsets.Contents `json:"store,omitempty"`
	// Ownership holds the route's entries in the owner records, if Store is set.
	Ownership ownership.Exported `json:"ownership,omitempty"`
	// Commands holds the pending commands. A backup omits them, because an offset reset must not be repeated.
	Commands map[route.Partition]route.Command `json:"-"`
}

// ID identifies the direction that the snapshot was taken from.
func (s *Snapshot) ID() route.ID { return route.ID{Name: s.Name, Direction: s.Direction} }

// Topic is one topic of a snapshot.
type Topic struct {
	Topic      string           `json:"topic"`
	Partitions int32            `json:"partitions"`
	Origin     string           `json:"origin,omitempty"` // see coordination.Topic
	Owners     map[int32]string `json:"owners"`
	Off        []int32          `json:"off,omitempty"` // blacklisted partitions
	// Pins maps each partition that an operator has moved manually to the worker that the operator chose.
	Pins map[int32]string `json:"pins,omitempty"`
	// Settings holds the pauses and limits that operators have set. It is nil if there are none.
	Settings *route.TopicSettings `json:"settings,omitempty"`
}

// kind is one kind of state, with all operations on it.
type kind struct {
	// only limits the export to one purpose. The zero value means every purpose.
	only Purpose
	// export fills the kind's fields of a snapshot.
	export func(ctx context.Context, from source, into *Snapshot) error
	// validate checks the fields of a snapshot that a client has sent. It may be nil.
	validate func(s *Snapshot) error
	// subtract implements Snapshot.Without. It replaces fields of s, and does not modify their old values. It is nil
	// if the kind cannot conflict in a migration.
	subtract func(s, existing *Snapshot) error
	// add writes the entries that the backend lacks.
	add func(ctx context.Context, to Backend, s *Snapshot) error
	// lastIfStopped postpones add to the end of an import into a stopped route.
	lastIfStopped bool
}

// kinds lists every kind of state, in the order of an import. A partition starts as soon as its topic is stored. The
// topics therefore follow the pauses, the exclusions, the promotions and the checkpoints.
//
// In a stopped route, the checkpoints come last instead. If an operator starts the mirror after an interrupted
// migration, no partition resumes from a checkpoint while another part of the state is missing.
func kinds() []kind {
	return []kind{
		{export: exportSettings, validate: validateSettings, subtract: subtractSettings, add: addSettings},
		{export: exportExclusions, validate: validateExclusions, subtract: subtractExclusions, add: addExclusions},
		{only: ForBackup, export: exportBalancing, add: addBalancing},
		{only: ForMigration, export: exportCommands, subtract: subtractCommands, add: addCommands},
		{export: exportStore, subtract: subtractStore, add: addStore, lastIfStopped: true},
		{export: exportOwners, add: addOwners},
		{export: exportTopics, validate: validateTopics, subtract: subtractTopics, add: addTopics},
	}
}

// Export reads the state of a route. current is a result of from.Cluster.State. The caller fills the fields that
// describe the snapshot: Route, Name, Time and Definition.
func Export(ctx context.Context, from Backend, current *coordination.State, purpose Purpose) (*Snapshot, error) {
	snapshot := &Snapshot{Version: format.Version, Format: format.Current}
	for _, k := range kinds() {
		if k.only != 0 && k.only != purpose {
			continue
		}
		if err := k.export(ctx, source{Backend: from, current: current, purpose: purpose}, snapshot); err != nil {
			return nil, err
		}
	}
	return snapshot, nil
}

// Import adds a snapshot to a route, and replaces no stored value. It can be repeated after an error. For a stopped
// route, the snapshot must be a result of Without.
func Import(ctx context.Context, to Backend, snapshot *Snapshot) error {
	var first, last []kind
	for _, k := range kinds() {
		if k.lastIfStopped && to.Guard == nil {
			last = append(last, k)
		} else {
			first = append(first, k)
		}
	}

	for _, k := range slices.Concat(first, last) {
		if err := k.add(ctx, to, snapshot); err != nil {
			return err
		}
	}
	return nil
}

// Validate returns *route.InvalidError if the snapshot is invalid.
func (s *Snapshot) Validate() error {
	if s.Version != format.Version {
		return &route.InvalidError{Key: "v", Value: s.Version, Reason: fmt.Sprintf("must be %d", format.Version)}
	}
	for _, k := range kinds() {
		if k.validate == nil {
			continue
		}
		if err := k.validate(s); err != nil {
			return err
		}
	}
	return nil
}

// ErrDifferent means that the destination of a migration already has state that the snapshot does not have.
var ErrDifferent = errors.New("it already holds different state; " +
	"use an unused coordination.name, coordination.cluster and offsets.group, or state directory")

// Without returns the snapshot without the entries that an interrupted migration has already copied. It returns
// ErrDifferent if existing has any other entry. Both snapshots must have been exported with ForMigration.
func (s *Snapshot) Without(existing *Snapshot) (*Snapshot, error) {
	missing := *s
	for _, k := range kinds() {
		if k.subtract == nil {
			continue
		}
		if err := k.subtract(&missing, existing); err != nil {
			return nil, err
		}
	}
	return &missing, nil
}
