package helix

import (
	"errors"
	"fmt"
	"time"

	"github.com/causeway-mirror/causeway/internal/ureplicator/zkconn"
)

// Config holds the ZooKeeper connection settings that participants and controllers have in common.
type Config struct {
	// ZooKeeper is the connection string, with an optional chroot: "zk1:2181,zk2:2181/chroot".
	ZooKeeper string
	Cluster   Cluster
	// Security holds the credentials and TLS settings. It also determines the ACL of new znodes.
	Security zkconn.Security
	// SessionTimeout is the requested session timeout. ZooKeeper may negotiate a different value.
	SessionTimeout time.Duration
	// Waiting, if set, is called periodically while ZooKeeper is unreachable, with the connection error if one is
	// known. A participant also calls it with an ErrDenied error when an ACL prevents it from joining.
	Waiting func(err error)
}

// DefaultConfig returns the default settings. The caller must set ZooKeeper and Cluster.
func DefaultConfig() Config { return Config{SessionTimeout: zkconn.DefaultSessionTimeout} }

const (
	minSessionTimeout = time.Second
	maxSessionTimeout = 10 * time.Minute
)

// Validate returns an error that lists every invalid setting.
func (c Config) Validate() error {
	var errs []error
	if err := zkconn.ValidateAddress(c.ZooKeeper); err != nil {
		errs = append(errs, err)
	}
	if err := checkName("cluster", string(c.Cluster)); err != nil {
		errs = append(errs, err)
	}
	if c.SessionTimeout < minSessionTimeout || c.SessionTimeout > maxSessionTimeout {
		errs = append(errs, fmt.Errorf("session_timeout: %s: must be 1s to 10m", c.SessionTimeout))
	}
	return errors.Join(errs...)
}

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
		Config:         DefaultConfig(),
		Debounce:       20 * time.Millisecond,
		ViewInterval:   50 * time.Millisecond,
		MaxOutstanding: 2000,
		StaleAfter:     time.Minute,
	}
}

// Validate returns an error that lists every invalid setting that users can change.
func (c ControllerConfig) Validate() error {
	return errors.Join(c.Config.Validate(), checkName("controller", c.Name))
}
