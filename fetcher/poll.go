package fetcher

// A Fetch request reserves memory for its response while it waits on the broker, even if no record arrives. In a process
// with many routes, the requests of quiet routes would reserve the memory that a busy route needs.

// minPollBytes is the lower bound of pollBytes.
const minPollBytes = 16 << 10

// pollBytes returns the size of a Fetch request that probably returns little data. Together, such requests of all
// fetchers reserve at most half of the memory that is guaranteed to the route.
func (f *Fetchers) pollBytes() int64 {
	return max(f.deps.Pool.Budget().Guaranteed()/2/max(f.running.Load(), 1), minPollBytes)
}
