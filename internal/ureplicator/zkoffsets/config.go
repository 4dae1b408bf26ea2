package zkoffsets

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/internal/ureplicator/zkconn"
)

// minSessionTimeout is the shortest usable session timeout, because the client library waits one second before it
// reconnects.
const minSessionTimeout = 2 * time.Second

// Config specifies where the checkpoints of a route are stored.
type Config struct {
	// Address is the ZooKeeper connection string: "host:port,host:port/chroot". The chroot must already exist. The
	// default port is 2181.
	Address string
	// Security holds the credentials and TLS settings. It also determines the ACL of new znodes.
	Security zkconn.Security
	// Group is the consumer group under which uReplicator stores the route's offsets.
	Group string
	// SessionTimeout is the requested session timeout. A connection is considered lost after half of it passes without
	// a response.
	SessionTimeout time.Duration
	// Timeout is how long an operation waits for a response or a reconnect before it fails with offsets.ErrUnavailable.
	Timeout time.Duration
}

// DefaultConfig returns the default settings. The caller must set Address and Group.
func DefaultConfig() Config {
	return Config{SessionTimeout: zkconn.DefaultSessionTimeout, Timeout: 10 * time.Second}
}

// Validate returns an error that lists every invalid setting.
func (c Config) Validate() error {
	var errs []error
	if err := zkconn.ValidateAddress(c.Address); err != nil {
		errs = append(errs, err)
	}
	if c.Group == "" || strings.Contains(c.Group, "/") || c.Group == "." || c.Group == ".." {
		errs = append(errs, fmt.Errorf("group: %q, must be a name without a slash", c.Group))
	}
	if c.SessionTimeout < minSessionTimeout {
		errs = append(errs, fmt.Errorf("session_timeout: %v, must be at least %v", c.SessionTimeout, minSessionTimeout))
	}
	if c.Timeout <= 0 {
		errs = append(errs, fmt.Errorf("timeout: %v, must be greater than 0", c.Timeout))
	}
	return errors.Join(errs...)
}
