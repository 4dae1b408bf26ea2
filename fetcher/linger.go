package fetcher

import (
	"context"
	"time"
)

// progress summarizes one Fetch response.
type progress struct {
	batches int  // number of batches that were passed to lanes
	data    bool // some partition received records
	backlog bool // some partition has records that did not fit into the response
}

func (p *progress) add(data, backlog bool) {
	p.data = p.data || data
	p.backlog = p.backlog || backlog
}

// delay returns how long to wait before the next Fetch request. elapsed is the time since an instant that all fetchers
// share. The fetchers therefore send their requests together, and the records can share Produce requests too.
//
// A backlog is never delayed. After an empty response, the next request is not delayed either. It waits on the broker,
// so the first record after a pause is copied at once.
func (p *progress) delay(elapsed, interval time.Duration) time.Duration {
	if interval <= 0 || !p.data || p.backlog {
		return 0
	}
	return interval - elapsed%interval
}

const (
	// partitionsPerLinger is the number of partitions of a broker for which the delay grows by Config.Linger. A broker
	// reads every partition of a fetch session for each request, whether or not it has new records.
	partitionsPerLinger = 500
	// maxLinger limits that growth. It is below Config.ColdAfter, so that the delay does not make a partition look idle.
	maxLinger = 500 * time.Millisecond
)

// lingerInterval returns the time between two Fetch requests for the given number of partitions on one broker.
func lingerInterval(configured time.Duration, partitions int) time.Duration {
	return max(configured, min(configured*time.Duration(1+partitions/partitionsPerLinger), maxLinger))
}

// linger delays the next Fetch request of partitions that have caught up. Without the delay, the broker would respond to
// a Fetch request for every batch that a producer writes. The delay is on the client, because a broker checks a request
// that waits for fetch.min.bytes again after every write.
//
// An urgent message ends the delay, because it can announce a partition with a backlog.
func (l *loop) linger(ctx context.Context) {
	delay := l.progress.delay(time.Since(l.f.created), lingerInterval(l.f.cfg.Linger, l.active*l.f.cfg.Fetchers))
	l.progress = (progress{})
	if delay == 0 {
		return
	}
	timer := time.NewTimer(delay)
	defer timer.Stop()
	for !l.box.urgent() {
		select {
		case <-l.box.signal:
		case <-timer.C:
			return
		case <-ctx.Done():
			return
		}
	}
}

// A Fetch request reserves memory for its response while it waits on the broker, even if no record arrives. In a process
// with many routes, the requests of quiet routes would reserve the memory that a busy route needs.

// minPollBytes is the lower bound of pollBytes.
const minPollBytes = 16 << 10

// pollBytes returns the size of a Fetch request that probably returns little data. Together, such requests of all
// fetchers reserve at most half of the memory that is guaranteed to the route.
func (f *Fetchers) pollBytes() int64 {
	return max(f.deps.Pool.Budget().Guaranteed()/2/max(f.running.Load(), 1), minPollBytes)
}

const (
	// routesPerColdWait is the number of routes for which the wait of idle partitions grows by Config.ColdWait.
	routesPerColdWait = 10
	maxColdWaits      = 4
)

// coldWait returns the max wait of a Fetch request for idle partitions. It is longer in a process with many routes,
// whose empty responses would otherwise cost several percent of a core. A record still ends the wait at once.
func (f *Fetchers) coldWait() time.Duration {
	routes := f.deps.Pool.Budget().Limit().Budgets()
	return f.cfg.ColdWait * time.Duration(min(1+routes/routesPerColdWait, maxColdWaits))
}
