package queue

import (
	"errors"
	"fmt"

	"github.com/causeway-mirror/causeway/internal/route"
)

// Item is the data for a range of offsets. The ranges in a queue must be contiguous. If some offsets have no records,
// the caller must include them in the range of the next item.
type Item struct {
	First route.Offset
	Next  route.Offset // offset after the item; greater than First
	Data  []byte
	Hold  Holder // the buffer that contains Data; nil if it is not reference counted
}

// Holder is a reference-counted buffer, such as a slab.Slab.
type Holder interface {
	Retain(n int)
	Release()
}

func (i Item) retain() {
	if i.Hold != nil {
		i.Hold.Retain(1)
	}
}

func (i Item) release() {
	if i.Hold != nil {
		i.Hold.Release()
	}
}

var (
	// ErrFull means that the disk has no free space now. Nothing was stored, and the commit can be retried.
	ErrFull = errors.New("no space left")
	// ErrTooLarge means that a transaction can never fit, even into an empty queue.
	ErrTooLarge = errors.New("transaction too large for the queue")
	// ErrEmpty means that the queue has no item to read.
	ErrEmpty = errors.New("the queue is empty")
	// ErrBusy means that the queue is already open, or already has an open read transaction (Take).
	ErrBusy = errors.New("the queue is already in use")
	// ErrEnded means that the transaction was already committed or rolled back.
	ErrEnded = errors.New("the transaction has ended")
	// ErrClosed means that the queue was closed.
	ErrClosed = errors.New("the queue is closed")
	// ErrNotContiguous means that an item does not start where the previous one ends.
	ErrNotContiguous = errors.New("offsets are not contiguous")
)

// Corruption is a range of offsets whose items are corrupt on disk. Later items can still be taken.
type Corruption struct { //nolint:errname // also used as a plain value
	Path        string // the segment file
	Bytes       int64  // byte position in the file at which the corruption starts
	First, Next route.Offset
	Reason      string

	items int64 // number of lost items that must be subtracted from the queue's item count
}

// Error returns the file, the offsets and the reason.
func (c *Corruption) Error() string {
	return fmt.Sprintf("%s: offsets %d to %d are corrupt at byte %d: %s", c.Path, c.First, c.Next-1, c.Bytes, c.Reason)
}

// Kind is the type of a Notice.
type Kind string

// These are the kinds of Notice.
const (
	Started  Kind = "started"   // the queue has started to write to disk
	Drained  Kind = "drained"   // all items on disk were read and removed from the queue
	SetAside Kind = "set_aside" // the files do not match the checkpoint or cannot be read
	Corrupt  Kind = "corrupt"   // some items are corrupt
)

// Notice reports something that an operator should know.
type Notice struct {
	Kind        Kind
	Partition   route.Partition
	First, Next route.Offset // the affected offsets, excluding Next; route.NoOffset if unknown
	Path        string       // the corrupt file, or the original path of the files that were set aside
	Reason      string
}
