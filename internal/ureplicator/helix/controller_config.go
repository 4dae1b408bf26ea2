package helix

import (
	"errors"
	"fmt"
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

const (
	maxDebounce         = 10 * time.Second
	maxOutstandingLimit = 20_000
)

// Validate returns an error that lists every invalid setting.
func (c ControllerConfig) Validate() error {
	errs := []error{c.Config.Validate()}
	if err := checkName("controller", c.Name); err != nil {
		errs = append(errs, err)
	}
	for _, row := range []struct {
		key   string
		value time.Duration
	}{{"debounce", c.Debounce}, {"view_interval", c.ViewInterval}} {
		if row.value < 0 || row.value > maxDebounce {
			errs = append(errs, fmt.Errorf("%s: %s: must be 0s to 10s", row.key, row.value))
		}
	}
	if c.MaxOutstanding < 1 || c.MaxOutstanding > maxOutstandingLimit {
		errs = append(errs, fmt.Errorf(
			"max_outstanding: %d: must be 1 to %d, because ZooKeeper cannot list a larger message queue", c.MaxOutstanding, maxOutstandingLimit))
	}
	if c.StaleAfter < time.Second {
		errs = append(errs, fmt.Errorf(
			"stale_after: %s: must be at least 1s, so that participants have time to delete stale messages themselves", c.StaleAfter))
	}
	return errors.Join(errs...)
}
