package network

import (
	"github.com/prometheus/client_golang/prometheus"
)

// Pool limits how many requests of one kind are handled concurrently.
type Pool struct {
	slots    chan struct{} // holds one token per slot in use
	rejected prometheus.Counter
}

// TryAcquire takes a slot, or returns false if none is free. After a success, the caller must call Release.
func (p *Pool) TryAcquire() bool {
	select {
	case p.slots <- struct{}{}:
		return true
	default:
		p.rejected.Inc()
		return false
	}
}

// Release frees a slot.
func (p *Pool) Release() { <-p.slots }

// idle returns the fraction of slots that are free.
func (p *Pool) idle() float64 { return 1 - float64(len(p.slots))/float64(cap(p.slots)) }
