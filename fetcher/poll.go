package fetcher

import "time"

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
