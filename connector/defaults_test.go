package connector

import (
	"time"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/spill/queue"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/mirror"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// ConfigForTests returns DefaultConfig with typical values for the fields that come from the configuration file.
func ConfigForTests() Config {
	c := DefaultConfig()
	c.Streams = 4
	c.Fetchers = 4
	c.MemoryBytes = 256 << 20
	c.Merge = true
	c.Linger = 20 * time.Millisecond
	c.CommitInterval, c.ShutdownTimeout = 5*time.Second, 30*time.Second
	c.LoopInterval, c.TransactionStallTimeout = 30*time.Second, 30*time.Second
	c.Isolation = ReadCommitted
	c.Start = StartEarliest
	c.CreateTopics = true
	c.AddPartitions = true
	c.On = mirror.PoliciesOf(nil)
	c.DeadLetter = route.DefaultDeadLetter
	c.Spill = queue.DefaultConfig()
	return c
}

// Shown returns the partitions as the API would show them.
func (c *Connector) Shown() []status.Partition {
	r := status.Report{Partitions: c.Status.Partitions(false)}
	return testkit.Values(r.Derived())
}

// ReusesStatus reports whether the next report would not read the lane of any partition.
func (c *Connector) ReusesStatus() bool {
	c.Status.Partitions(false)
	c.Status.mu.Lock()
	defer c.Status.mu.Unlock()
	parts := c.table.sorted()
	return len(c.Status.reuse(parts, make(status.Partitions, len(parts)), true)) == 0
}
