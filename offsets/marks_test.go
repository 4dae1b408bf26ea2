package offsets_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

func TestOnlyACheckpointWithSourceMarksNeedsVersion2(t *testing.T) {
	t.Parallel()
	c := offsets.Checkpoint{Partition: route.Partition{Topic: "t"}}
	v1, err := json.Marshal(c)
	require.NoError(t, err)
	require.Contains(t, string(v1), `"v":1`)
	require.NotContains(t, string(v1), "source_marks")

	c.SourceMarks = route.LogMarks{First: route.BatchMark{Next: 1, CRC: 2, Timestamp: 3}, Last: route.BatchMark{Next: 4, CRC: 5, Timestamp: 6}}
	v2, err := json.Marshal(c)
	require.NoError(t, err)
	require.Contains(t, string(v2), `"v":2`)
	var read offsets.Checkpoint
	require.NoError(t, json.Unmarshal(v2, &read))
	require.True(t, c.Equal(read))

	for name, text := range map[string]string{
		"version 1 with marks":    strings.Replace(string(v2), `"v":2`, `"v":1`, 1),
		"version 2 without marks": strings.Replace(string(v1), `"v":1`, `"v":2`, 1),
		"one mark only":           strings.Replace(string(v2), `"next_offset":1,`, "", 1),
	} {
		require.Error(t, json.Unmarshal([]byte(text), &read), name)
	}
}
