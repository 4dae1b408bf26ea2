package helix

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/causeway-mirror/causeway/internal/ureplicator/zkconn"
)

// opsPerCommit is the maximum number of operations in a transaction that reports current states.
const opsPerCommit = 250

// report is the in-memory copy of a resource's current state record. This session is its only writer, so the record is
// never read back from ZooKeeper.
type report struct {
	record *Record
	stored bool // the znode is believed to exist
}

// report returns the in-memory current state record of a resource, and creates it if necessary.
func (t *participantSession) report(resource string) *report {
	r := t.reports[resource]
	if r == nil {
		r = &report{record: NewRecord(resource)}
		r.record.Simple = map[string]string{
			keySessionID: t.session.ID(), keyStateModel: OnlineOffline, keyFactory: DefaultFactory, keyBucketSize: "0",
		}
		t.reports[resource] = r
	}
	return r
}

// reportLoop writes the results of finished messages to ZooKeeper in batches. For each resource, one transaction writes
// the current state and deletes the finished messages. The controller therefore sees both changes at the same time.
func (t *participantSession) reportLoop(ctx context.Context) error {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-t.ready:
		}
		timer.Reset(t.p.cfg.CommitDelay)
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-timer.C:
		}
		t.mu.Lock()
		finished := t.finished
		t.finished = nil
		t.mu.Unlock()
		if err := t.apply(ctx, t.reportOps(finished)); err != nil {
			return err
		}
	}
}

// reportOps applies the results of processed messages to the in-memory current states. It returns the ZooKeeper
// operations that store those results, grouped by resource.
func (t *participantSession) reportOps(finished []messageResult) []Op {
	byResource, order := map[string][]messageResult{}, []string{}
	for _, o := range finished {
		resource := o.message.Resource
		if byResource[resource] == nil {
			order = append(order, resource)
		}
		byResource[resource] = append(byResource[resource], o)
	}
	var ops []Op
	for _, resource := range order {
		changed := false
		for _, o := range byResource[resource] {
			if len(o.changes) > 0 {
				t.merge(resource, o)
			}
			changed = changed || o.resendStates || len(o.changes) > 0
		}
		if changed {
			states, err := t.stateOps(resource)
			if err != nil { // keep this resource's messages in the queue and continue with the other resources
				t.log.Error("failed to encode the current states of a resource", "resource", resource, "error", err)
				continue
			}
			ops = append(ops, states...)
		}
		for _, o := range byResource[resource] {
			if o.message.ID != "" { // an automatic retry from ERROR has no message znode to delete
				ops = append(ops, zkconn.DeleteOp(t.cluster.message(t.instance, o.message.ID), AnyVersion))
			}
		}
	}
	return ops
}

// merge applies the result of a processed message to the in-memory current state of its resource.
func (t *participantSession) merge(resource string, o messageResult) {
	r := t.report(resource).record
	if o.message.Batch {
		r.Simple[keyBatchMode] = configTrue // lets a Java controller keep using batches after the ideal state is deleted
	}
	for _, c := range o.changes {
		if c.reached == Dropped {
			delete(r.Map, c.Name)
			continue
		}
		fields := map[string]string{
			keyCurrentState: string(c.reached), keyInfo: c.info, keyPreviousState: string(c.From),
			keyStartTime: strconv.FormatInt(c.startedAt.UnixMilli(), 10), keyEndTime: strconv.FormatInt(c.ended.UnixMilli(), 10),
		}
		if o.message.Source != "" {
			fields[keyTriggeredBy] = o.message.Source
		}
		r.Map[c.Name] = fields
	}
}

// stateOps returns the operations that write a resource's in-memory current state to its znode. The znode is deleted if
// the resource has no partitions left on this instance.
func (t *participantSession) stateOps(resource string) ([]Op, error) {
	if t.reports[resource] == nil {
		return nil, nil // nothing to write, because the resource has no partitions on this instance
	}
	r := t.report(resource)
	if len(r.record.Map) == 0 {
		delete(t.reports, resource)
		if !r.stored {
			return nil, nil
		}
		return []Op{zkconn.DeleteOp(t.cluster.currentState(t.instance, t.session.ID(), resource), AnyVersion)}, nil
	}
	op, err := t.reportOp(resource, r)
	if err != nil {
		return nil, err
	}
	r.stored = true
	return []Op{op}, nil
}

func (t *participantSession) reportOp(resource string, r *report) (Op, error) {
	data, err := r.record.Encode()
	if err != nil {
		return Op{}, err
	}
	path := t.cluster.currentState(t.instance, t.session.ID(), resource)
	if r.stored {
		return zkconn.SetOp(path, data, AnyVersion), nil
	}
	return zkconn.CreateOp(path, data), nil
}

// apply executes operations in order, in as few transactions as possible. A transaction can fail harmlessly, for
// example because the controller already deleted a message or an operator deleted a directory. After such a failure or
// a lost response, apply repeats the operations individually. All of them are idempotent.
func (t *participantSession) apply(ctx context.Context, ops []Op) error {
	for _, chunk := range zkconn.Chunks(ops, opsPerCommit) {
		t.p.metrics.commits.Inc()
		err := t.session.Multi(ctx, chunk...)
		if zkconn.IsResponse(err) || errors.Is(err, ErrLost) {
			err = t.applyEach(ctx, chunk)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// applyEach executes operations individually, with all state writes before the deletions.
func (t *participantSession) applyEach(ctx context.Context, ops []Op) error {
	for _, deletions := range []bool{false, true} {
		err := t.session.Each(ctx, len(ops), func(ctx context.Context, i int) error {
			switch op := ops[i]; {
			case op.IsDelete() != deletions:
				return nil
			case deletions:
				return t.remove(ctx, op.Path)
			default:
				return t.session.Put(ctx, op.Path, op.Data)
			}
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// remove deletes a message or current state znode and any children. If the znode cannot be deleted, remove only logs a
// warning, because that should not make the instance leave the cluster.
func (t *participantSession) remove(ctx context.Context, path string) error {
	err := t.session.DeleteIfExists(ctx, path)
	if errors.Is(err, ErrNotEmpty) {
		err = t.session.DeleteTree(ctx, path)
	}
	if errors.Is(err, ErrNotEmpty) || errors.Is(err, ErrDenied) {
		t.log.Warn("failed to delete znode; leaving it in place", "path", path, "error", err)
		return nil
	}
	return err
}
