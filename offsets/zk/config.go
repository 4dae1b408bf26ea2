package zk

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/internal/zkconn"
)

// leastSession is the shortest session timeout that makes sense: the library waits a second before it connects again.
const leastSession = 2 * time.Second

// Config says where the positions of a route are.
type Config struct {
	// Address is ZooKeeper's servers and the node below which everything lies, which must be there: "host:port,host:port/chroot". A missing port is
	// 2181.
	Address string
	// Security holds the credentials and TLS settings, and decides the ACL of new nodes.
	Security zkconn.Security
	// Group is the consumer group under whose name uReplicator keeps the route's offsets.
	Group string
	// SessionTimeout is asked of ZooKeeper; half of it without a response is a lost connection.
	SessionTimeout time.Duration
	// Timeout is how long an operation waits for ZooKeeper, be it for an answer or until it is back, before it is offsets.ErrUnavailable.
	Timeout time.Duration
}

// DefaultConfig lacks the address and the group.
func DefaultConfig() Config {
	return Config{SessionTimeout: zkconn.DefaultSessionTimeout, Timeout: 10 * time.Second}
}

// Validate reports all faults at once.
func (c Config) Validate() error {
	var faults []error
	if err := zkconn.ValidateAddress(c.Address); err != nil {
		faults = append(faults, err)
	}
	if c.Group == "" || strings.Contains(c.Group, "/") || c.Group == "." || c.Group == ".." {
		faults = append(faults, fmt.Errorf("group: %q, must be a name without a slash", c.Group))
	}
	if c.SessionTimeout < leastSession {
		faults = append(faults, fmt.Errorf("session_timeout: %v, must be at least %v", c.SessionTimeout, leastSession))
	}
	if c.Timeout <= 0 {
		faults = append(faults, fmt.Errorf("timeout: %v, must be more than 0", c.Timeout))
	}
	return errors.Join(faults...)
}
