package statemodel

import "time"

// Config holds the timeouts of a Model.
type Config struct {
	// ResetTimeout limits how long Reset waits for the next partition to finish draining. The timer restarts each time
	// a partition finishes. During this wait, no worker mirrors the partitions that have already drained.
	ResetTimeout time.Duration
}

// DefaultConfig returns the default settings.
func DefaultConfig() Config { return Config{ResetTimeout: 2 * time.Second} }
