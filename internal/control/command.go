package control

import (
	"errors"
	"strconv"
	"strings"
)

// Command is an operator's request for one partition: either reset its offset, or retry mirroring it. The worker that
// owns the partition executes the command once.
type Command struct {
	// To is the source offset from which mirroring continues after the reset. If To is nil, the worker only retries
	// mirroring the partition. An offset reset also causes such a retry.
	To *OffsetSpec
	// From is the partition's producer epoch before the offset reset. A worker sets From when it first attempts the
	// reset; until then From is nil. If the partition's current epoch differs from From, the reset has already been
	// applied.
	From *Epoch
}

// String returns a human-readable description.
func (c Command) String() string {
	if c.To == nil {
		return commandRetry
	}
	return commandReset + " to " + c.To.String()
}

// Replaces reports whether c takes the place of a pending command. A retry does not replace a pending reset, because a
// reset also retries the partition.
func (c Command) Replaces(pending Command) bool { return c.To != nil || pending.To == nil }

// Epoch is a producer ID and epoch of a partition. Within one epoch, the checkpoint only moves forward.
type Epoch struct {
	ProducerID int64
	Epoch      int16
}

// String returns id/epoch, which is also the stored format.
func (e Epoch) String() string {
	return strconv.FormatInt(e.ProducerID, 10) + "/" + strconv.Itoa(int(e.Epoch))
}

func parseEpoch(text string) (Epoch, error) {
	id, epoch, _ := strings.Cut(text, "/")
	n, err := strconv.ParseInt(id, 10, 64)
	m, err2 := strconv.ParseInt(epoch, 10, 16)
	if err = errors.Join(err, err2); err != nil {
		return Epoch{}, &InvalidError{Key: fieldFrom, Value: text, Reason: "must be a producer ID and an epoch, such as 4001/0"}
	}
	return Epoch{ProducerID: n, Epoch: int16(m)}, nil
}

// The field names and values of a stored command.
const (
	fieldCommand = "command"
	fieldTo      = "to"
	fieldFrom    = "from"

	commandReset = "reset"
	commandRetry = "retry"
)

// Write stores the command in the simple fields of a Helix ZNRecord, replacing any previous command.
func (c Command) Write(simple map[string]string) {
	delete(simple, fieldTo)
	delete(simple, fieldFrom)
	simple[fieldCommand] = commandRetry
	if c.To != nil {
		simple[fieldCommand], simple[fieldTo] = commandReset, c.To.String()
	}
	if c.From != nil {
		simple[fieldFrom] = c.From.String()
	}
}

// ReadCommand parses the fields that Write has stored. The error is an *InvalidError.
func ReadCommand(simple map[string]string) (Command, error) {
	var c Command
	switch text := simple[fieldCommand]; text {
	case commandRetry:
		return c, nil
	case commandReset:
	default:
		return c, &InvalidError{Key: fieldCommand, Value: text, Reason: "must be reset or retry"}
	}
	to, err := ParseOffsetSpec(simple[fieldTo])
	if err != nil {
		return c, err
	}
	c.To = &to
	if text, ok := simple[fieldFrom]; ok {
		from, err := parseEpoch(text)
		if err != nil {
			return c, err
		}
		c.From = &from
	}
	return c, nil
}
