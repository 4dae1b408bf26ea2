package helix

import "github.com/causeway-mirror/causeway/internal/ureplicator/zkconn"

// These aliases name the types that appear in the methods of a Session.
type (
	// Stat is the metadata of a znode.
	Stat = zkconn.Stat
	// Event is a change that a watch reports.
	Event = zkconn.Event
	// Notify receives the Event of a watch.
	Notify = zkconn.Notify
	// Op is one operation of a multi-operation transaction.
	Op = zkconn.Op
	// OpError is the error of a single request.
	OpError = zkconn.OpError
	// MultiError is the error of a multi-operation transaction.
	MultiError = zkconn.MultiError
)

// AnyVersion makes a write unconditional.
const AnyVersion = zkconn.AnyVersion

// The errors of a Session's requests. Package zkconn describes them.
var (
	ErrNotFound   = zkconn.ErrNotFound
	ErrExists     = zkconn.ErrExists
	ErrBadVersion = zkconn.ErrBadVersion
	ErrNotEmpty   = zkconn.ErrNotEmpty
	ErrDenied     = zkconn.ErrDenied
	ErrTooLarge   = zkconn.ErrTooLarge
	ErrLost       = zkconn.ErrLost
	ErrExpired    = zkconn.ErrExpired
	ErrClosed     = zkconn.ErrClosed
)
