package coordination

import "context"

// Catalog stores one document for a whole deployment: the routes that were added at run time. It is safe for concurrent
// use.
type Catalog interface {
	// Read returns the document, or nil if none is stored. The result includes every update that completed before the call.
	Read(ctx context.Context) ([]byte, error)
	// Update replaces the document with compare-and-set. It may call change more than once.
	Update(ctx context.Context, change func(old []byte) ([]byte, error)) error
	// Changed receives a value when another process may have changed the document since the last Read.
	Changed() <-chan struct{}
}
