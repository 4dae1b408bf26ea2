package deadletter

import (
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
)

// GroupPrefix begins the names of the groups in whose metadata it is kept how far letters were put back; the route's name follows.
const GroupPrefix = "causeway.dead-letters."

var (
	// ErrBusy says that letters are being put back by this process already.
	ErrBusy = errors.New("dead letters are being put back already")
	// ErrNone says that there is no such dead-letter topic.
	ErrNone = errors.New("there is no such dead-letter topic")
)

// Notes keep texts by topic in a group's metadata on the target; *cluster.Admin does.
type Notes interface {
	GroupNotes(ctx context.Context, group string) (map[string]string, error)
	SaveGroupNotes(ctx context.Context, group string, notes map[string]string) error
}

// Result counts what became of the letters of a call.
type Result struct {
	PutBack int64 // stand on their target topics again
	Refused int64 // are refused still, and stand at the end of the dead-letter topic again
	Foreign int64 // are passed over: they are no dead letters of this topic
}

// Box puts the dead letters of a route back. For concurrent use.
type Box struct {
	group  string
	client *wire.Client // of the target
	named  func(ctx context.Context, source string, id int64) error
	notes  Notes
	turn   chan struct{}
}

// NewBox does no IO. named is told of each producer id with which letters of a source topic are to be put back, before anything is; an error of it
// keeps them where they are. nil: nobody must be told.
func NewBox(routeName string, client *wire.Client, notes Notes, named func(ctx context.Context, source string, id int64) error) *Box {
	return &Box{group: GroupPrefix + routeName, client: client, notes: notes, named: named, turn: make(chan struct{}, 1)}
}

const (
	fetchBytes  = 1 << 20
	noteVersion = 1
)

// note is what is kept of a dead-letter topic.
type note struct {
	Version int           `json:"v"`
	ID      route.TopicID `json:"id"` // the topic's, zero where brokers have none
	// Next are the offsets at which to go on, by source topic and by partition of the dead-letter topic.
	Next map[string]map[int32]route.Offset `json:"next"`
}

// PutBack writes the records of a source topic that stand on a dead-letter topic now to where they were refused, without what was added to them, and
// in the order of each of its partitions. One that is refused again goes to the end of the dead-letter topic and holds up no other. Where it ends
// with an error, the result has what was done before. Errors: ErrBusy, ErrNone, what the brokers say.
func (b *Box) PutBack(ctx context.Context, source, topic string) (Result, error) {
	select {
	case b.turn <- struct{}{}:
	default:
		return Result{}, ErrBusy
	}
	defer func() { <-b.turn }()
	w, err := b.begin(ctx, source, topic)
	if err != nil {
		return Result{}, err
	}
	if !slices.ContainsFunc(w.boxes, func(s stretch) bool { return s.from < s.to }) {
		return Result{}, nil // an id that is named stays so
	}
	if w.id, w.epoch, err = b.client.InitProducerID(ctx); err != nil {
		return Result{}, fmt.Errorf("target: %w", err)
	}
	if err := b.name(ctx, source, w.id); err != nil {
		return Result{}, err
	}
	if err := w.reserve(ctx, topic); err != nil {
		return Result{}, err
	}
	w.do = w.one
	err = w.run(ctx)
	return w.result, err
}

// begin finds out where letters stand, and how far they were put back.
func (b *Box) begin(ctx context.Context, source, topic string) (*round, error) {
	m, err := b.client.Metadata(ctx, topic)
	if err != nil {
		return nil, fmt.Errorf("target: %w", err)
	}
	t := m.Topics[topic]
	if len(t.Partitions) == 0 {
		return nil, fmt.Errorf("%w: %s: %w", ErrNone, topic, orUnknown(t.Err))
	}
	kept, err := b.kept(ctx, topic, t.ID)
	if err != nil {
		return nil, err
	}
	if kept.Next[source] == nil {
		kept.Next[source] = map[int32]route.Offset{}
	}
	w := &round{box: b, source: source, kept: kept, next: map[route.Partition]int32{}}
	for i := range int32(len(t.Partitions)) {
		p := route.Partition{Topic: topic, Partition: i}
		log, err := logscan.Open(ctx, b.client, p, false)
		if err != nil {
			return nil, fmt.Errorf("target: %w", err)
		}
		w.boxes = append(w.boxes, stretch{p, log, max(kept.Next[source][i], log.Start), log.End})
	}
	return w, nil
}

func (b *Box) name(ctx context.Context, source string, id int64) error {
	if b.named == nil {
		return nil
	}
	return b.named(ctx, source, id)
}

var errUnknown = errors.New("does not exist, or we may not see it")

func orUnknown(err error) error {
	if err == nil {
		return errUnknown
	}
	return err
}

// kept reads how far letters were put back. What was kept of another topic of the same name does not count.
func (b *Box) kept(ctx context.Context, topic string, id route.TopicID) (note, error) {
	fresh := note{Version: noteVersion, ID: id, Next: map[string]map[int32]route.Offset{}}
	all, err := b.notes.GroupNotes(ctx, b.group)
	if err != nil {
		return fresh, fmt.Errorf("read how far dead letters were put back: %w", err)
	}
	text, ok := all[topic]
	if !ok {
		return fresh, nil
	}
	was := note{}
	err = json.Unmarshal([]byte(text), &was)
	if err == nil && was.Version != noteVersion {
		err = fmt.Errorf("v: %d: must be %d", was.Version, noteVersion) //nolint:err113 // only ever shown
	}
	if err != nil {
		return fresh, fmt.Errorf("group %s, topic %s: metadata %q: %w", b.group, topic, text, err)
	}
	if was.ID != id || was.Next == nil {
		return fresh, nil
	}
	return was, nil
}

// round is one call of PutBack.
type round struct {
	box    *Box
	source string
	kept   note
	id     int64 // of the producer
	epoch  int16
	next   map[route.Partition]int32 // sequences
	result Result
	boxes  []stretch
	// do is called for each record, in order, with a batch of that record alone; looks says that it leaves the letters where they are.
	do    func(ctx context.Context, p route.Partition, record batch.Piece) error
	looks bool
}

// stretch is what is to be read of a partition of the dead-letter topic: what was there when the call began.
type stretch struct {
	of       route.Partition
	log      logscan.Log
	from, to route.Offset
}

// run goes through all letters.
func (w *round) run(ctx context.Context) error {
	for _, s := range w.boxes {
		if err := w.empty(ctx, s); err != nil {
			return fmt.Errorf("target: %s: %w", s.of, err)
		}
	}
	return nil
}

// empty handles the letters of one partition. It saves its progress after about fetchBytes and at the end, also after
// an error.
func (w *round) empty(ctx context.Context, s stretch) error {
	at, saved, unsavedBytes := s.from, s.from, 0
	save := func() error {
		if at == saved || w.looks {
			return nil
		}
		w.kept.Next[w.source][s.of.Partition], saved, unsavedBytes = at, at, 0
		return w.save(ctx, s.of.Topic, 0)
	}
	err := s.log.Each(ctx, s.from, s.to, func(b batch.Batch) (more bool, err error) {
		unsavedBytes += b.Len()
		if at, err = w.batch(ctx, s.of, b, at); err == nil && unsavedBytes >= fetchBytes {
			err = save()
		}
		return true, err
	})
	if err == nil {
		at = max(at, s.to) // the log may end with a transaction marker
	}
	return errors.Join(err, save())
}

// saveTimeout is for keeping what was done, also when the caller has gone.
const saveTimeout = 10 * time.Second

// reserve finds out, before anything is put back, whether it can be kept how far that has come: where a right is missing, or the note would outgrow the
// brokers' offset.metadata.max.bytes, each call would put the same letters back once more.
func (w *round) reserve(ctx context.Context, topic string) error {
	room := 0
	for _, s := range w.boxes {
		if s.from >= s.to {
			continue
		}
		width := func(at route.Offset) int { return len(fmt.Sprintf(`"%d":%d,`, s.of.Partition, at)) }
		room += width(s.to)
		if was, noted := w.kept.Next[w.source][s.of.Partition]; noted {
			room -= width(min(was, s.to))
		}
	}
	return w.save(ctx, topic, room)
}

// save keeps the note, with so many blanks behind it.
func (w *round) save(ctx context.Context, topic string, blanks int) error {
	text, err := json.Marshal(w.kept)
	if err != nil {
		return fmt.Errorf("keep how far dead letters were put back: %w", err)
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), saveTimeout)
	defer cancel()
	if err := w.box.notes.SaveGroupNotes(ctx, w.box.group, map[string]string{topic: string(text) + strings.Repeat(" ", blanks)}); err != nil {
		return fmt.Errorf("keep how far dead letters were put back: %w", err)
	}
	return nil
}

// batch goes through the records of a batch, from an offset on, and returns the offset behind those that are done.
func (w *round) batch(ctx context.Context, p route.Partition, b batch.Batch, at route.Offset) (route.Offset, error) {
	for at < b.NextOffset() {
		records, err := split(b, at)
		if err != nil {
			return at, err
		}
		if len(records) == 0 {
			break
		}
		for _, record := range records {
			if err := w.do(ctx, p, record); err != nil {
				return at, err
			}
			at = record.Next
		}
	}
	return b.NextOffset(), nil
}

// split returns the next records of a batch, starting at an offset, each in a batch of its own. A letter is written to the target afterwards, and
// not while its batch is decoded, because a decoder must not block.
func split(b batch.Batch, from route.Offset) ([]batch.Piece, error) {
	if b.Dense() && b.Records() == 1 {
		return []batch.Piece{{Batch: b, First: b.BaseOffset(), Next: b.NextOffset()}}, nil
	}
	return new(batch.Rewriter).Rewrite([]batch.Batch{b}, batch.Options{From: from, MaxBytes: 1, MaxOutput: fetchBytes})
}

// one puts one letter back, or behind all others.
func (w *round) one(ctx context.Context, p route.Partition, rec batch.Piece) error {
	var l letter
	var ok bool
	record, err := alone(rec.Batch, func(r *batch.Record) {
		l, ok = open(r)
		if ok = ok && l.source == w.source; ok {
			r.Headers, r.Timestamp = r.Headers[:l.own], l.timestamp
		}
	})
	if err != nil {
		return err
	}
	if !ok {
		w.result.Foreign++
		return nil
	}
	switch err = w.write(ctx, l.target, record); {
	case err == nil:
		w.result.PutBack++
		return nil
	case !refused(err):
		return fmt.Errorf("put the record at %d back: %w", rec.First, err)
	}
	again, err := alone(rec.Batch, func(*batch.Record) {})
	if err == nil {
		err = w.write(ctx, p, again)
	}
	if err != nil {
		return fmt.Errorf("put the record at %d, which is refused again, behind the others: %w", rec.First, err)
	}
	w.result.Refused++
	return nil
}

// refused says that a target does not take a record for what it is.
func refused(err error) bool {
	return errors.Is(err, wire.ErrTooLarge) || errors.Is(err, kerr.InvalidTimestamp) || errors.Is(err, kerr.InvalidRecord)
}

const (
	writeTries = 8
	writeBase  = 100 * time.Millisecond
	writeLimit = 2 * time.Second

	writeTimeout = time.Minute // for all tries together
)

// write writes a batch of one record with the producer's next sequence, by which a repeat is known. What is begun is gone on with for a while
// when the caller has gone: the next call has another producer id, and would store once more what was stored unheard.
func (w *round) write(caller context.Context, to route.Partition, b batch.Batch) error {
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
		if errors.Is(err, wire.ErrTooLarge) || errors.Is(err, wire.ErrRefused) || pause.Failures() >= writeTries || pause.Wait(ctx) != nil {
			return err
		}
	}
}

func (w *round) tryWrite(ctx context.Context, to route.Partition, b batch.Batch) error {
	m, err := w.box.client.Metadata(ctx, to.Topic)
	if err != nil {
		return err
	}
	for _, p := range m.Topics[to.Topic].Partitions {
		if p.Partition == to.Partition && p.Leader >= 0 {
			return w.box.client.Write(ctx, p.Leader, to, b)
		}
	}
	return fmt.Errorf("%s has no leader: %w", to, orUnknown(m.Topics[to.Topic].Err))
}
