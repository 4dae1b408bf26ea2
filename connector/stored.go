package connector

import (
	"context"
	"errors"
	"fmt"
	"maps"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// storeError is why something could not be read or stored. A store that is out of reach is waited for; all else must be mended by somebody.
func storeError(what string, err error) error {
	err = fmt.Errorf("%s: %w", what, err)
	if errors.Is(err, offsets.ErrUnavailable) {
		return err
	}
	return &haltError{err}
}

// load reads the checkpoints of a topic's partitions. One that can't be read halts its own partition, which is told and left out of t.parts,
// and no other.
func (c *Connector) load(ctx context.Context, t *pair, keys []route.Partition) (map[route.Partition]offsets.Checkpoint, error) {
	known, err := c.deps.Store.Load(ctx, keys)
	if err == nil {
		t.markLost(known)
		return known, nil
	}
	var broken *offsets.StorageError
	if errors.Is(err, offsets.ErrUnavailable) || errors.As(err, &broken) || ctx.Err() != nil {
		return nil, storeError("load checkpoints", err)
	}
	known = map[route.Partition]offsets.Checkpoint{}
	c.leaveOutIf(t, func(p *partition) error {
		one, err := c.deps.Store.Load(ctx, []route.Partition{p.source})
		if errors.Is(err, offsets.ErrMissing) {
			t.markMissing(known, p.source, err)
			return nil
		}
		if err != nil {
			return storeError("load checkpoint", err)
		}
		maps.Copy(known, one)
		return nil
	})
	t.markLost(known)
	return known, nil
}

// markLost marks the partitions as missing that have run on this worker and have no checkpoint any more.
func (t *pair) markLost(known map[route.Partition]offsets.Checkpoint) {
	for _, p := range t.parts {
		if _, stored := known[p.source]; p.begun && !stored {
			t.markMissing(known, p.source, fmt.Errorf("load checkpoint of %s: %w", p.source, offsets.ErrMissing))
		}
	}
}
