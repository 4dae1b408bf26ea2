package fetcher

import (
	"context"

	"github.com/causeway-mirror/causeway/internal/backoff"
)

// Before Kafka 3.8, the max wait of a Fetch request is also the deadline of a read from tiered storage. The broker cancels
// a slower read, and returns no records and no error (KAFKA-15776). It also holds back the records of all other partitions
// of the request until that read has ended. A longer max wait in the hot loop would therefore delay every partition.
//
// So a lagging partition that gets no records moves to the slow loop, and stays there until it has caught up. The long max
// wait of that loop costs nothing, because the broker responds as soon as it has records.

func (l *loop) isSlow() bool { return l == l.fetcher.slow }

// passedOver reports whether the last response had no records at the partition's position, although it had space for them.
func (l *loop) passedOver(s *slot) bool { return l.hadSpace && s.listed && s.sent.at == s.want.at }

// awaitsSlowRead reports whether the next request needs Config.SlowWait. Without a lagging partition, a long poll would only
// delay the next partition that moves to the slow loop.
func (l *loop) awaitsSlowRead() bool {
	if !l.isSlow() {
		return false
	}
	for _, s := range l.slots {
		if s.lagging() {
			return true
		}
	}
	return false
}

// retrySlowReads prepares the slow loop's next request after a response without records.
//
// The broker reads only the first tiered partition of a fetch session, and moves it to the end only if it had records. A
// new session has a random order, so one unreadable partition does not block the others.
func (l *loop) retrySlowReads(ctx context.Context) {
	if l.awaitsSlowRead() {
		l.session.renew()
	}
	l.hotLimit = min(l.hotLimit, l.f.pollBytes()) // the request reserves this memory for its whole wait
	backoff.Sleep(ctx, l.f.cfg.HotIdleWait)       // the broker may have responded without waiting
}
