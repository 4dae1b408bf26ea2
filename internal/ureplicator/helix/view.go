package helix

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/ureplicator/zkconn"
)

// viewsPerTransaction is the maximum number of external views in a transaction. Their total size is limited as well.
const viewsPerTransaction = 50

// neverDue is the timer duration used when no work is scheduled.
const neverDue = time.Hour

// viewWriter writes external views, at most once per ViewInterval. Only the goroutine of Leadership.run uses it.
type viewWriter struct {
	t       *Leadership
	written map[string]*Record  // views as stored in ZooKeeper
	due     map[string]struct{} // resources whose view may have changed
	last    time.Time           // time of the last write
}

// viewChange is a view to write, or to delete if record is nil.
type viewChange struct {
	resource string
	record   *Record
	data     []byte
}

func (w *viewWriter) add(resources []string) {
	for _, resource := range resources {
		w.due[resource] = struct{}{}
	}
}

// wait returns the time until the next write is due.
func (w *viewWriter) wait() time.Duration {
	if len(w.due) == 0 {
		return neverDue
	}
	return max(0, w.t.c.cfg.ViewInterval-time.Since(w.last))
}

// write writes the views that differ from the stored ones. It does nothing until ViewInterval has passed since the last
// write.
func (w *viewWriter) write(ctx context.Context) error {
	if w.wait() > 0 {
		return nil
	}
	var changes []viewChange
	for _, resource := range slices.Sorted(maps.Keys(w.due)) {
		before := w.written[resource]
		change := viewChange{resource: resource, record: w.t.snap.view(resource, before)}
		if change.record == before || change.record != nil && before != nil && change.record.Equal(before) {
			continue
		}
		if change.record != nil {
			var err error
			if change.data, err = change.record.Encode(); err != nil {
				w.t.log.Error("failed to encode external view", "resource", resource, "error", err)
				continue
			}
		}
		changes = append(changes, change)
	}

	clear(w.due)
	w.last = time.Now()
	ops := make([]Op, len(changes))
	for i, change := range changes {
		ops[i] = w.op(change, w.written[change.resource] != nil)
	}

	for _, chunk := range zkconn.Chunks(ops, viewsPerTransaction) {
		if err := w.writeChunk(ctx, changes[:len(chunk)], chunk); err != nil {
			return err
		}
		changes = changes[len(chunk):]
	}
	return nil
}

func (w *viewWriter) op(change viewChange, exists bool) Op {
	path := w.t.cluster().externalView(change.resource)
	switch {
	case change.record == nil:
		return zkconn.DeleteOp(path, AnyVersion)
	case exists:
		return zkconn.SetOp(path, change.data, AnyVersion)
	}
	return zkconn.CreateOp(path, change.data)
}

func (w *viewWriter) writeChunk(ctx context.Context, changes []viewChange, ops []Op) error {
	err := w.t.admin.transact(ctx, ops...)
	if isOpError(err) { // another client created or deleted one of the views, or changed its ACL
		for _, change := range changes {
			if err = w.writeOne(ctx, change); err != nil {
				break
			}
		}
	}

	switch {
	case errors.Is(err, ErrLost): // retry later; overwriting a view that was already written is harmless
		for _, change := range changes {
			w.due[change.resource] = struct{}{}
		}
		return nil
	case err != nil:
		return err
	}

	for _, change := range changes {
		w.t.c.metrics.views.Inc()
		if change.record == nil {
			delete(w.written, change.resource)
		} else {
			w.written[change.resource] = change.record
		}
	}
	return nil
}

// writeOne writes or deletes one view, whether or not its znode exists.
func (w *viewWriter) writeOne(ctx context.Context, change viewChange) error {
	var last error
	for _, exists := range []bool{true, false, true} {
		err := w.t.admin.transact(ctx, w.op(change, exists))
		if err == nil || change.record == nil && errors.Is(err, ErrNotFound) {
			return nil
		}
		if !isOpError(err) {
			return err
		}
		last = err
	}
	w.t.log.Warn("failed to write external view", "resource", change.resource, "error", last)
	return nil
}
