package fetcher

import (
	"context"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/internal/route"
)

// fetcher fetches a share of the partitions on one broker. It has three fetch loops: one for active (hot) partitions, one
// for idle (cold) partitions, and one for lagging partitions whose reads are slow (see slow.go).
type fetcher struct {
	f         *Fetchers
	broker    int32
	hot, cold *loop
	slow      *loop
	cancel    context.CancelFunc
	members   int // number of assigned partitions; accessed only by the router
}

func newFetcher(f *Fetchers, broker int32) *fetcher {
	p := &fetcher{f: f, broker: broker}
	p.hot = newLoop(p, true)
	p.cold = newLoop(p, false)
	p.slow = newLoop(p, true)
	return p
}

// start runs the fetch loops until ctx ends or p.cancel is called. Fetchers.Run waits for them.
func (p *fetcher) start(ctx context.Context) {
	ctx, p.cancel = context.WithCancel(ctx)
	p.f.running.Add(1)
	p.f.wg.Go(func() {
		defer p.f.running.Add(-1)
		p.hot.run(ctx)
	})
	p.f.wg.Go(func() { p.cold.run(ctx) })
	p.f.wg.Go(func() { p.slow.run(ctx) })
}

// mailbox is a fetch loop's queue of messages from other goroutines.
type mailbox struct {
	signal chan struct{}

	mu       sync.Mutex
	messages []message
	spare    []message
	pressing bool // see urgent
}

type messageKind int8

const (
	msgOffer messageKind = iota + 1 // the fetch loop may take over the partition
	msgLeft                         // the fetch loop no longer owns the partition
	msgWoke                         // Wake was called, so the partition should be treated as active
)

type message struct {
	kind messageKind
	m    *member
}

func (b *mailbox) put(kind messageKind, m *member) {
	b.mu.Lock()
	b.messages = append(b.messages, message{kind, m})
	b.pressing = b.pressing || kind == msgWoke || kind == msgOffer && m.owner.Load() == nil
	b.mu.Unlock()
	notify(b.signal)
}

// urgent reports whether a queued message concerns a partition that no loop may be fetching. A partition that moves
// between two loops is fetched all the time, and thousands of quiet partitions move constantly.
func (b *mailbox) urgent() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.pressing
}

// take returns the queued messages in order. The slice is valid until the next call.
func (b *mailbox) take() []message {
	b.mu.Lock()
	defer b.mu.Unlock()
	messages := b.messages
	clear(b.spare)
	b.messages = b.spare[:0]
	b.spare = messages
	b.pressing = false
	return messages
}

func (l *loop) offered(m *member) { l.box.put(msgOffer, m) }
func (l *loop) left(m *member)    { l.box.put(msgLeft, m) }

// woke reports a Wake for a partition of this loop. The hot loop handles it for the cold loop.
func (l *loop) woke(m *member) {
	if l.hot {
		l.box.put(msgWoke, m)
		return
	}
	l.fetcher.hot.box.put(msgWoke, m)
}

// slot is a fetch loop's state for one partition. After the partition has left the loop, the slot is kept until the
// partition has also been removed from the broker's fetch session.
type slot struct {
	p       route.Partition
	m       *member // nil after the partition has left the fetch loop
	dirty   bool    // Lane.Want must be called before the next fetch
	paused  bool    // the lane cannot accept data
	leaving *loop   // the loop to which the hot or the slow loop has offered the partition, or nil

	generation uint32
	reread     reread
	want       entry // the partition's values for the next Fetch request
	listed     bool  // the fetch session contains the partition, with the values in the sent field
	sent       entry
	// limit is the end of the readable log: the last stable offset or the high watermark. It is kept after the
	// partition has left the loop, because a fetch session does not repeat unchanged offsets.
	limit route.Offset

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
