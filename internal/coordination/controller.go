package coordination

import (
	"context"
	"errors"

	"github.com/causeway-mirror/causeway/internal/control"
	"github.com/causeway-mirror/causeway/internal/route"
)

// Coordinator is a controller's connection to the backend, for one route.
type Coordinator interface {
	RouteStore

	// Campaign takes part in leader election until ctx ends. It calls lead for each term that this controller wins.
	// The context of lead ends with the term, and lead must then return promptly.
	Campaign(ctx context.Context, lead func(ctx context.Context, c Cluster) error) error
	// Leader returns the current leader.
	Leader(ctx context.Context) (Leader, error)
	// Workers returns the endpoints of the live workers that serve an API, by worker ID.
	Workers(ctx context.Context) (map[string]Endpoint, error)
}

// Leader identifies the leading controller.
type Leader struct {
	ID      string // empty while there is no leader
	Address string // base URL of its API; empty if it has published none, like a uReplicator controller
}

// Endpoint is the published address of a worker's API.
type Endpoint struct {
	Address string // base URL
	Session string // the worker's Membership.Session, which distinguishes it from another process at the same address
}

// ErrNotFailed means that Cluster.Reset changed nothing, because a partition is not in the state Failed.
var ErrNotFailed = errors.New("the partition is not in the ERROR state")

// Cluster is the state that the leader reads and writes during one term. After the term, writes fail with
// control.ErrNotLeader. Any write may also fail because the backend is unreachable.
type Cluster interface {
	// State returns the latest snapshot, which includes the leader's own writes. It does no I/O.
	State() *State
	// Changed returns a channel that is closed when State has a newer snapshot.
	Changed() <-chan struct{}
	// Create adds topics. If one exists, it returns *control.ExistsError, and others may have been added.
	Create(ctx context.Context, topics ...Topic) error
	// Write replaces each topic that still has its Version. Otherwise it returns control.ErrConflict, some topics may
	// have been written, and State shows the other writer's change.
	Write(ctx context.Context, topics []Topic) error
	// Drop removes a topic with its commands, pins and its entry in Route.Topics. The workers stop and forget its
	// partitions. The settings stay: without them, a paused partition would resume until its worker has stopped it.
	Drop(ctx context.Context, topic string) error
	// Drain sets Worker.Draining. It returns *control.NotFoundError if the worker has never joined.
	Drain(ctx context.Context, worker string, on bool) error
	// SetBalancing enables or disables partition moves.
	SetBalancing(ctx context.Context, on bool) error
	// Exclude adds a topic to State.Excluded or removes it. It is idempotent.
	Exclude(ctx context.Context, topic string, on bool) error
	// Pin pins a partition to a worker, or unpins it if worker is empty. It is idempotent.
	Pin(ctx context.Context, p route.Partition, worker string) error
	// Configure changes the settings of a topic. It may call change more than once.
	Configure(ctx context.Context, topic string, change func(*control.Topic)) error
	// Command stores a command for the worker that runs the partition, now or later. If a command is pending,
	// control.Command.Replaces decides which of the two stays.
	Command(ctx context.Context, p route.Partition, c control.Command) error
	// AwaitCommand waits until the partition has no pending command. If the worker rejected c, it returns the reason.
	AwaitCommand(ctx context.Context, p route.Partition, c control.Command) (rejection string, err error)
	// Reset moves partitions of a worker from Failed to Offline, and from there to their assigned state. It resets all
	// of them, or none and returns ErrNotFailed.
	Reset(ctx context.Context, worker, topic string, partitions ...int32) error
}
