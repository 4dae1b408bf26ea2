package coordination

import (
	"context"

	"github.com/causeway-mirror/causeway/internal/control"
	"github.com/causeway-mirror/causeway/internal/route"
)

// Member is a worker's connection to the backend, for one route.
type Member interface {
	RouteStore

	// Run joins the cluster and calls h until ctx ends. Then it resets the partitions that another worker could take,
	// leaves, and returns nil. The caller stops the remaining partitions. Run waits for an unreachable backend and joins
	// again after a lost session. It returns an error if a retry cannot help, for example for a duplicate worker ID.
	Run(ctx context.Context, h Handler) error
	// Status does no I/O.
	Status() Membership
}

// Membership is the state of a Member.
type Membership struct {
	// Session identifies the time from one join to the next leave. It is empty while the worker has not joined.
	Session string
	// Reason explains why the worker has not joined, or why the backend is unreachable. It is empty otherwise.
	Reason string
}

// Handler is the worker as the backend sees it.
type Handler interface {
	// Transition returns when the partition is in the new state. The transitions are Offline→Online, Online→Offline,
	// and from Offline or Failed to Dropped, and Failed→Offline. An error puts the partition into Failed. Calls for
	// different partitions are concurrent. If ctx ends, the session is over and the result is ignored.
	Transition(ctx context.Context, p route.Partition, from, to string) error
	// Reset drains partitions at the end of a session, whatever their states are. No transition runs meanwhile. The
	// context has no deadline: the handler limits the time.
	Reset(ctx context.Context, partitions []route.Partition)
	// Suspend means that the backend is unreachable and may give the partitions to another worker. It must not block.
	Suspend()
	// Resume reverts Suspend. It must not block.
	Resume()
	// Configure receives the settings of all topics that have any, at the start of a session and after each change.
	// It may receive the same settings again. Calls do not overlap. The handler may keep the map but must not change it.
	Configure(settings map[string]control.Topic)
	// ServeCommands executes commands until ctx ends, which it does with the session. If it returns an error earlier,
	// the backend calls it again.
	ServeCommands(ctx context.Context, commands Commands) error
}

// Commands gives a worker the pending commands of all partitions, including those that other workers run.
type Commands interface {
	// Changed receives a value when Pending may have a new result, and once at the start.
	Changed() <-chan struct{}
	// Pending returns the pending commands, without those that Complete has removed. Calls must not overlap.
	Pending(ctx context.Context) ([]Command, error)
	// SaveFrom stores from as the command's From, so that the next worker does not repeat an interrupted reset. It
	// updates only c.Version. It returns control.ErrConflict if the command was replaced or removed.
	SaveFrom(ctx context.Context, c *Command, from control.Epoch) error
	// Complete removes a command. A rejection that is not empty is passed to Cluster.AwaitCommand. It returns
	// control.ErrConflict if the command was replaced.
	Complete(ctx context.Context, c Command, rejection string) error
}

// Command is a pending command.
type Command struct {
	control.Command

	Partition route.Partition
	Version   int32 // for compare-and-set
}
