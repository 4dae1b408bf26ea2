package applications

import (
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/test/kit/applibs"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// newConsumerSite mirrors one topic and one group. The route of the guide's Streams example selects both.
func newConsumerSite(t *testing.T) (s *site, topic string) {
	t.Helper()
	s = newSite(t)
	topic = s.name + "-input"
	s.sjc1.CreateTopic(t, topic, 1, nil)
	return s, topic
}

func (c cluster) produceNumbers(topic string, first, end int) {
	var records []*kgo.Record
	for _, n := range numbers(first, end) {
		records = append(records, &kgo.Record{Topic: topic, Key: []byte(n), Value: []byte(n)})
	}
	c.Send(records...)
}

// awaitSynced waits until the group has the offset on dca1.
func (s *site) awaitSynced(t *testing.T, topic string, offset int64) {
	t.Helper()
	testkit.AwaitTrue(t, func() bool {
		s.syncGroup()
		return s.dca1.committed(t, s.name, topic).At == offset
	}, "waiting for the offset to be synced")
}

func TestParallelConsumerContinuesAfterPromote(t *testing.T) {
	t.Parallel()
	s, topic := newConsumerSite(t)
	s.startMirror(streamsRoute)
	source, err := filepath.Abs(filepath.Join("java", "ParallelReader.java"))
	require.NoError(t, err)
	consume := func(on cluster, end int64) []string {
		// Parallel Consumer 0.5.3.3 fails with the client of Kafka 4.4, which has moved an internal class that it uses.
		line, err := javaCommand(applibs.Libs, kafkatest.Kafka3, t.TempDir(), source, on.address, s.name, topic, strconv.FormatInt(end, 10))
		require.NoError(t, err)
		return strings.Fields(harness.Run(t, line...).OK(t))
	}
	s.sjc1.produceNumbers(topic, 0, 100)
	require.ElementsMatch(t, numbers(0, 100), consume(s.sjc1, 100))
	s.sjc1.produceNumbers(topic, 100, 150)
	s.promote()
	require.ElementsMatch(t, numbers(100, 150), consume(s.dca1, 150))
}

func TestConsumerSeesNoForeignMetadataBeforeCutover(t *testing.T) {
	t.Parallel()
	s, topic := newConsumerSite(t)
	s.sjc1.produceNumbers(topic, 0, 100)
	s.sjc1.DeleteRecords(t, topic, 10) // so that the offsets of the copy differ
	s.startMirror(streamsRoute)
	s.awaitMirrored(t)
	for i, metadata := range []string{"", "completed: 52, 54"} {
		offset := int64(40 + 10*i)
		s.sjc1.commit(t, s.name, kadm.Offset{Topic: topic, At: offset, Metadata: metadata})
		s.awaitSynced(t, topic, offset-10)
		require.Empty(t, s.dca1.committed(t, s.name, topic).Metadata, "the metadata on the source is %q", metadata)
	}
	s.step("readiness")
	s.finding(t, "readiness.json", "offset_metadata_dropped", s.name)
}

func TestCommitIsSyncedAfterItsOutputs(t *testing.T) {
	t.Parallel()
	s, input := newConsumerSite(t)
	output := s.name + "-output"
	s.sjc1.CreateTopic(t, output, 1, nil)
	s.sjc1.produceNumbers(input, 0, 100)
	s.startMirror(outputsRoute)
	process := func(first, end int) {
		s.sjc1.produceNumbers(output, first, end)
		s.sjc1.commit(t, s.name, kadm.Offset{Topic: input, At: int64(end)})
	}
	process(0, 40)
	s.awaitSynced(t, input, 40)

	s.pause(t, output)
	process(40, 100)
	s.awaitMirrored(t, input)
	s.syncGroup()
	require.EqualValues(t, 40, s.dca1.committed(t, s.name, input).At)

	s.api.CLI("topics", "resume", output).OK(t)
	s.awaitSynced(t, input, 100)
	require.Equal(t, numbers(0, 100), s.dca1.Values(output))
}

func TestStoredOffsetIsTranslatedAfterFailover(t *testing.T) {
	t.Parallel()
	s, topic := newConsumerSite(t)
	s.sjc1.produceNumbers(topic, 0, 2000)
	s.sjc1.DeleteRecords(t, topic, 1000) // so that the offsets of the copy differ
	s.startMirror(streamsRoute)
	s.awaitMirrored(t)
	s.link.Refuse()
	s.failover()
	var translated []struct {
		TargetOffset int `json:"target_offset"`
	}
	decode(t, s.step("translate"), &translated)
	require.Len(t, translated, 1)
	require.Equal(t, numbers(1500, 2000), s.dca1.Values(topic)[translated[0].TargetOffset:])
}
