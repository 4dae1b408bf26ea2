package batch

import (
	"encoding/binary"
	"fmt"

	"github.com/causeway-mirror/causeway/internal/route"
)

// CorruptError reports an invalid field in a batch. Fetching the batch again may help. The caller must not continue
// with the data after it.
type CorruptError struct {
	Offset route.Offset // base offset from the header; NoOffset if the batch is too short
	Field  string       // field name from the protocol documentation, or a part of the batch
	Value  any          // the invalid value; nil if there is no single value
	Reason string       // why the value is invalid
	Err    error        // the codec's error; may be nil
}

// Error names the field, its value and the reason.
func (e *CorruptError) Error() string {
	text := fmt.Sprintf("corrupt batch at offset %d: %s", e.Offset, e.Field)
	if e.Value != nil {
		text += fmt.Sprintf(" %v", e.Value)
	}
	text += ": " + e.Reason
	if e.Err != nil {
		text += ": " + e.Err.Error()
	}
	return text
}

// Unwrap returns the codec's error.
func (e *CorruptError) Unwrap() error { return e.Err }

// corrupt returns a *CorruptError for b, which may be incomplete.
func corrupt(b []byte, field string, value any, reason string) *CorruptError {
	offset := route.NoOffset
	if len(b) >= lengthAt {
		offset = route.Offset(binary.BigEndian.Uint64(b))
	}
	return &CorruptError{Offset: offset, Field: field, Value: value, Reason: reason}
}
