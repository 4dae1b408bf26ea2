package helix

import (
	"errors"
	"fmt"
	"time"

	"github.com/causeway-mirror/causeway/internal/zkconn"
)

// Config is how a cluster's ZooKeeper is reached. The roles have their own settings beside it.
type Config struct {
	// ZooKeeper is the servers and, optionally, the path below which everything lives: "zk1:2181,zk2:2181/chroot".
	ZooKeeper string
	Cluster   Cluster
	// Security holds the credentials and TLS settings, and decides the ACL of new nodes.
	Security zkconn.Security
	// SessionTimeout is what ZooKeeper is asked for; it may grant another one.
	SessionTimeout time.Duration
	// Waiting, if set, is told every now and then that ZooKeeper is waited for, and why it can't be reached, as far as known.
	// A participant also calls it with an ErrDenied error when an ACL prevents it from joining.
	Waiting func(trouble error)
}

// DefaultConfig lacks only the address and the cluster.
func DefaultConfig() Config { return Config{SessionTimeout: zkconn.DefaultSessionTimeout} }

const (
	minSessionTimeout = time.Second
	maxSessionTimeout = 10 * time.Minute
)

// Validate reports all faults at once.
func (c Config) Validate() error {
	var faults []error
	if err := zkconn.ValidateAddress(c.ZooKeeper); err != nil {
		faults = append(faults, err)
	}
	if err := checkName("cluster", string(c.Cluster)); err != nil {
		faults = append(faults, err)
	}
	if c.SessionTimeout < minSessionTimeout || c.SessionTimeout > maxSessionTimeout {
		faults = append(faults, fmt.Errorf("session_timeout: %s: must be 1s to 10m", c.SessionTimeout))
	}
	return errors.Join(faults...)
}
