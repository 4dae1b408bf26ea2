package helix

import (
	"errors"
	"fmt"
	"strings"
	"time"
)

// What the rules of Helix refuse; compare with errors.Is.
var (
	// ErrMalformed: a znode's bytes are no record. The error that wraps it names the fault.
	ErrMalformed = errors.New("malformed record")
	// ErrEmpty: a znode has no bytes where a record is expected.
	ErrEmpty = errors.New("empty record")
	// ErrDeposed: another controller has been elected since the guard's epoch.
	ErrDeposed = errors.New("no longer the leader")
	// ErrRefused: the operation's precondition does not hold; nothing was changed.
	ErrRefused = errors.New("refused")
	// ErrNotSetUp: the cluster or the instance lacks nodes that every peer requires.
	ErrNotSetUp = errors.New("not set up")
)

// isUnreadable says that a znode is there and holds nothing that could be understood. It is somebody else's fault, and no reason to stop.
func isUnreadable(err error) bool {
	return errors.Is(err, ErrMalformed) || errors.Is(err, ErrEmpty) || errors.Is(err, ErrDenied)
}

// MissingError says which nodes are missing. It is ErrNotSetUp.
type MissingError struct {
	What  string // "cluster mirrors", "instance worker-1"
	Paths []string
	Whole bool   // not a single one is there
	Root  string // the path below which the session lives, if not even that is there
}

func (e *MissingError) Error() string {
	if e.Root != "" {
		return fmt.Sprintf("%s is not set up: zookeeper has no path %s", e.What, e.Root)
	}
	return fmt.Sprintf("%s is not set up: missing %s", e.What, strings.Join(e.Paths, ", "))
}

// Is makes it ErrNotSetUp.
func (*MissingError) Is(target error) bool { return target == ErrNotSetUp }

// TakenError says that another process is alive under the instance's name.
type TakenError struct {
	Instance string
	Session  string        // of the other one
	Process  string        // as it says itself: <pid>@<host>; may be empty
	Waited   time.Duration // for its node to go
}

func (e *TakenError) Error() string {
	return fmt.Sprintf("instance %s is alive in another process (%s, session %s), also after %s: give each worker its own id",
		e.Instance, e.Process, e.Session, e.Waited)
}
