package statemodel

import "time"

// Config bounds what would hold others up.
type Config struct {
	// ResetPatience is how long Reset goes on after the last partition that was drained. While it does, nobody mirrors those that were.
	ResetPatience time.Duration
}

// DefaultConfig is what is right without a reason to change it.
func DefaultConfig() Config { return Config{ResetPatience: 2 * time.Second} }
