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
