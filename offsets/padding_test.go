package offsets

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
)

func TestPaddingIsStoredAndChangedOnlyByCompareAndSet(t *testing.T) {
	t.Parallel()
	first := Checkpoint{Partition: route.Partition{Topic: "t"}, SourceOffset: 1000, TargetOffset: 3, ProducerID: 7, LeaderEpoch: -1}
	padded := first.BeginPadding(9)
	require.Equal(t, Unknown, padded.Translate(1000).Precision)
	text, err := json.Marshal(padded)
	require.NoError(t, err)
	require.Contains(t, string(text), `"padding":{"from":3,"to":1000,"producer_id":9}`)
	var read Checkpoint
	require.NoError(t, json.Unmarshal(text, &read))
	require.True(t, read.Equal(padded))

	ended := padded.EndPadding(1000)
	require.True(t, ended.Identical())
	for _, pair := range [][2]Checkpoint{{padded, first}, {padded, first.BeginPadding(10)}, {ended, padded}} {
		_, err := Advance(&pair[0], pair[1])
		require.Error(t, err, "a former owner must not overwrite the padding")
	}
	padded.SourceOffset = 5
	require.Error(t, padded.Validate())
}
