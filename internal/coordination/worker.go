package coordination

import (
	"context"

	"github.com/causeway-mirror/causeway/internal/route"
)

// Member is a worker's connection to the backend, for one route.
type Member interface {
	RouteStore

	// Run joins the cluster and calls the handler h until ctx ends. It then releases the partitions that another worker
	// could take (see Handler.Reset), leaves the cluster, and returns nil. The caller stops the remaining partitions.
	// Run waits for an unreachable backend, and joins again after a lost session. It returns an error if a retry cannot
	// help, for example for a duplicate worker ID.
	Run(ctx context.Context, h Handler) error
	// Status returns the current state of the membership. It does no I/O.
	Status() Membership
}

// Membership is the state of a Member.
type Membership struct {
	// Session is the ID of the worker's current session, which lasts from joining the cluster until leaving it. It is
	// empty while the worker has not joined.
	Session string
	// Reason explains why the worker has not joined, or why the backend is unreachable. It is empty otherwise.
	Reason string
}

// Handler is the interface through which the coordination backend calls the worker.
type Handler interface {
	// Transition changes the state of a partition, and returns when the partition is in the new state. The transitions
	// are Offline→Online, Online→Offline, Offline→Dropped, Failed→Dropped and Failed→Offline. An error puts the
	// partition into the state Failed. Calls for different partitions are concurrent. If ctx ends, the session is over
	// and the result is ignored.
	Transition(ctx context.Context, p route.Partition, from, to string) error
	// Reset drains partitions at the end of a session, whatever their states are. No transition runs meanwhile. The
	// context has no deadline: the handler limits the time.
	Reset(ctx context.Context, partitions []route.Partition)
	// Suspend tells the worker that the backend is unreachable, and that its partitions may be reassigned to another
	// worker. It must not block.
	Suspend()
	// Resume tells the worker that the backend is reachable again after a call of Suspend. It must not block.
	Resume()
	// Configure receives the topic settings at the start of a session and after each change. Topics without settings
	// are omitted. It may receive the same settings again. Calls do not overlap. The handler may keep the map but must
	// not change it.
	Configure(settings map[string]route.TopicSettings)
	// ServeCommands executes commands until ctx is canceled at the end of the session. If it returns an error earlier,
	// the backend calls it again.
	ServeCommands(ctx context.Context, commands Commands) error
}

// Commands gives a worker the pending commands of all partitions, including those that other workers run.
type Commands interface {
	// Changed receives a value when Pending may have a new result, and once at the start.
	Changed() <-chan struct{}
	// Pending returns the commands that have not been completed yet. It must not be called concurrently.
	Pending(ctx context.Context) ([]Command, error)
	// SaveFrom saves the partition's current producer epoch in the stored command (field From). This prevents a
	// repeated offset reset: if the worker crashes after the reset, the next worker sees that the epoch has changed. In
	// the argument c, only the field Version is updated. SaveFrom returns route.ErrConflict if the command was
	// replaced or removed.
	SaveFrom(ctx context.Context, c *Command, from route.ProducerEpoch) error
	// Complete removes a command. If the worker rejected the command, the parameter rejection holds the reason, which
	// Cluster.AwaitCommand then returns. Complete returns route.ErrConflict if the command was replaced.
	Complete(ctx context.Context, c Command, rejection string) error
}

// Command is a pending command.
type Command struct {
	route.Command

	Partition route.Partition
	Version   int32 // for compare-and-set
}
