package state

import (
	"context"

	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/ownership"
	"github.com/causeway-mirror/causeway/offsets"
)

// Backend is the stored state of one route. The caller must be the route's leader.
type Backend struct {
	Cluster coordination.Cluster
	// Store is nil in a backup that omits the checkpoint store.
	Store Store
	// Owners is nil if no other route can write to the target.
	Owners *ownership.Table
	// Guard is required for an import into a running route. It is nil if the route is stopped.
	Guard Guard
}

// Store is a checkpoint store. The stores of all backends implement it.
type Store interface {
	offsets.Listable
	BeginAll(ctx context.Context, all []offsets.BeginRequest) error
}

// Guard performs those writes of an import that start, stop or position the partitions of a running route. The route
// and its clusters may have changed since the export, so the guard omits the entries that are no longer safe. Import
// calls the methods in this order.
type Guard interface {
	Exclude(ctx context.Context, topics []string) error
	// AddStore is not called for a snapshot without a checkpoint store.
	AddStore(ctx context.Context, contents *offsets.Contents) error
	// StoreAdded reports whether AddStore has accepted the checkpoint store of the snapshot.
	StoreAdded() bool
	AddTopics(ctx context.Context, topics []Topic) error
}

// Purpose selects the contents of a snapshot.
type Purpose int

const (
	// ForBackup omits the pending commands, and the settings that the leader has stored for itself.
	ForBackup Purpose = iota + 1
	// ForMigration omits the assignment, the pins and the draining workers, because worker IDs change with the backend.
	// It also omits BalancingOff: the topics arrive unassigned, and a leader does not rebalance while balancing is off.
	ForMigration
)

// source is the input of an export.
type source struct {
	Backend

	current *coordination.State
	purpose Purpose
}
