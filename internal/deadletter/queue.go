package deadletter

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/selection"
)

// GroupPrefix is the prefix of the consumer group whose offset metadata stores the replay progress. The route name
// follows it.
const GroupPrefix = "causeway.dead-letters."

var (
	// ErrBusy means that this process is already replaying dead letters.
	ErrBusy = fmt.Errorf("%w: a dead-letter replay is already in progress", route.ErrAlready)
	// ErrNoTopic means that the dead-letter topic does not exist.
	ErrNoTopic = fmt.Errorf("%w: dead-letter topic not found", route.ErrNotFound)
)

// ProgressStore stores one text per topic in a consumer group's offset metadata on the target. *groups.Client
// implements it.
type ProgressStore interface {
	GroupMetadata(ctx context.Context, group string) (map[string]string, error)
	SaveGroupMetadata(ctx context.Context, group string, notes map[string]string) error
}

// Result counts the records that one replay has processed.
type Result struct {
	Replayed int64 `json:"put_back"` // written to their target topics
	Rejected int64 `json:"refused"`  // rejected again, and appended to the dead-letter topic again
	Foreign  int64 `json:"foreign"`  // skipped, because they are not dead letters of this source topic
}

// Queue lists and replays the dead letters of a route. It is safe for concurrent use.
type Queue struct {
	group     string
	client    *wire.Client // for the target cluster
	store     ProgressStore
	replaying chan struct{}
}

// NewQueue returns a Queue. It does no I/O.
func NewQueue(routeName string, client *wire.Client, notes ProgressStore) *Queue {
	return &Queue{
		group:     GroupPrefix + routeName,
		client:    client,
		store:     notes,
		replaying: make(chan struct{}, 1),
	}
}

const (
	fetchBytes      = 1 << 20
	progressVersion = 1
)

// progress is the stored replay progress of one dead-letter topic.
type progress struct {
	Version int           `json:"v"`
	ID      route.TopicID `json:"id"` // zero if the brokers have no topic IDs
	// Next has the next offset to replay, by source topic and dead-letter partition.
	Next map[string]map[int32]route.Offset `json:"next"`
}

// Replay writes the pending dead letters of a source topic to their target partitions, without the dead-letter headers.
// A provenance header stays, so the opposite route of a two-way mirror does not copy the record back. Replay
// keeps the order within each partition of the dead-letter topic. A record that is rejected again is appended to the
// dead-letter topic, so it does not block the others.
//
// After an error, the result counts the records that were processed before it. The errors are ErrBusy, ErrNoTopic and
// broker errors.
func (q *Queue) Replay(ctx context.Context, source, topic string) (Result, error) {
	select {
	case q.replaying <- struct{}{}:
	default:
		return Result{}, ErrBusy
	}
	defer func() { <-q.replaying }()
	pass, err := q.newPass(ctx, source, topic)
	if err != nil {
		return Result{}, err
	}
	if !slices.ContainsFunc(pass.ranges, func(s partitionRange) bool { return s.from < s.to }) {
		return Result{}, nil // nothing to replay
	}
	if pass.id, pass.epoch, err = q.client.InitProducerID(ctx); err != nil {
		return Result{}, fmt.Errorf("target: %w", err)
	}
	if err := pass.reserve(ctx, topic); err != nil {
		return Result{}, err
	}
	pass.handle = pass.replayRecord
	err = pass.run(ctx)
	return pass.result, err
}

// newPass reads the stored progress and determines the offset range to read in each partition.
func (q *Queue) newPass(ctx context.Context, source, topic string) (*pass, error) {
	m, err := q.client.Metadata(ctx, topic)
	if err != nil {
		return nil, fmt.Errorf("target: %w", err)
	}
	t := m.Topics[topic]
	if len(t.Partitions) == 0 {
		return nil, fmt.Errorf("%w: %s: %w", ErrNoTopic, topic, cmp.Or(t.Err, errUnknown))
	}

	stored, err := q.loadProgress(ctx, topic, t.ID)
	if err != nil {
		return nil, err
	}
	if stored.Next[source] == nil {
		stored.Next[source] = map[int32]route.Offset{}
	}
	w := &pass{queue: q, source: source, stored: stored, next: map[route.Partition]int32{}}
	for i := range int32(len(t.Partitions)) {
		p := route.Partition{Topic: topic, Partition: i}
		log, err := logscan.Open(ctx, q.client, p, false)
		if err != nil {
			return nil, fmt.Errorf("target: %w", err)
		}
		w.ranges = append(w.ranges, partitionRange{p, log, max(stored.Next[source][i], log.Start), log.End})
	}
	return w, nil
}

var errUnknown = errors.New("does not exist, or the principal may not describe it")

// loadProgress reads the replay progress. It ignores progress that was stored before the dead-letter topic was
// recreated.
func (q *Queue) loadProgress(ctx context.Context, topic string, id route.TopicID) (progress, error) {
	fresh := progress{Version: progressVersion, ID: id, Next: map[string]map[int32]route.Offset{}}
	all, err := q.store.GroupMetadata(ctx, q.group)
	if err != nil {
		return fresh, fmt.Errorf("read the dead-letter replay progress: %w", err)
	}
	text, ok := all[topic]
	if !ok {
		return fresh, nil
	}
	was := progress{}
	if err := json.Unmarshal([]byte(text), &was); err != nil {
		return fresh, fmt.Errorf("group %s, topic %s: metadata %q: %w", q.group, topic, text, err)
	}
	if was.Version != progressVersion {
		//nolint:err113 // only displayed
		return fresh, fmt.Errorf("group %s, topic %s: metadata %q: unsupported version %d, expected %d",
			q.group, topic, text, was.Version, progressVersion)
	}
	if was.ID != id || was.Next == nil {
		return fresh, nil
	}
	return was, nil
}

// pass is the state of one call of Replay or List.
type pass struct {
	queue  *Queue
	source string
	stored progress
	id     int64 // the producer ID
	epoch  int16
	next   map[route.Partition]int32 // the next sequence number of each partition
	result Result
	ranges []partitionRange
	// handle is called for each record in order, with a batch that contains only that record. If readOnly is set, no
	// progress is saved.
	handle   func(ctx context.Context, p route.Partition, record batch.Piece) error
	readOnly bool
}

// partitionRange is the part of a dead-letter partition to read. It ends at the log end offset that the partition had
// when Replay or List was called.
type partitionRange struct {
	partition route.Partition
	log       logscan.Log
	from, to  route.Offset
}

// run processes all partitions.
func (w *pass) run(ctx context.Context) error {
	for _, s := range w.ranges {
		if err := w.processPartition(ctx, s); err != nil {
			return fmt.Errorf("target: %s: %w", s.partition, err)
		}
	}
	return nil
}

// processPartition handles the records of one partition. It saves its progress after about fetchBytes and at the end,
// even after an error.
func (w *pass) processPartition(ctx context.Context, span partitionRange) error {
	at := span.from
	saved := span.from
	unsavedBytes := 0
	save := func() error {
		if at == saved || w.readOnly {
			return nil
		}
		w.stored.Next[w.source][span.partition.Partition] = at
		saved = at
		unsavedBytes = 0
		return w.save(ctx, span.partition.Topic, 0)
	}

	err := span.log.Each(ctx, span.from, span.to, func(b batch.Batch) (more bool, err error) {
		unsavedBytes += b.Len()
		at, err = w.processBatch(ctx, span.partition, b, at)
		if err != nil {
			return true, err
		}
		if unsavedBytes >= fetchBytes {
			return true, save()
		}
		return true, nil
	})
	if err == nil {
		at = max(at, span.to) // the log may end with a transaction marker
	}
	// The progress is saved after an error too, so that the next pass does not repeat the finished records.
	return errors.Join(err, save())
}

// saveTimeout is the timeout for saving the replay progress. The save continues after the caller's context is canceled.
const saveTimeout = 10 * time.Second

// reserve checks, before any record is replayed, that the replay progress can be saved. It saves the current progress,
// padded to its final size. Saving can fail because of a missing ACL or the brokers' offset.metadata.max.bytes. Without
// this check, every call would then replay the same records again.
func (w *pass) reserve(ctx context.Context, topic string) error {
	padding := 0
	for _, s := range w.ranges {
		if s.from >= s.to {
			continue
		}
		width := func(at route.Offset) int { return len(fmt.Sprintf(`"%d":%d,`, s.partition.Partition, at)) }
		padding += width(s.to)
		if was, saved := w.stored.Next[w.source][s.partition.Partition]; saved {
			padding -= width(min(was, s.to))
		}
	}
	return w.save(ctx, topic, padding)
}

// save stores the replay progress, followed by the given number of spaces.
func (w *pass) save(ctx context.Context, topic string, padding int) error {
	text, err := json.Marshal(w.stored)
	if err != nil {
		return fmt.Errorf("encode the dead-letter replay progress: %w", err)
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), saveTimeout)
	defer cancel()
	metadata := map[string]string{topic: string(text) + strings.Repeat(" ", padding)}
	if err := w.queue.store.SaveGroupMetadata(ctx, w.queue.group, metadata); err != nil {
		return fmt.Errorf("save the dead-letter replay progress: %w", err)
	}
	return nil
}

// processBatch handles the records of a batch, starting at an offset. It returns the offset after the last handled
// record.
func (w *pass) processBatch(
	ctx context.Context, p route.Partition, current batch.Batch, at route.Offset,
) (route.Offset, error) {
	for at < current.NextOffset() {
		records, err := split(current, at)
		if err != nil {
			return at, err
		}
		if len(records) == 0 {
			break
		}
		for _, record := range records {
			if err := w.handle(ctx, p, record); err != nil {
				return at, err
			}
			at = record.Next
		}
	}
	return current.NextOffset(), nil
}

// split returns the next records of a batch, starting at an offset, each in its own batch. The caller writes them to
// the target after decoding has finished, because a decoding callback must not block.
func split(b batch.Batch, from route.Offset) ([]batch.Piece, error) {
	if b.Dense() && b.Records() == 1 {
		return []batch.Piece{{Batch: b, First: b.BaseOffset(), Next: b.NextOffset()}}, nil
	}
	return new(batch.Rewriter).Rewrite([]batch.Batch{b}, batch.Options{From: from, MaxBytes: 1, MaxOutput: fetchBytes})
}

// replayRecord writes one dead letter to its target partition. If the target rejects it again, it is appended to the
// dead-letter topic.
func (w *pass) replayRecord(ctx context.Context, partition route.Partition, rec batch.Piece) error {
	var parsed letter
	var ok bool
	record, err := rewriteSingle(rec.Batch, func(r *batch.Record) {
		parsed, ok = parseLetter(r)
		ok = ok && parsed.source == w.source
		if ok {
			r.Headers = r.Headers[:parsed.ownHeaders]
			r.Timestamp = parsed.timestamp
		}
	})
	if err != nil {
		return err
	}
	if !ok {
		w.result.Foreign++
		return nil
	}

	err = w.write(ctx, parsed.target, record)
	switch {
	case err == nil:
		w.result.Replayed++
		return nil
	case !isRejected(err):
		return fmt.Errorf("replay the record at offset %d: %w", rec.First, err)
	}

	failed := func(err error) error {
		return fmt.Errorf("the record at offset %d was rejected again and could not be written back to the dead-letter topic: %w",
			rec.First, err)
	}
	again, err := rewriteSingle(rec.Batch, func(*batch.Record) {})
	if err != nil {
		return failed(err)
	}
	if err := w.write(ctx, partition, again); err != nil {
		return failed(err)
	}
	w.result.Rejected++
	return nil
}

// isRejected reports whether the target rejected the record itself, because of its size, timestamp or content.
func isRejected(err error) bool {
	return errors.Is(err, wire.ErrTooLarge) || errors.Is(err, kerr.InvalidTimestamp) || errors.Is(err, kerr.InvalidRecord)
}

const (
	writeTries = 8
	writeBase  = 100 * time.Millisecond
	writeLimit = 2 * time.Second

	writeTimeout = time.Minute // for all attempts together
)

// write produces a batch of one record with the next sequence number, so that the broker deduplicates retries. Once
// started, write keeps retrying even if the caller's context is canceled. Otherwise the broker could append the record
// without the replay noticing. The next replay uses another producer ID, so it would write that record a second time.
func (w *pass) write(caller context.Context, to route.Partition, b batch.Batch) error {
	if err := caller.Err(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(caller), writeTimeout)
	defer cancel()
	b.Patch(batch.Producer{ID: w.id, Epoch: w.epoch, Sequence: w.next[to]})
	pause := backoff.New(writeBase, writeLimit)
	for {
		err := w.tryWrite(ctx, to, b)
		if err == nil {
			w.next[to]++
			return nil
		}
		permanent := errors.Is(err, wire.ErrTooLarge) || errors.Is(err, wire.ErrRejected)
		if permanent || pause.Failures() >= writeTries || pause.Wait(ctx) != nil {
			return err
		}
	}
}

func (w *pass) tryWrite(ctx context.Context, to route.Partition, b batch.Batch) error {
	if selection.InternalTarget(to.Topic) { // any producer of the dead-letter topic can choose the name
		return fmt.Errorf("%w: the name %s %s", wire.ErrRejected, to.Topic, selection.ReasonInternalTarget)
	}
	m, err := w.queue.client.Metadata(ctx, to.Topic)
	if err != nil {
		return err
	}
	leader, err := m.Leader(to)
	if err != nil {
		return err
	}
	return w.queue.client.Write(ctx, leader, to, b)
}
