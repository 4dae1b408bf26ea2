package kafkatest

import (
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/causeway-mirror/causeway/test/testkit"
)

// EndOffsets returns the log end offsets of a topic, indexed by partition. It waits until the topic exists and all its
// partitions have a leader.
func (c *Cluster) EndOffsets(t testing.TB, topic string) []int64 {
	t.Helper()
	admin := kadm.NewClient(c.Client(t))
	defer admin.Close() // tests call this method repeatedly
	var listed kadm.ListedOffsets
	testkit.Await(t, func() (err error) {
		listed, err = admin.ListEndOffsets(t.Context(), topic)
		return errors.Join(err, listed.Error())
	})

	ends := make([]int64, len(listed[topic]))
	listed.Each(func(end kadm.ListedOffset) { ends[end.Partition] = end.Offset })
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

// CommitOffset commits an offset of partition 0 for a group. It retries while the coordinator starts or moves.
func (c *Cluster) CommitOffset(t testing.TB, group, topic string, offset int64) {
	t.Helper()
	admin := kadm.NewClient(c.Client(t))
	defer admin.Close()
	var offsets kadm.Offsets
	offsets.AddOffset(topic, 0, offset, -1)
	testkit.Await(t, func() error { return admin.CommitAllOffsets(t.Context(), group, offsets) })
}

// AwaitCommittedOffset waits until a group has the given committed offset for partition 0.
func (c *Cluster) AwaitCommittedOffset(t testing.TB, group, topic string, offset int64) {
	t.Helper()
	admin := kadm.NewClient(c.Client(t))
	defer admin.Close()
	testkit.Await(t, func() error {
		fetched, err := admin.FetchOffsets(t.Context(), group)
		if committed, found := fetched.Lookup(topic, 0); found && committed.At == offset {
			return nil
		}
		return errors.Join(fmt.Errorf("group %s is not at offset %d of %s: %v", group, offset, topic, fetched), err)
	})
}
