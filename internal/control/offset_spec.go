package control

import (
	"strconv"
	"time"

	"github.com/causeway-mirror/causeway/internal/route"
)

// OffsetSpec specifies an offset in a source partition: "earliest", "latest", "target" (see Target), an exact offset,
// or the first record at or after a time.
type OffsetSpec struct {
	kind   specKind
	offset route.Offset
	at     time.Time
}

type specKind int8

const (
	specEarliest specKind = iota
	specLatest
	specOffset
	specTime
	specTarget
)

// The keywords that specify the log start offset and the end offset.
const (
	Earliest = "earliest"
	Latest   = "latest"
)

// Target is the keyword for resuming where the target partition ends. The worker finds the last record that was copied
// to the target, and continues with the next source record.
const Target = "target"

// ParseOffsetSpec parses earliest, latest, target, an offset, or an RFC 3339 time. The error is an *InvalidError with
// the key "to".
func ParseOffsetSpec(text string) (OffsetSpec, error) {
	switch text {
	case Earliest:
		return OffsetSpec{kind: specEarliest}, nil
	case Target:
		return OffsetSpec{kind: specTarget}, nil
	case Latest:
		return OffsetSpec{kind: specLatest}, nil
	}
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		if n < 0 {
			return OffsetSpec{}, &InvalidError{Key: "to", Value: text, Reason: "an offset must not be negative"}
		}
		return OffsetSpec{kind: specOffset, offset: route.Offset(n)}, nil
	}
	at, err := time.Parse(time.RFC3339, text)
	if err != nil {
		return OffsetSpec{}, &InvalidError{Key: "to", Value: text, Reason: "must be earliest, latest, target, an offset, or a time such as 2006-01-02T15:04:05Z"}
	}
	return OffsetSpec{kind: specTime, at: at}, nil
}

// String returns the format that ParseOffsetSpec accepts.
func (p OffsetSpec) String() string {
	switch p.kind {
	case specLatest:
		return Latest
	case specTarget:
		return Target
	case specOffset:
		return strconv.FormatInt(int64(p.offset), 10)
	case specTime:
		return p.at.Format(time.RFC3339Nano)
	case specEarliest:
	}
	return Earliest
}

// Offset returns the offset if p specifies an exact offset.
func (p OffsetSpec) Offset() (at route.Offset, ok bool) { return p.offset, p.kind == specOffset }

// IsTarget reports whether p is the keyword "target", which means: resume after the last record that the target
// partition has.
func (p OffsetSpec) IsTarget() bool { return p.kind == specTarget }

// Timestamp returns the timestamp for a ListOffsets request: -2 for "earliest", -1 for "latest", or Unix milliseconds
// for a time. It also returns -2 for an exact offset and for the keyword "target".
func (p OffsetSpec) Timestamp() int64 {
	const earliest, latest = -2, -1
	switch p.kind {
	case specLatest:
		return latest
	case specTime:
		return max(p.at.UnixMilli(), 0) // negative timestamps have special meanings in ListOffsets
	case specEarliest, specOffset, specTarget:
	}
	return earliest
}
