package network

import (
	"github.com/prometheus/client_golang/prometheus"
)

// Pool limits how many requests of one kind are handled concurrently.
type Pool struct {
	slots    chan struct{} // semaphore with one element per request that is being handled
	rejected prometheus.Counter
}

// TryAcquire admits one request, or returns false if the concurrency limit is reached. After a success, the caller must
// call Release.
func (p *Pool) TryAcquire() bool {
	select {
	case p.slots <- struct{}{}:
		return true
	default:
		p.rejected.Inc()
		return false
	}
}

// Release records that a request admitted by TryAcquire has finished.
func (p *Pool) Release() { <-p.slots }

// idle returns the fraction of the pool's capacity that is unused.
func (p *Pool) idle() float64 { return 1 - float64(len(p.slots))/float64(cap(p.slots)) }
