package route

import (
	"cmp"
	"errors"
	"strconv"
	"strings"
	"time"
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
	From *ProducerEpoch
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

// ProducerEpoch is a producer ID and epoch of a partition. Within one epoch, the checkpoint only moves forward.
type ProducerEpoch struct {
	ProducerID int64
	Epoch      int16
}

// String returns id/epoch, which is also the stored format.
func (e ProducerEpoch) String() string {
	return strconv.FormatInt(e.ProducerID, 10) + "/" + strconv.Itoa(int(e.Epoch))
}

func parseEpoch(text string) (ProducerEpoch, error) {
	id, epoch, _ := strings.Cut(text, "/")
	n, err := strconv.ParseInt(id, 10, 64)
	m, err2 := strconv.ParseInt(epoch, 10, 16)
	if err = errors.Join(err, err2); err != nil {
		return ProducerEpoch{}, &InvalidError{
			Key:    fieldFrom,
			Value:  text,
			Reason: "must be a producer ID and an epoch, such as 4001/0",
		}
	}
	return ProducerEpoch{ProducerID: n, Epoch: int16(m)}, nil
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
		simple[fieldCommand] = commandReset
		simple[fieldTo] = c.To.String()
	}
	if c.From != nil {
		simple[fieldFrom] = c.From.String()
	}
}

// ReadCommand parses the fields that Write has stored. The error is an *InvalidError.
func ReadCommand(simple map[string]string) (Command, error) {
	var command Command
	switch text := simple[fieldCommand]; text {
	case commandRetry:
		return command, nil
	case commandReset:
	default:
		return command, &InvalidError{Key: fieldCommand, Value: text, Reason: "must be reset or retry"}
	}

	to, err := ParseOffsetSpec(simple[fieldTo])
	if err != nil {
		return command, err
	}
	command.To = &to
	if text, ok := simple[fieldFrom]; ok {
		from, err := parseEpoch(text)
		if err != nil {
			return command, err
		}
		command.From = &from
	}
	return command, nil
}

// OffsetSpec specifies an offset in a source partition: "earliest", "latest", "target" (see Target), an exact offset,
// or the first record at or after a time.
type OffsetSpec struct {
	text string // valid, and in the form that String returns; empty for "earliest"
}

// The keywords that specify the log start offset and the end offset.
const (
	OffsetEarliest = "earliest"
	OffsetLatest   = "latest"
)

// OffsetTarget is the keyword for resuming where the target partition ends. The worker finds the last record that was
// copied to the target, and continues with the next source record.
const OffsetTarget = "target"

// StartGroup returns the name in a start position of the form group:NAME. The name may contain colons. For other start
// positions, the name is empty.
func StartGroup(start string) (name string, found bool) {
	if name, found = strings.CutPrefix(start, "group:"); !found {
		return "", false
	}
	return name, true
}

// ParseOffsetSpec parses earliest, latest, target, an offset, or an RFC 3339 time. The error is an *InvalidError with
// the key "to".
func ParseOffsetSpec(text string) (OffsetSpec, error) {
	switch text {
	case OffsetEarliest:
		return OffsetSpec{}, nil
	case OffsetLatest, OffsetTarget:
		return OffsetSpec{text}, nil
	}

	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		if n < 0 {
			return OffsetSpec{}, &InvalidError{Key: "to", Value: text, Reason: "an offset must not be negative"}
		}
		return OffsetSpec{strconv.FormatInt(n, 10)}, nil
	}

	at, err := time.Parse(time.RFC3339, text)
	if err != nil {
		return OffsetSpec{}, &InvalidError{
			Key:    "to",
			Value:  text,
			Reason: "must be earliest, latest, target, an offset, or a time such as 2006-01-02T15:04:05Z",
		}
	}
	return OffsetSpec{at.Format(time.RFC3339Nano)}, nil
}

// String returns the format that ParseOffsetSpec accepts.
func (p OffsetSpec) String() string { return cmp.Or(p.text, OffsetEarliest) }

// Offset returns the offset if p specifies an exact offset.
func (p OffsetSpec) Offset() (at Offset, ok bool) {
	n, err := strconv.ParseInt(p.text, 10, 64)
	return Offset(n), err == nil
}

// IsTarget reports whether p is the keyword "target", which means: resume after the last record that the target
// partition has.
func (p OffsetSpec) IsTarget() bool { return p.text == OffsetTarget }

// Timestamp returns the timestamp for a ListOffsets request: -2 for "earliest", -1 for "latest", or Unix milliseconds
// for a time. It also returns -2 for an exact offset and for the keyword "target".
func (p OffsetSpec) Timestamp() int64 {
	const earliest, latest = -2, -1
	if at, err := time.Parse(time.RFC3339, p.text); err == nil {
		return max(at.UnixMilli(), 0) // negative timestamps have special meanings in ListOffsets
	}
	if p.text == OffsetLatest {
		return latest
	}
	return earliest
}
