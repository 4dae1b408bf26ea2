package probe

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
)

// Status is the outcome of a rule's test.
type Status string

// The statuses.
const (
	Holds       Status = "holds"
	Broken      Status = "broken"      // the target accepts the rule's requests, but behaves differently
	Unavailable Status = "unavailable" // the target lacks a request, or refuses it to this principal
	NotTested   Status = "not tested"
)

// Result is the outcome of one rule.
type Result struct {
	Rule

	Status Status
	Reason string // what the target has done; empty if the rule holds
	// Failed is true if the rule is not tested because of an error, such as a timeout. It is false if the target offers no
	// way to test the rule.
	Failed bool
}

const (
	maxAttempts = 4 // for each rule
	// pollInterval and maxPolls limit the wait for a change that the target has acknowledged. Some implementations serve
	// reads from a cache.
	pollInterval = 100 * time.Millisecond
	maxPolls     = 50
)

// Test tests every rule on a partition, and returns one result for each.
func Test(ctx context.Context, partition Partition) []Result {
	var results []Result
	for _, rule := range rules() {
		results = append(results, testRule(ctx, partition, rule))
	}
	return results
}

// testRule never repeats a single request, because a repeated request has another correct response. After an error such
// as NOT_LEADER_OR_FOLLOWER, it starts again with a new producer ID.
func testRule(ctx context.Context, partition Partition, rule Rule) Result {
	for attempt := 1; ; attempt++ {
		t := &trial{partition: partition, first: route.NoOffset, now: time.Now()}
		err := t.run(ctx, rule.steps)
		if err == nil {
			return Result{Rule: rule, Status: Holds}
		}
		if result, ok := errors.AsType[*resultError](err); ok {
			return Result{Rule: rule, Status: result.status, Reason: result.reason}
		}

		retry := attempt < maxAttempts && !errclass.DeniedOrUnsupported(err)
		if !retry || !backoff.Sleep(ctx, pollInterval<<attempt) {
			return Result{Rule: rule, Status: NotTested, Reason: err.Error(), Failed: true}
		}
	}
}

// resultError ends a trial with a status. Any other error says nothing about the rule.
type resultError struct {
	status Status
	reason string
}

func (e *resultError) Error() string { return e.reason }

func conclude(status Status, format string, args ...any) error {
	return &resultError{status: status, reason: fmt.Sprintf(format, args...)}
}

// rejectionOf returns the error code in err if it is the broker's final response to a request, and otherwise nil.
func rejectionOf(err error) *kerr.Error {
	code, ok := errors.AsType[*kerr.Error](err)
	if !ok || code.Retriable || errclass.Of(err) == errclass.Authentication {
		return nil
	}
	return code
}

// unavailableIfRefused converts the error of a feature's first request.
func unavailableIfRefused(request string, err error) error {
	switch {
	case errors.Is(err, wire.ErrUnsupported):
		return conclude(Unavailable, "the target does not offer the %s request", request)
	case rejectionOf(err) != nil:
		return conclude(Unavailable, "the target refuses the %s request: %v", request, err)
	}
	return err
}

// trial is one attempt to test a rule. It tracks what the log must hold.
type trial struct {
	partition Partition
	now       time.Time
	producer  *batch.Producer // nil until a step needs a producer ID

	first, end route.Offset // the range of offsets that the trial has written; first is NoOffset before the first batch
	start      route.Offset // the log start offset that DeleteRecords has set, or 0
	expected   []Entry
	acked      []ackedBatch
	numbers    int // how many record numbers are used
}

// ackedBatch is a batch that the target has appended, or has acknowledged as a duplicate.
type ackedBatch struct {
	Batch
	Ack

	duplicate bool
}

func (t *trial) run(ctx context.Context, steps []step) error {
	// The last batch follows whatever the target has stored by mistake, so a read up to that batch misses nothing.
	for _, s := range append(slices.Clip(steps), produce{plain: true}) {
		if err := s.run(ctx, t); err != nil {
			return err
		}
	}
	_, err := t.verifiedLog(ctx)
	return err
}

// identity returns the trial's producer ID with its first epoch.
func (t *trial) identity(ctx context.Context) (batch.Producer, error) {
	if t.producer == nil {
		id, epoch, err := t.partition.InitProducerID(ctx)
		if err != nil {
			return batch.Producer{}, unavailableIfRefused("InitProducerId", err)
		}
		t.producer = &batch.Producer{ID: id, Epoch: epoch}
	}
	return *t.producer, nil
}

// expect adds an entry to the end of the expected log.
func (t *trial) expect(entry Entry) {
	entry.Offset = t.end
	t.expected = append(t.expected, entry)
	t.end++
}

// verifiedLog returns the trial's part of the log if it has exactly the expected records and markers.
func (t *trial) verifiedLog(ctx context.Context) ([]Entry, error) {
	log, err := t.readLog(ctx)
	if err != nil {
		return nil, err
	}
	if log.End != t.end {
		return nil, conclude(Broken, "the log ends at offset %d, but the responses imply %d", log.End, t.end)
	}
	if t.start > 0 && log.Start != t.start {
		return nil, conclude(Broken, "the log starts at offset %d after DeleteRecords up to %d", log.Start, t.start)
	}

	same := func(a, b Entry) bool { return a.Offset == b.Offset && a.Marker == b.Marker && a.Number == b.Number }
	for i, want := range t.expected {
		if i >= len(log.Entries) || !same(log.Entries[i], want) {
			return nil, conclude(Broken, "offset %d of the log does not have what the target has acknowledged", want.Offset)
		}
	}
	if len(log.Entries) > len(t.expected) {
		return nil, conclude(Broken, "the log has more records than the target has acknowledged")
	}
	return log.Entries, nil
}

// readLog waits until the log's offsets have reached the expected ones, for a limited time.
func (t *trial) readLog(ctx context.Context) (Log, error) {
	for poll := 1; ; poll++ {
		log, err := t.partition.Read(ctx, t.first)
		if err != nil {
			return log, fmt.Errorf("read the log: %w", err)
		}
		reached := log.End >= t.end && log.Start >= t.start
		if reached || poll == maxPolls {
			return log, nil
		}
		if !backoff.Sleep(ctx, pollInterval) {
			return log, fmt.Errorf("wait for the log to reach offset %d: %w", t.end, ctx.Err())
		}
	}
}
