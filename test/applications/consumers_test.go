package applications

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// newConsumerSite mirrors one topic and one group. The route of the guide's Streams example selects both.
func newConsumerSite(t *testing.T) (s *site, topic string) {
	t.Helper()
	s = newSite(t)
	topic = s.name + "-input"
	s.sjc1.CreateTopic(t, topic, 1, nil)
	return s, topic
}

func (c cluster) produceNumbers(t *testing.T, topic string, first, end int) {
	t.Helper()
	var records []*kgo.Record
	for _, n := range numbers(first, end) {
		records = append(records, &kgo.Record{Topic: topic, Key: []byte(n), Value: []byte(n)})
	}
	c.produce(t, records...)
}

// deleteRecords deletes the start of a partition that is not mirrored yet, so that the offsets of its copy differ.
func (c cluster) deleteRecords(t *testing.T, topic string, before int64) {
	t.Helper()
	deleted, err := c.admin.DeleteRecords(t.Context(), kadm.Offsets{topic: {0: {Topic: topic, At: before}}})
	require.NoError(t, err)
	require.NoError(t, deleted.Error())
}

// awaitSynced waits until the group has the offset on dca1.
func (s *site) awaitSynced(t *testing.T, topic string, offset int64) {
	t.Helper()
	await(t, "the offset to be synced", func() bool {
		s.syncGroup(t)
		return s.dca1.committed(t, s.name, topic).At == offset
	})
}

func TestParallelConsumerContinuesAfterPromote(t *testing.T) {
	t.Parallel()
	s, topic := newConsumerSite(t)
	s.startMirror(t, "streams-start")
	consume := func(on cluster, end int64) []string {
		app := startApplication(t, "parallel-consumer", map[string]string{
			"bootstrap.servers": on.address, "group.id": s.name, "enable.auto.commit": "false", "auto.offset.reset": "earliest",
		})
		app.await(t, "the commit of the last record", func() bool { return on.committed(t, s.name, topic).At == end })
		app.stop(t)
		return strings.Fields(app.result(t))
	}
	s.sjc1.produceNumbers(t, topic, 0, 100)
	require.ElementsMatch(t, numbers(0, 100), consume(s.sjc1, 100))
	s.sjc1.produceNumbers(t, topic, 100, 150)
	s.step(t, "promote")
	require.ElementsMatch(t, numbers(100, 150), consume(s.dca1, 150))
}

func TestConsumerSeesNoForeignMetadataBeforeCutover(t *testing.T) {
	t.Parallel()
	s, topic := newConsumerSite(t)
	s.sjc1.produceNumbers(t, topic, 0, 100)
	s.sjc1.deleteRecords(t, topic, 10)
	s.startMirror(t, "streams-start")
	s.awaitMirrored(t)
	for i, metadata := range []string{"", "completed: 52, 54"} {
		offset := int64(40 + 10*i)
		s.sjc1.commit(t, s.name, kadm.Offset{Topic: topic, At: offset, Metadata: metadata})
		s.awaitSynced(t, topic, offset-10)
		require.Empty(t, s.dca1.committed(t, s.name, topic).Metadata, "the metadata on the source is %q", metadata)
	}
	s.step(t, "readiness")
	s.finding(t, "readiness.json", "offset_metadata_dropped", s.name)
}

func TestCommitIsSyncedAfterItsOutputs(t *testing.T) {
	t.Parallel()
	s, input := newConsumerSite(t)
	output := s.name + "-output"
	s.sjc1.CreateTopic(t, output, 1, nil)
	s.sjc1.produceNumbers(t, input, 0, 100)
	s.startMirror(t, "outputs-start")
	process := func(first, end int) {
		s.sjc1.produceNumbers(t, output, first, end)
		s.sjc1.commit(t, s.name, kadm.Offset{Topic: input, At: int64(end)})
	}
	process(0, 40)
	s.awaitSynced(t, input, 40)

	s.pause(t, output)
	process(40, 100)
	s.awaitMirrored(t, input)
	s.syncGroup(t)
	require.EqualValues(t, 40, s.dca1.committed(t, s.name, input).At)

	s.run(t, "causeway", "topics", "resume", output)
	s.awaitSynced(t, input, 100)
	require.Equal(t, numbers(0, 100), s.dca1.values(t, output))
}

func TestStoredOffsetIsTranslatedAfterFailover(t *testing.T) {
	t.Parallel()
	s, topic := newConsumerSite(t)
	s.sjc1.produceNumbers(t, topic, 0, 2000)
	s.sjc1.deleteRecords(t, topic, 1000)
	s.startMirror(t, "streams-start")
	s.awaitMirrored(t)
	s.link.Refuse()
	s.step(t, "failover")
	var translated []struct {
		TargetOffset int `json:"target_offset"`
	}
	decode(t, s.step(t, "translate"), &translated)
	require.Len(t, translated, 1)
	require.Equal(t, numbers(1500, 2000), s.dca1.values(t, topic)[translated[0].TargetOffset:])
}
