package fetcher

import "time"

// Config decides how partitions are fetched.
type Config struct {
	Fetchers       int           // fetchers per source broker
	ReadCommitted  bool          // leave out aborted transactions and what is not committed yet
	Rack           string        // where we are, so that the leader may send us to a nearer replica (KIP-392); "" = always the leader
	MaxBytes       int32         // largest hot fetch, in bytes
	ColdBytes      int32         // largest cold fetch, in bytes, for all partitions together
	HotWait        time.Duration // how long a hot fetch waits for data while some hot partition is withheld for lack of room
	HotIdleWait    time.Duration // the same while none is; also how long a partition with data may wait to become hot
	ColdWait       time.Duration // how long a cold fetch waits for data
	ColdAfter      time.Duration // a hot partition without data for so long becomes cold
	RequestTimeout time.Duration // for an answer, beyond the time that the broker may wait
	MetadataEvery  time.Duration // how often leaders are looked up without a reason
	MetadataMin    time.Duration // shortest time between two look-ups
	RetryMax       time.Duration // longest time between two tries of a broker or a partition
	GoneAfter      time.Duration // a topic is reported as gone once metadata has said so for this long
	RecreatedAfter time.Duration // and as recreated, once it has given another id for this long
	ReplicaFor     time.Duration // how long a preferred replica is used before the leader is asked again
}

// DefaultConfig returns what suits most routes.
func DefaultConfig() Config {
	return Config{
		Fetchers:       1,
		ReadCommitted:  true,
		MaxBytes:       16 << 20,
		ColdBytes:      256 << 10,
		HotWait:        5 * time.Millisecond,
		HotIdleWait:    50 * time.Millisecond,
		ColdWait:       500 * time.Millisecond,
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
