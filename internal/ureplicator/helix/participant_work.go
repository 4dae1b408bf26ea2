package helix

import (
	"context"
	"errors"
	"time"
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
		j := &job{Transition: Transition{Partition: p, From: m.From, To: m.To}, parent: u, invalid: i >= len(d.valid)}
		t.jobs[p] = j
		t.work.Go(func() { t.runJob(ctx, j) })
	}
}

// runJob runs the transition of one partition as soon as the concurrency limit allows. If ctx is canceled, the job
// stays in t.jobs, so that its partition is later passed to Handler.Reset.
func (t *participantSession) runJob(ctx context.Context, j *job) {
	select {
	case t.slots <- struct{}{}:
	case <-ctx.Done():
		return
	}
	defer func() { <-t.slots }()
	if !t.start(j) {
		t.finishJob(j, nil)
		return
	}
	c := stateChange{Transition: j.Transition, reached: j.To, startedAt: time.Now()}
	err := t.call(ctx, j)
	if ctx.Err() != nil {
		t.p.metrics.transitions.WithLabelValues(string(j.From), string(j.To), "forgotten").Inc()
		return
	}
	c.ended = time.Now()
	result := "ok"
	if err != nil {
		result, c.reached, c.info = "error", Error, shorten(err.Error())
		t.log.Error("state transition failed", "resource", j.Resource, "partition", j.Name, "from", string(j.From), "to", string(j.To), "error", err)
	}
	t.p.metrics.transitions.WithLabelValues(string(j.From), string(j.To), result).Inc()
	t.finishJob(j, &c)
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
		if t.states[j.Partition] = c.reached; c.reached == Dropped {
			delete(t.states, j.Partition)
		}
		t.trackFailureLocked(j.Partition, c)
	}
	if j.parent.open--; j.parent.open == 0 {
		t.finishLocked(messageResult{message: j.parent.message, changes: j.parent.changes})
	}
}

// finishLocked passes a message result to reportLoop.
func (t *participantSession) finishLocked(o messageResult) {
	t.finished = append(t.finished, o)
	trySignal(t.ready)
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
		trySignal(t.fails)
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
		t.startJobsLocked(ctx, &Message{Resource: p.Resource, Partitions: []string{p.Name}, From: Error, To: Offline}, decision{valid: []Partition{p}})
	}
	return next
}
