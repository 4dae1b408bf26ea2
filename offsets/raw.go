package offsets

import (
	"context"

	"github.com/causeway-mirror/causeway/internal/route"
)

// Raw holds checkpoints and documents as their stored text, which need not have the current format.
type Raw struct {
	Checkpoints map[route.Partition][]byte
	Documents   Documents
}

// NewRaw returns a Raw without entries.
func NewRaw() Raw {
	return Raw{Checkpoints: map[route.Partition][]byte{}, Documents: Documents{}}
}

// RawStore gives the conversion of an older format access to a store. The stores of all backends implement it.
type RawStore interface {
	// ReadRaw returns all checkpoints and documents. The caller must not change the texts.
	ReadRaw(ctx context.Context) (Raw, error)
	// SwapRaw stores the entries of next. A nil text deletes its entry. It returns ErrConflict if a stored text differs
	// from the one in old. Each entry changes atomically, but after an error only some may have changed.
	SwapRaw(ctx context.Context, old, next Raw) error
}
