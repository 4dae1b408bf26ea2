package helix

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/ureplicator/zkconn"
)

// errInvalidTransition means that a message requests a transition that is not in the state model.
var errInvalidTransition = errors.New("the state model has no such transition")

// job is the transition of one partition.
type job struct {
	Transition

	parent    *activeMessage
	invalid   bool // the transition is not in the state model
	started   bool // guarded by participantSession.mu
	cancelled bool // guarded by participantSession.mu; set only before the job starts
}

// activeMessage is a message that is being executed. Its partitions are reported together when the last job finishes.
type activeMessage struct {
	message *Message
	open    int           // guarded by participantSession.mu; number of unfinished jobs
	changes []stateChange // guarded by participantSession.mu
}

// stateChange is the result of one partition's transition.
type stateChange struct {
	Transition

	reached          State
	info             string
	startedAt, ended time.Time
}

// messageResult is a fully processed message and the state changes that it caused.
type messageResult struct {
	message *Message
	changes []stateChange
	// resendStates forces a write of the resource's current states, because the sender's view of them is outdated.
	resendStates bool
}

// startJobsLocked starts a goroutine for each partition of a message.
func (t *participantSession) startJobsLocked(ctx context.Context, m *Message, d decision) {
	u := &activeMessage{message: m, open: len(d.valid) + len(d.invalid)}
	for i, p := range append(d.valid, d.invalid...) {
		j := &job{Partition: p, From: m.From, To: m.To, parent: u, invalid: i >= len(d.valid)}
		t.jobs[p] = j
		t.work.Go(func() { t.runJob(ctx, j) })
	}
}

// runJob runs the transition of one partition as soon as the concurrency limit allows. If ctx is canceled, the job
// stays in t.jobs, so that its partition is later passed to Handler.Reset.
func (t *participantSession) runJob(ctx context.Context, work *job) {
	select {
	case t.slots <- struct{}{}:
	case <-ctx.Done():
		return
	}
	defer func() { <-t.slots }()
	if !t.start(work) {
		t.finishJob(work, nil)
		return
	}

	change := stateChange{Transition: work.Transition, reached: work.To, startedAt: time.Now()}
	err := t.call(ctx, work)
	if ctx.Err() != nil {
		t.p.metrics.transitions.WithLabelValues(string(work.From), string(work.To), "forgotten").Inc()
		return
	}

	change.ended = time.Now()
	result := "ok"
	if err != nil {
		result = "error"
		change.reached = Error
		change.info = shorten(err.Error())
		t.log.Error("state transition failed", "resource", work.Resource, "partition", work.Name,
			"from", string(work.From), "to", string(work.To), "error", err)
	}
	t.p.metrics.transitions.WithLabelValues(string(work.From), string(work.To), result).Inc()
	t.finishJob(work, &change)
}

// maxInfoBytes limits the error text in a current state entry, because one znode can hold thousands of entries.
const maxInfoBytes = 200

func shorten(text string) string { return text[:min(len(text), maxInfoBytes)] }

func (t *participantSession) call(ctx context.Context, j *job) error {
	if j.invalid { // stop the partition, so that it does not keep running while it is reported as ERROR
		t.p.deps.Handler.Reset(ctx, []Partition{j.Partition})
		return errInvalidTransition
	}
	if timeout := j.parent.message.Timeout; timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	return t.p.deps.Handler.Transition(ctx, j.Transition)
}

// start marks a job as started, after which it cannot be canceled. It returns false if the job was already canceled.
func (t *participantSession) start(j *job) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	j.started = !j.cancelled
	return j.started
}

// finishJob records the result of a job. c is nil if the job was canceled.
func (t *participantSession) finishJob(j *job, c *stateChange) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.jobs, j.Partition)
	if c != nil {
		j.parent.changes = append(j.parent.changes, *c)
		t.states[j.Partition] = c.reached
		if c.reached == Dropped {
			delete(t.states, j.Partition)
		}
		t.trackFailureLocked(j.Partition, c)
	}
	j.parent.open--
	if j.parent.open == 0 {
		t.finishLocked(messageResult{message: j.parent.message, changes: j.parent.changes})
	}
}

// finishLocked passes a message result to reportLoop.
func (t *participantSession) finishLocked(o messageResult) {
	t.finished = append(t.finished, o)
	backoff.Wake(t.ready)
}

// trackFailureLocked updates the retry state of a partition. Reaching OFFLINE does not reset the failure count, because
// every retry passes through OFFLINE.
func (t *participantSession) trackFailureLocked(p Partition, c *stateChange) {
	switch c.reached {
	case Online, Dropped:
		delete(t.failures, p)
	case Error:
		if t.p.cfg.RetryMin == 0 {
			return
		}
		f := t.failures[p]
		if f == nil {
			f = &failure{}
			t.failures[p] = f
		}
		f.retryAt = c.ended.Add(t.p.cfg.retryBackoff(f.times))
		f.times++
		backoff.Wake(t.fails)
	case Offline:
	}
}

// retry starts the transition ERROR→OFFLINE for each failed partition whose backoff has elapsed. It returns the time
// until the next retry is due. These transitions have no message znode to delete.
func (t *participantSession) retry(ctx context.Context, now time.Time) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	next := neverDue
	for p, f := range t.failures {
		if t.states[p] != Error || t.jobs[p] != nil {
			continue
		}
		if wait := f.retryAt.Sub(now); wait > 0 {
			next = min(next, wait)
			continue
		}
		t.log.Info("resetting partition from ERROR to OFFLINE to retry it", "resource", p.Resource, "partition", p.Name)
		t.startJobsLocked(ctx, &Message{
			Resource:   p.Resource,
			Partitions: []string{p.Name},
			From:       Error,
			To:         Offline,
		}, decision{valid: []Partition{p}})
	}
	return next
}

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
			keySessionID:  t.session.ID(),
			keyStateModel: OnlineOffline,
			keyFactory:    DefaultFactory,
			keyBucketSize: "0",
		}
		t.reports[resource] = r
	}
	return r
}

// reportLoop writes the results of finished messages to ZooKeeper in batches. For each resource, one transaction writes
// the current state and deletes the finished messages. The controller therefore sees both changes at the same time.
func (t *participantSession) reportLoop(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-t.ready:
		}
		if !backoff.Sleep(ctx, t.p.cfg.CommitDelay) {
			return ctx.Err()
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
	byResource := map[string][]messageResult{}
	order := []string{}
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
func (t *participantSession) merge(resource string, result messageResult) {
	record := t.report(resource).record
	if result.message.Batch {
		// Lets a Java controller keep using batches after the ideal state is deleted.
		record.Simple[keyBatchMode] = configTrue
	}
	for _, change := range result.changes {
		if change.reached == Dropped {
			delete(record.Map, change.Name)
			continue
		}
		fields := map[string]string{
			keyCurrentState:  string(change.reached),
			keyInfo:          change.info,
			keyPreviousState: string(change.From),
			keyStartTime:     strconv.FormatInt(change.startedAt.UnixMilli(), 10),
			keyEndTime:       strconv.FormatInt(change.ended.UnixMilli(), 10),
		}
		if result.message.Source != "" {
			fields[keyTriggeredBy] = result.message.Source
		}
		record.Map[change.Name] = fields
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
