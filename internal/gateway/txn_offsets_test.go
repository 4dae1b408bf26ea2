package gateway

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestTxnOffsetCommitFailsWithAnAbortableErrorAfterASwitch(t *testing.T) {
	for _, fatal := range []*kerr.Error{kerr.InvalidProducerIDMapping, kerr.GroupIDNotFound} {
		partitions := []kmsg.TxnOffsetCommitResponseTopicPartition{{ErrorCode: fatal.Code}}
		(&mapping{switched: true}).response(&kmsg.TxnOffsetCommitResponse{Topics: []kmsg.TxnOffsetCommitResponseTopic{{Partitions: partitions}}})
		require.Equal(t, kerr.UnknownMemberID.Code, partitions[0].ErrorCode, fatal.Message)
	}
}
