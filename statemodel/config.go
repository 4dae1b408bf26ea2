package statemodel

import "time"

// Config holds the timeouts of a Model.
type Config struct {
	// ResetTimeout is how long Reset keeps waiting after the most recent partition finished draining. The partitions
	// that have already drained are not mirrored by any worker during that wait.
	ResetTimeout time.Duration
}

// DefaultConfig returns the default settings.
func DefaultConfig() Config { return Config{ResetTimeout: 2 * time.Second} }
