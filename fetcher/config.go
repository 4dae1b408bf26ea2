package fetcher

import "time"

// Config controls how partitions are fetched. Hot partitions have recent data; cold partitions are idle.
type Config struct {
	Fetchers      int    // fetchers per source broker
	ReadCommitted bool   // use isolation level read_committed
	Rack          string // client rack for fetching from followers (KIP-392); empty means leader only
	MaxBytes      int32  // maximum bytes per Fetch request for active partitions
	ColdBytes     int32  // maximum bytes per Fetch request for all idle partitions together
	// HotWait is the max wait of a Fetch request for active partitions. It applies when the request omits an active
	// partition whose send queue is full.
	HotWait time.Duration
	// HotIdleWait is the max wait of a Fetch request that includes all active partitions. A partition that becomes
	// active waits at most this long to be included in the next request.
	HotIdleWait time.Duration
	// Linger is the interval between the Fetch requests of partitions that have caught up. 0 means no delay. See
	// lingerInterval for thousands of partitions.
	Linger         time.Duration
	ColdWait       time.Duration // max wait of a Fetch request for idle partitions
	SlowWait       time.Duration // max wait of a Fetch request for lagging partitions whose reads are slow
	ColdAfter      time.Duration // a partition counts as idle, or as slow if it lags, after this time without data
	RequestTimeout time.Duration // response timeout, in addition to the max wait
	MetadataEvery  time.Duration // interval of the periodic metadata refresh
	MetadataMin    time.Duration // minimum time between metadata requests
	RetryMax       time.Duration // maximum retry backoff for a broker or a partition
	GoneAfter      time.Duration // a topic is reported as deleted after it has been missing for this long
	RecreatedAfter time.Duration // a topic is reported as recreated after its ID has differed for this long
	ReplicaFor     time.Duration // how long to use a preferred read replica before returning to the leader
}

// DefaultConfig returns values that suit most routes.
func DefaultConfig() Config {
	return Config{
		Fetchers:       1,
		ReadCommitted:  true,
		MaxBytes:       16 << 20,
		ColdBytes:      256 << 10,
		HotWait:        5 * time.Millisecond,
		HotIdleWait:    50 * time.Millisecond,
		ColdWait:       500 * time.Millisecond,
		SlowWait:       20 * time.Second,
		ColdAfter:      time.Second,
		RequestTimeout: 10 * time.Second,
		MetadataEvery:  time.Minute,
		MetadataMin:    100 * time.Millisecond,
		RetryMax:       5 * time.Second,
		GoneAfter:      30 * time.Second,
		RecreatedAfter: 3 * time.Second,
		ReplicaFor:     5 * time.Minute,
	}
}
