package coordination

import (
	"context"
	"errors"

	"github.com/causeway-mirror/causeway/internal/route"
)

// Coordinator is a controller's connection to the backend, for one route.
type Coordinator interface {
	RouteStore

	// Campaign takes part in leader election until ctx ends. It calls the function lead each time this controller
	// becomes the leader. The context of lead is canceled when leadership ends, and lead must then return promptly.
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
	Session string // its Process.Session, which distinguishes it from another process at the same address
}

// Endpoint is the published address of a worker's API.
type Endpoint struct {
	Address string // base URL
	Session string // the worker's session ID, which distinguishes it from another process at the same address
}

// ErrRefused means that the backend does not admit the process because of its configuration. A retry cannot help.
var ErrRefused = errors.New("the process was refused")

// ErrNotFailed means that Cluster.Reset changed nothing, because a partition is not in the state Failed.
var ErrNotFailed = errors.New("the partition is not in the ERROR state")

// Cluster is the state that the leader reads and writes during one term of leadership. After the term, writes fail with
// route.ErrNotLeader. Any write may also fail because the backend is unreachable.
type Cluster interface {
	// State returns the latest snapshot, which includes the leader's own writes. It does no I/O.
	State() *State
	// Changed returns a channel that is closed when State has a newer snapshot.
	Changed() <-chan struct{}
	// Create adds topics. If one of the topics already exists, it returns *route.ExistsError, and the other topics
	// may have been added.
	Create(ctx context.Context, topics ...Topic) error
	// Write replaces the assignment of each topic whose stored version still equals Topic.Version. If a version
	// differs, it returns route.ErrConflict. Some topics may then have been written, and State shows the other
	// writer's change.
	Write(ctx context.Context, topics []Topic) error
	// Drop removes each topic, with its pending commands and its partition pins. The workers stop the topic's partitions
	// and discard their state. The topic's settings are kept, because they include the pause state. Without the settings,
	// a paused partition would briefly be mirrored again before its worker stops.
	Drop(ctx context.Context, topics ...string) error
	// Drain sets Worker.Draining. It returns *route.NotFoundError if the worker has never joined.
	Drain(ctx context.Context, worker string, on bool) error
	// SetBalancing enables or disables partition moves.
	SetBalancing(ctx context.Context, on bool) error
	// Exclude adds topics to State.Excluded or removes them. It is idempotent.
	Exclude(ctx context.Context, on bool, topics ...string) error
	// Pin pins a partition to a worker, or unpins it if worker is empty. It is idempotent.
	Pin(ctx context.Context, p route.Partition, worker string) error
	// Configure changes the settings of a topic. It may call change more than once.
	Configure(ctx context.Context, topic string, change func(*route.TopicSettings)) error
	// Command stores an operator's command for a partition. The partition's current or next owner executes the command.
	// If another command is already pending, route.Command.Replaces decides which command is kept.
	Command(ctx context.Context, p route.Partition, c route.Command) error
	// Pending returns the commands that no worker has completed yet.
	Pending(ctx context.Context) ([]Command, error)
	// AwaitCommand waits until the partition has no pending command. If the worker rejected c, it returns the reason.
	AwaitCommand(ctx context.Context, p route.Partition, c route.Command) (rejection string, err error)
	// Reset moves partitions of a worker from the state Failed to Offline, and from there to their assigned state. If
	// any of the partitions is not in the state Failed, it resets none of them and returns ErrNotFailed.
	Reset(ctx context.Context, worker, topic string, partitions ...int32) error
}
