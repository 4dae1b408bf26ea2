package padding

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
)

// errWait makes a job back off without reporting a problem. For example, another owner is appending the fillers.
var errWait = errors.New("waiting before the next round")

// job runs one Task.
type job struct {
	Task

	cfg    Config
	deps   Deps
	padder *Padder
	stop   context.CancelFunc

	// Only the job's goroutine uses these fields.
	writer        writer
	copier        copier // used only if the padding copies records
	ending        Result // has a Reason once the job has decided to end before the offset To
	changedPolicy bool
	policyChanges int // since the last successful DeleteRecords request

	cleaning, postponed atomic.Bool

	mu           sync.Mutex // guards the fields below
	first        route.Offset
	firstTime    time.Time // when the log end offset was first; zero before the log is read
	reached      route.Offset
	err          error
	failingSince time.Time
	result       *Result
}

func newJob(p *Padder, t Task, stop context.CancelFunc) *job {
	j := &job{Task: t, cfg: p.cfg, deps: p.deps, padder: p, stop: stop, reached: t.From}
	j.writer = newWriter(j)
	j.copier = copier{job: j}
	return j
}

func (j *job) run(ctx context.Context) {
	const minBackoff = 20 * time.Millisecond
	log := j.deps.Log.With("topic", j.Target.Topic, "partition", j.Target.Partition)
	log.Debug("padding the target partition", "from", int64(j.From), "to", int64(j.To))
	retry := backoff.New(min(minBackoff, j.cfg.RetryBackoffMax), j.cfg.RetryBackoffMax)
	logged := ""
	for ctx.Err() == nil {
		result, done, err := j.round(ctx)
		if done {
			err = j.restorePolicy(ctx)
		}
		j.mu.Lock()
		if j.err == nil {
			j.failingSince = time.Now()
		}
		j.err = err
		if errors.Is(err, errWait) {
			j.err = nil
		}
		if done && err == nil {
			j.result = &result
		}
		j.mu.Unlock()
		switch {
		case err == nil && done:
			j.deps.Wake()
			return
		case err == nil:
			retry.Reset()
			continue
		case !errors.Is(err, errWait) && ctx.Err() == nil && err.Error() != logged:
			logged = err.Error()
			log.Warn("failed to pad the target partition; retrying", "error", err)
		}
		_ = retry.Wait(ctx) // the loop condition handles a canceled ctx
	}

	// After a cutover or the removal of the topic, no next owner restores the config.
	const restoreTimeout = 2 * time.Second
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), restoreTimeout)
	defer cancel()
	if err := j.copier.suspend(ctx); err != nil {
		log.Warn("failed to restore the max.compaction.lag.ms of the target topic", "error", err)
	}
}

// round appends a limited number of fillers and deletes them. It starts from what the target's log shows, so a failed
// round can simply be repeated.
func (j *job) round(ctx context.Context) (result Result, done bool, err error) {
	if j.Cancel == "" && j.deps.Held(j.Source) {
		if err := j.copier.suspend(ctx); err != nil {
			return result, false, err
		}
		return result, false, errWait
	}
	if j.Cancel == "" && j.copier.seen.copied < j.CopyTo && !j.copier.seen.closed && !j.deps.Limiter(j.Source).Due() {
		return result, false, errWait
	}
	if err := j.padder.slots.Acquire(ctx, 1); err != nil {
		return result, false, err
	}
	defer j.padder.slots.Release(1)
	if j.CopyTo != 0 {
		return j.copier.round(ctx)
	}

	log, err := j.scan(ctx)
	if err != nil {
		return result, false, err
	}
	if !j.ended(log) {
		if err := j.extend(ctx, log); err != nil {
			return result, false, err
		}
		log, err = j.scan(ctx)
		if err != nil {
			return result, false, err
		}
	}

	// The last batch is kept until the end. A broker rebuilds its producer state from the log, and before Kafka 2.4 it
	// forgets a producer ID as soon as its last batch is deleted (KIP-360).
	done = j.ended(log)
	before := log.lastBatch
	if done {
		before = log.fillersEnd
	}
	if before > log.Start {
		if err := j.deleteRecords(ctx, log, before); err != nil {
			return result, false, fmt.Errorf("filler records remain visible until they are deleted: %w", err)
		}
	}
	return j.resultOf(log), done, nil
}

// targetLog is the result of reading the fillers at the start of the target's log.
type targetLog struct {
	logscan.Log

	recreated bool
	// fillersEnd is the offset of the first record that is not a filler, or the log end offset.
	fillersEnd route.Offset
	// lastBatch and afterLastBatch are the offset range of the last filler batch before fillersEnd. They are 0 if there
	// is no such batch.
	lastBatch, afterLastBatch route.Offset
}

func (j *job) scan(ctx context.Context) (log targetLog, err error) {
	if log.Log, err = logscan.Open(ctx, j.deps.Target, j.Target, false); err != nil {
		return log, fmt.Errorf("target: %w", err)
	}
	log.recreated = j.TargetID.Differs(log.TopicID)
	if log.recreated {
		return log, nil
	}

	log.fillersEnd = log.End
	err = log.Each(ctx, log.Start, log.End, func(b batch.Batch) (bool, error) {
		if !isFiller(b, j.ProducerID) {
			log.fillersEnd = max(log.Start, log.afterLastBatch)
			if b.Magic() >= 2 { // a legacy batch may hide its first offset
				log.fillersEnd = max(log.Start, b.BaseOffset())
			}
			return false, nil
		}
		log.lastBatch = b.BaseOffset()
		log.afterLastBatch = b.NextOffset()
		return true, nil
	})
	if err != nil {
		return log, fmt.Errorf("target: %w", err)
	}
	j.setReached(log.fillersEnd)
	return log, nil
}

// ended reports whether no more fillers may be appended.
func (j *job) ended(log targetLog) bool {
	return log.recreated || log.End >= j.To || log.fillersEnd < log.End || j.ending.Reason != ""
}

// resultOf returns the result of a padding that has ended.
func (j *job) resultOf(log targetLog) Result {
	// A log that starts after the offset To can have copied records that retention has deleted since. That happens if the
	// checkpoint is from a backup. The checkpoint must then get the target offset at which those records began.
	end := max(j.From, min(log.fillersEnd, max(j.To, log.afterLastBatch)))
	switch {
	case log.recreated:
		return Result{End: j.From, Reason: "the target topic was recreated during the padding"}
	case end == j.To:
		return Result{End: end}
	case end > j.To:
		return Result{End: end, Reason: fmt.Sprintf("the filler records reached offset %d instead of %d", end, j.To)}
	case log.fillersEnd == log.End:
		return Result{End: end, Reason: j.ending.Reason, Again: j.ending.Again}
	}
	reason := fmt.Sprintf("target partition %s is not empty: it has a record at offset %d", j.Target, log.fillersEnd)
	if j.writer.wrote {
		reason += "; another producer wrote that record during the padding, and filler records after it cannot be deleted"
	}
	return Result{End: end, Reason: reason}
}

// extend appends the fillers of one round, or decides that the padding ends early.
func (j *job) extend(ctx context.Context, log targetLog) error {
	// This request deletes nothing. It shows whether the fillers can be deleted, before any of them is written.
	err := j.deleteRecords(ctx, log, log.Start)
	switch {
	case status.IsHalt(err) && log.Start == log.End:
		j.ending.Reason = "the target partition was not padded, because the filler records could not be deleted: " + err.Error()
		return nil
	case err != nil:
		return err
	case j.Cancel != "":
		if err := j.writer.fence(ctx, log); err != nil {
			return err
		}
		j.ending.Reason = j.Cancel
		return nil
	}
	j.ending, err = j.writer.append(ctx, log)
	return err
}

// deleteRecords returns a *status.HaltError if the target does not allow DeleteRecords.
func (j *job) deleteRecords(ctx context.Context, log targetLog, before route.Offset) error {
	err := j.deps.Target.DeleteRecords(ctx, log.Leader(), map[route.Partition]route.Offset{j.Target: before})
	switch {
	case errors.Is(err, kerr.PolicyViolation):
		// Another worker restores the policy when its own partition is done, so this can happen more than once.
		j.changedPolicy = true // the change may be applied even if its request fails
		if err := j.deps.Policies.AllowDeleteRecords(ctx, j.Target.Topic); err != nil {
			return err
		}
		j.policyChanges++
		if j.policyChanges < maxQuietPolicyChanges {
			return errWait // the broker applies the change a little later
		}
	case errclass.Of(err) == errclass.Authorization:
		return status.ACLMissing.Halt(j.deps.Target.Denied(cluster.TopicACL("Delete", j.Target.Topic),
			kerr.TopicAuthorizationFailed))
	case errors.Is(err, wire.ErrUnsupported), permanent(err):
		return status.ConfigurationInvalid.Haltf("the target does not allow DeleteRecords: %w", err)
	case err == nil:
		j.policyChanges = 0
	}
	return err
}

// maxQuietPolicyChanges is how often the broker may reject DeleteRecords after a policy change before that is reported.
const maxQuietPolicyChanges = 8

// permanent reports whether a broker has rejected a request with an error code that a retry does not fix. A fallback is
// final for a partition, so an internal error of the broker and a failed login are retried.
func permanent(err error) bool {
	code, ok := errors.AsType[*kerr.Error](err)
	return ok && !code.Retriable && code != kerr.UnknownServerError && code != kerr.OffsetOutOfRange &&
		errclass.Of(err) != errclass.Authentication
}

// restorePolicy runs before the result is stored. Every padding that may have changed the policy therefore restores it
// afterwards, even if a crash hands the padding to another worker.
func (j *job) restorePolicy(ctx context.Context) error {
	if j.Copies() {
		return j.deps.Policies.RestoreCompactionLag(ctx, j.Source.Topic, j.Target.Topic, j.copier.lagChanged)
	}
	if j.CopyTo < 0 || !j.changedPolicy && !topicconfig.Compacts(j.Configs) {
		return nil
	}
	return j.deps.Policies.RestoreCleanupPolicy(ctx, j.Target.Topic, j.changedPolicy)
}

func (j *job) setReached(offset route.Offset) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.reached = min(offset, max(j.To, j.CopyTo))
	if j.firstTime.IsZero() {
		j.first = j.reached
		j.firstTime = time.Now()
	}
}

func (j *job) progress(now time.Time) Progress {
	j.mu.Lock()
	defer j.mu.Unlock()
	current := Progress{
		From:         j.From,
		Reached:      j.reached,
		To:           max(j.To, j.CopyTo),
		Remaining:    -1,
		Err:          j.err,
		FailingSince: j.failingSince,
	}
	current.Surveying = j.CopyTo < 0
	current.Cleaning = j.cleaning.Load()
	current.Postponed = j.postponed.Load()
	if done := j.reached - j.first; !j.firstTime.IsZero() && done > 0 && !current.Cleaning {
		const longest = float64(1 << 62)
		current.Remaining = time.Duration(min(longest,
			max(0, float64(now.Sub(j.firstTime)))*float64(current.To-j.reached)/float64(done)))
	}
	return current
}

func (j *job) outcome() (Result, bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.result == nil {
		return Result{}, false
	}
	return *j.result, true
}
