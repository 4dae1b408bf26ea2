package fetcher

import (
	"context"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/internal/route"
)

// pair is one fetcher. Its hot and cold loop fetch the partitions that share a broker and an Index.
type pair struct {
	f         *Fetchers
	broker    int32
	hot, cold *loop
	cancel    context.CancelFunc
	members   int // number of assigned members; accessed only by the router
}

func newPair(f *Fetchers, broker int32) *pair {
	p := &pair{f: f, broker: broker}
	p.hot, p.cold = newLoop(p, true), newLoop(p, false)
	return p
}

// start runs both loops until ctx ends or p.cancel is called. Fetchers.Run waits for them.
func (p *pair) start(ctx context.Context) {
	ctx, p.cancel = context.WithCancel(ctx)
	p.f.wg.Go(func() { p.hot.run(ctx) })
	p.f.wg.Go(func() { p.cold.run(ctx) })
}

// mailbox is a loop's queue of messages from other goroutines.
type mailbox struct {
	signal chan struct{}

	mu       sync.Mutex
	messages []message
	spare    []message
}

type messageKind int8

const (
	msgOffer messageKind = iota + 1 // the loop may take the member
	msgLeft                         // the loop no longer owns the member
	msgWoke                         // Wake was called, so the member should be hot
)

type message struct {
	kind messageKind
	m    *member
}

func (b *mailbox) put(kind messageKind, m *member) {
	b.mu.Lock()
	b.messages = append(b.messages, message{kind, m})
	b.mu.Unlock()
	notify(b.signal)
}

// take returns the queued messages in order. The slice is valid until the next call.
func (b *mailbox) take() []message {
	b.mu.Lock()
	defer b.mu.Unlock()
	messages := b.messages
	clear(b.spare)
	b.messages, b.spare = b.spare[:0], messages
	return messages
}

func (l *loop) offered(m *member) { l.box.put(msgOffer, m) }
func (l *loop) left(m *member)    { l.box.put(msgLeft, m) }
func (l *loop) woke(m *member)    { l.pair.hot.box.put(msgWoke, m) }

// slot is a loop's state for one partition. It outlives the member until the partition has been removed from the
// broker's fetch session.
type slot struct {
	p       route.Partition
	m       *member // nil after the member has left the loop
	dirty   bool    // the lane must be queried before the next fetch
	paused  bool    // the lane cannot accept data
	cooling bool    // offered to the cold loop

	generation uint32
	probe      probe
	want       entry // the entry for the next request
	listed     bool  // the session contains the partition, with the values in sent
	sent       entry
	limit      route.Offset // end of the fetchable records; outlives the member because the session does not repeat it

	extent    route.LogOffsets
	lastData  time.Time
	corruptAt route.Offset // offset of a batch that was corrupt once, or NoOffset
}

// entry is a partition's state in a fetch session.
type entry struct {
	at       route.Position
	maxBytes int32
	epoch    int32 // current leader epoch
	id       route.TopicID
}

// noLogOffsets means that no log offset is known.
//
//nolint:gochecknoglobals // Go has no struct constants
var noLogOffsets = route.LogOffsets{Start: route.NoOffset, LastStable: route.NoOffset, End: route.NoOffset}
