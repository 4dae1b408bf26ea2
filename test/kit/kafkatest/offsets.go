package kafkatest

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// EndOffsets returns the log end offsets of a topic, indexed by partition. It waits until the topic exists and all its
// partitions have a leader.
func (c *Cluster) EndOffsets(t testing.TB, topic string) (ends []int64) {
	t.Helper()
	site := NewSite(t, c.Bootstrap())
	defer site.Client.Close() // tests call this method repeatedly
	testkit.AwaitTrue(t, func() bool {
		ends = site.EndOffsets(topic)
		return ends != nil
	}, "topic %s does not exist", topic)
	return ends
}

// RecordCount returns the sum of EndOffsets. It includes transaction markers, and aborted and deleted records.
func (c *Cluster) RecordCount(t testing.TB, topic string) (count int64) {
	t.Helper()
	for _, end := range c.EndOffsets(t, topic) {
		count += end
	}
	return count
}

// AwaitGrowth waits until a topic receives new records.
func (c *Cluster) AwaitGrowth(t testing.TB, topic string) {
	t.Helper()
	before := c.RecordCount(t, topic)
	testkit.AwaitTrue(t, func() bool { return c.RecordCount(t, topic) > before }, "topic %s has no new records", topic)
}

// DeleteRecords deletes the records of partition 0 before an offset, as retention does.
func (c *Cluster) DeleteRecords(t testing.TB, topic string, before int64) {
	t.Helper()
	var offsets kadm.Offsets
	offsets.AddOffset(topic, 0, before, -1)
	deleted, err := kadm.NewClient(c.Client(t)).DeleteRecords(t.Context(), offsets)
	require.NoError(t, errors.Join(err, deleted.Error()))
}

// CommitOffset is Site.Commit for partition 0.
func (c *Cluster) CommitOffset(t testing.TB, group, topic string, offset int64) {
	t.Helper()
	NewSite(t, c.Bootstrap()).Commit(group, topic, 0, offset)
}

// AwaitCommittedOffset is Site.AwaitCommitted for partition 0.
func (c *Cluster) AwaitCommittedOffset(t testing.TB, group, topic string, offset int64) {
	t.Helper()
	NewSite(t, c.Bootstrap()).AwaitCommitted(group, topic, 0, offset)
}
