package schemasync

import (
	"context"
	"fmt"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/offsets"
)

// wholeImport says that the route has left the whole target registry in IMPORT mode, in which no producer can register a
// schema. No cutover changes that mode, so the leader ends it at once.
type wholeImport struct {
	// HighestSourceID is the highest ID that the source is known to have assigned. It is nil if the source was never read.
	HighestSourceID *int `json:"highest_source_id,omitempty"`
}

// importEnder ends a wholeImport. It needs only the target, so that it also works after the loss of the source. It is safe
// for concurrent use.
type importEnder struct {
	source, target *client
	pending        offsets.Table[wholeImport]
	store          stateStore
	reserver       *reserver

	lock backoff.Mutex
}

// finish makes the target writable if the state has a wholeImport. It can be repeated after an error.
func (e *importEnder) finish(ctx context.Context) error {
	if err := e.lock.Lock(ctx); err != nil {
		return err
	}
	defer e.lock.Unlock()
	keys := []string{stateKey}
	rows, err := e.pending.Get(ctx, keys)
	if err != nil || len(rows) == 0 {
		return err
	}

	if err = e.makeWritable(ctx, rows[stateKey]); err != nil {
		return fmt.Errorf("end the IMPORT mode of the registry of cluster %s: %w", e.target.Cluster, err)
	}
	return e.pending.Update(ctx, keys, func(string, wholeImport, bool) (wholeImport, bool) { return wholeImport{}, false })
}

// makeWritable reserves a range first. The target would otherwise assign the same IDs as the source.
func (e *importEnder) makeWritable(ctx context.Context, pending wholeImport) error {
	content, err := newLister(e.target, noLimit).readIDs(ctx)
	if err != nil || content.mode != modeImport { // another route or an operator may have ended the mode
		return err
	}

	sourceID := assumedSourceID
	if pending.HighestSourceID != nil {
		sourceID = *pending.HighestSourceID
	}
	id := latestReservation(content)
	if id < content.highestID || id < sourceID+margin {
		id = nextRange(max(content.highestID, sourceID), e.source, e.target)
		if err = e.reserver.reserve(ctx, e.target, content, id); err != nil {
			return err
		}
	}

	err = e.store.update(ctx, func(stored *storedState) {
		stored.Separated = pending.HighestSourceID != nil
		stored.ReservedID = id
	})
	if err != nil {
		return err
	}
	return e.target.setGlobalMode(ctx, modeReadWrite)
}
