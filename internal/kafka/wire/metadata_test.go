package wire

import (
	"cmp"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"
)

func drawTags(t *rapid.T) (tags kmsg.Tags) {
	if rapid.Bool().Draw(t, "tagged") {
		tags.Set(7, []byte("a field of a newer broker"))
	}
	return tags
}

func drawMetadataTopic(t *rapid.T) kmsg.MetadataResponseTopic {
	ids := rapid.SliceOfN(rapid.Int32Range(0, 2), 0, 3)
	topic := kmsg.MetadataResponseTopic{
		ErrorCode:            rapid.Int16Range(0, 3).Draw(t, "topic error"),
		Topic:                new(rapid.String().Draw(t, "name")),
		TopicID:              [16]byte{rapid.Byte().Draw(t, "ID")},
		IsInternal:           rapid.Bool().Draw(t, "internal"),
		AuthorizedOperations: rapid.Int32().Draw(t, "operations"),
		UnknownTags:          drawTags(t),
	}
	// Brokers list the partitions in any order. The numbers can also have holes here.
	for _, n := range rapid.SliceOfNDistinct(rapid.Int32Range(-1, 4), 0, 6, rapid.ID).Draw(t, "partitions") {
		topic.Partitions = append(topic.Partitions, kmsg.MetadataResponseTopicPartition{
			ErrorCode:       rapid.Int16Range(0, 5).Draw(t, "error"),
			Partition:       n,
			Leader:          rapid.Int32Range(-1, 2).Draw(t, "leader"),
			LeaderEpoch:     rapid.Int32().Draw(t, "epoch"),
			Replicas:        ids.Draw(t, "replicas"),
			ISR:             ids.Draw(t, "ISR"),
			OfflineReplicas: ids.Draw(t, "offline"),
			UnknownTags:     drawTags(t),
		})
	}
	return topic
}

// decodedByKmsg converts a topic that kmsg has decoded.
func decodedByKmsg(topic *kmsg.MetadataResponseTopic) decodedTopic {
	out := decodedTopic{
		name: *topic.Topic, errorCode: topic.ErrorCode,
		ID:         topic.TopicID,
		Internal:   topic.IsInternal,
		Operations: Operations(topic.AuthorizedOperations),
		Partitions: []PartitionMetadata{},
	}
	for _, p := range topic.Partitions {
		out.Partitions = append(out.Partitions, PartitionMetadata{
			Partition:   p.Partition,
			Leader:      p.Leader,
			LeaderEpoch: p.LeaderEpoch,
			Replicas:    p.Replicas,
			ISR:         p.ISR,
			Err:         kerr.ErrorForCode(p.ErrorCode),
		})
	}
	slices.SortFunc(out.Partitions, func(a, b PartitionMetadata) int { return cmp.Compare(a.Partition, b.Partition) })
	return out
}

// The test also fails if a newer kmsg adds a version with other fields.
func TestMetadataIsDecodedAsKmsgDecodesIt(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		request := kmsg.NewPtrMetadataRequest()
		request.Version = rapid.Int16Range(0, request.MaxVersion()).Draw(t, "version")
		sent := kmsg.MetadataResponse{
			Version:              request.Version,
			ThrottleMillis:       5,
			Brokers:              []kmsg.MetadataResponseBroker{{NodeID: 1, Host: "a", Port: 9092, Rack: new("r")}, {NodeID: 2}},
			ClusterID:            rapid.Ptr(rapid.String(), true).Draw(t, "cluster"),
			ControllerID:         2,
			Topics:               rapid.SliceOfN(rapid.Custom(drawMetadataTopic), 0, 3).Draw(t, "topics"),
			AuthorizedOperations: 6,
			ErrorCode:            kerr.RebootstrapRequired.Code,
		}
		text := sent.AppendTo(nil)

		want := kmsg.MetadataResponse{Version: request.Version}
		require.NoError(t, want.ReadFrom(text))
		wantTopics := []decodedTopic{}
		for i := range want.Topics {
			wantTopics = append(wantTopics, decodedByKmsg(&want.Topics[i]))
		}
		want.Topics = nil

		got := metadataRequest{request}.ResponseKind()
		require.NoError(t, got.ReadFrom(text))
		require.Equal(t, &metadataResponse{MetadataResponse: want, topics: wantTopics}, got)

		truncated := text[:rapid.IntRange(0, len(text)-1).Draw(t, "length")]
		require.Error(t, metadataRequest{request}.ResponseKind().ReadFrom(truncated))
	})
}

func FuzzMetadataResponse(f *testing.F) {
	f.Add(uint8(1), []byte{0, 0, 0, 0, 0, 0, 0, 0, 0x7f, 0xff, 0xff, 0xff})
	f.Add(uint8(12), []byte{0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0xff, 0xff, 0xff, 0xff, 7})
	f.Fuzz(func(t *testing.T, version uint8, text []byte) {
		resp := &metadataResponse{}
		resp.Version = int16(version) % (resp.MaxVersion() + 1)
		_ = resp.ReadFrom(text)
		require.LessOrEqual(t, cap(resp.topics), len(text))
	})
}
