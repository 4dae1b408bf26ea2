package helix

import (
	"errors"
	"fmt"
	"strings"
	"time"
)

// Errors of the Helix protocol. Compare them with errors.Is.
var (
	// ErrMalformed means that the data of a znode is not a valid record. The wrapping error gives the reason.
	ErrMalformed = errors.New("malformed record")
	// ErrEmpty means that a znode that should contain a record has no data.
	ErrEmpty = errors.New("empty record")
	// ErrDeposed means that a leader's write failed because another controller has since been elected.
	ErrDeposed = errors.New("no longer the leader")
	// ErrRejected means that a precondition of the operation is not met. Nothing was changed.
	ErrRejected = errors.New("operation rejected")
	// ErrNotSetUp means that some required Helix znodes of the cluster or the instance are missing.
	ErrNotSetUp = errors.New("not set up")
)

// isUnreadable reports whether a znode exists but is malformed, empty or protected by an ACL. Another client wrote such
// a znode, so callers skip it and continue.
func isUnreadable(err error) bool {
	return errors.Is(err, ErrMalformed) || errors.Is(err, ErrEmpty) || errors.Is(err, ErrDenied)
}

// MissingError lists required znodes that do not exist. It matches ErrNotSetUp.
type MissingError struct {
	Subject    string // for example "cluster mirrors" or "instance worker-1"
	Paths      []string
	AllMissing bool   // none of the required znodes exists
	Root       string // the session's chroot; set only if the chroot is missing too
}

func (e *MissingError) Error() string {
	if e.Root != "" {
		return fmt.Sprintf("%s is not set up: ZooKeeper path %s does not exist", e.Subject, e.Root)
	}
	return fmt.Sprintf("%s is not set up: missing %s", e.Subject, strings.Join(e.Paths, ", "))
}

// Is reports whether target is ErrNotSetUp.
func (*MissingError) Is(target error) bool { return target == ErrNotSetUp }

// InstanceInUseError means that another live process is using the instance name.
type InstanceInUseError struct {
	Instance string
	Session  string        // session ID of the other process
	Process  string        // <pid>@<host> as reported by the other process; may be empty
	Waited   time.Duration // how long this process waited for the live instance znode to expire
}

func (e *InstanceInUseError) Error() string {
	return fmt.Sprintf("instance %s is still in use by another process (%s, session %s) after waiting %s: give each worker its own id",
		e.Instance, e.Process, e.Session, e.Waited)
}
