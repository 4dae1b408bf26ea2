package network

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// Pool limits how many requests of one kind are handled concurrently.
type Pool struct {
	slots    chan struct{} // semaphore with one element per request that is being handled
	rejected prometheus.Counter
}

// NewPool returns a pool that allows the given number of concurrent requests. name is the value of the pool label in
// its metrics.
func NewPool(slots int, name, route string, reg prometheus.Registerer) *Pool {
	labels := prometheus.Labels{"route": route, "pool": name}
	auto := promauto.With(reg)
	p := &Pool{
		slots: make(chan struct{}, slots),
		rejected: auto.NewCounter(prometheus.CounterOpts{
			Name:        "causeway_network_requests_refused_total",
			Help:        "Requests rejected because the limit on concurrent requests was reached.",
			ConstLabels: labels,
		}),
	}
	auto.NewGaugeFunc(prometheus.GaugeOpts{
		Name:        "causeway_network_idle_ratio",
		Help:        "Unused fraction of the limit on concurrent requests.",
		ConstLabels: labels,
	}, p.idle)
	return p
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
