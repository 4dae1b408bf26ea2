package helix

import "github.com/causeway-mirror/causeway/internal/zkconn"

// Stat and the other types below appear in the methods of a Session.
type (
	Stat       = zkconn.Stat
	Event      = zkconn.Event
	Notify     = zkconn.Notify
	Op         = zkconn.Op
	OpError    = zkconn.OpError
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
