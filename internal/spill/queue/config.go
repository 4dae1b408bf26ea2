package queue

import (
	"errors"
	"fmt"
	"time"
)

// Config holds the settings of a Store.
type Config struct {
	Dir          string        // must not be shared with another process
	MaxBytes     int64         // maximum size of all files, including those in the set-aside directory; at least 1
	SegmentBytes int64         // size at which a new segment file is started
	SyncInterval time.Duration // time between two syncs of the written files
	Limits       Limits        // limits of each queue
	MemoryFirst  bool          // makes package spill buffer batches in the queues' memory before it writes them to disk
}

// Limits defines how much a queue keeps in memory and when it overflows to disk.
type Limits struct {
	MemoryCapacity                int           // maximum items in memory; 0 = everything goes to disk
	ByteCapacity                  int64         // maximum bytes in memory, counted in slots of AvgItemSize; 0 = no byte limit
	ByteCapacityBufferPercentage  int           // percentage of ByteCapacity that is reserved for per-item overhead
	AvgItemSize                   int64         // slot size in bytes: an item of n bytes uses ceil(n / AvgItemSize) slots, at least one
	OverflowCapacity              int64         // maximum items on disk; with 0, the connector does not spill and opens no Store
	OverflowTimeout               time.Duration // how long package spill waits for a stalled target before it uses the queue
	OverflowDeactivationThreshold int           // percent of memory that must be free before the queue stops writing to disk
}

// DefaultConfig returns the defaults; Dir and MaxBytes have none.
func DefaultConfig() Config {
	return Config{
		SegmentBytes: 64 << 20,
		SyncInterval: time.Second,
		Limits: Limits{
			MemoryCapacity:                10_000,
			ByteCapacityBufferPercentage:  20,
			AvgItemSize:                   64 << 10,
			OverflowCapacity:              100_000_000,
			OverflowTimeout:               3 * time.Second,
			OverflowDeactivationThreshold: 5,
		},
	}
}

// Validate returns an error that lists every invalid setting.
func (c Config) Validate() error {
	errs := []error{c.Limits.Validate()}
	if c.Dir == "" {
		errs = append(errs, errors.New(`dir "": must name a directory`))
	}
	if c.MaxBytes < 1 {
		errs = append(errs, fmt.Errorf(`max_bytes "%d": must be at least 1`, c.MaxBytes))
	}
	if c.SegmentBytes < 1 {
		errs = append(errs, fmt.Errorf(`segment_bytes "%d": must be at least 1`, c.SegmentBytes))
	}
	if c.SyncInterval <= 0 {
		errs = append(errs, fmt.Errorf(`sync_interval "%s": must be positive`, c.SyncInterval))
	}
	return errors.Join(errs...)
}

// Validate returns an error that lists every invalid limit.
func (l Limits) Validate() error {
	var errs []error
	for _, limit := range []struct {
		key  string
		got  int64
		most int64
	}{
		{"memory_capacity", int64(l.MemoryCapacity), 0},
		{"byte_capacity", l.ByteCapacity, 0},
		{"byte_capacity_buffer_percentage", int64(l.ByteCapacityBufferPercentage), 99},
		{"overflow_capacity", l.OverflowCapacity, 0},
		{"overflow_deactivation_threshold", int64(l.OverflowDeactivationThreshold), 100},
	} {
		switch {
		case limit.got < 0:
			errs = append(errs, fmt.Errorf(`%s "%d": must not be negative`, limit.key, limit.got))
		case limit.most > 0 && limit.got > limit.most:
			errs = append(errs, fmt.Errorf(`%s "%d": must be at most %d`, limit.key, limit.got, limit.most))
		}
	}

	if l.AvgItemSize < 1 {
		errs = append(errs, fmt.Errorf(`avg_item_size "%d": must be at least 1`, l.AvgItemSize))
	}
	if l.OverflowTimeout < 0 {
		errs = append(errs, fmt.Errorf(`overflow_timeout "%s": must not be negative`, l.OverflowTimeout))
	}
	if l.MemoryCapacity == 0 && l.OverflowCapacity == 0 {
		errs = append(errs, errors.New(
			`memory_capacity "0": must be at least 1 if overflow_capacity is 0, or the queue cannot hold anything`,
		))
	}
	return errors.Join(errs...)
}

// slots returns the memory that an item of n bytes uses, in slots (units of AvgItemSize bytes).
func (l Limits) slots(n int) int64 { return max(1, (int64(n)+l.AvgItemSize-1)/l.AvgItemSize) }

// allSlots returns the memory capacity in slots (units of AvgItemSize bytes), or 0 if there is no byte limit.
func (l Limits) allSlots() int64 {
	if l.ByteCapacity == 0 {
		return 0
	}
	return max(1, l.ByteCapacity*int64(100-l.ByteCapacityBufferPercentage)/100/l.AvgItemSize)
}

// fits reports whether the given number of items and their total size are within the memory limits. The size is
// measured in slots of AvgItemSize bytes.
func (l Limits) fits(items int, slots int64) bool {
	all := l.allSlots()
	return items <= l.MemoryCapacity && (all == 0 || slots <= all)
}

// enoughFree reports whether enough memory is free for the queue to stop writing to disk, given the current memory use.
func (l Limits) enoughFree(items int, slots int64) bool {
	free := func(used, all int64) bool {
		return used == 0 || (all-used)*100 >= all*int64(l.OverflowDeactivationThreshold) && used < all
	}
	all := l.allSlots()
	return free(int64(items), int64(l.MemoryCapacity)) && (all == 0 || free(slots, all))
}
