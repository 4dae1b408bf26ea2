package helix

import (
	"errors"
	"time"
)

// ControllerConfig configures a Controller.
type ControllerConfig struct {
	Config
	// Name is the name of this controller. It is written to the LEADER znode.
	Name string
	// Debounce is how long the controller collects watch events before it reads and processes the changes.
	Debounce time.Duration
	// ViewInterval is the minimum time between two writes of external views.
	ViewInterval time.Duration
	// MaxOutstanding is the maximum number of messages in the queue of one instance. A queue with more than about
	// 26,000 messages cannot be listed, because the response exceeds ZooKeeper's size limit.
	MaxOutstanding int
	// StaleAfter is how long the controller waits before it deletes a stale message from a queue. A message is stale if
	// its recipient can no longer execute it.
	StaleAfter time.Duration
}

// DefaultControllerConfig returns the default settings. The caller must set ZooKeeper, Cluster and Name.
func DefaultControllerConfig() ControllerConfig {
	return ControllerConfig{
		Config: DefaultConfig(), Debounce: 20 * time.Millisecond, ViewInterval: 50 * time.Millisecond, MaxOutstanding: 2000,
		StaleAfter: time.Minute,
	}
}

// Validate returns an error that lists every invalid setting that users can change.
func (c ControllerConfig) Validate() error {
	return errors.Join(c.Config.Validate(), checkName("controller", c.Name))
}
