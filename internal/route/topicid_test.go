package route

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// Regression test: a stored topic ID of the wrong length must be rejected. It used to be read as a different ID, so the
// topic appeared to be recreated.
func TestTopicIDOfWrongLengthIsRejected(t *testing.T) {
	t.Parallel()
	want := TopicID{1, 2, 3, 15: 16}
	text, err := want.MarshalText()
	require.NoError(t, err)
	var id TopicID
	require.NoError(t, id.UnmarshalText(text))
	require.Equal(t, want, id)
	for _, wrong := range []string{string(text[:len(text)-2]), string(text) + "AAAA", "AA", "?"} {
		require.Error(t, id.UnmarshalText([]byte(wrong)), wrong)
		require.True(t, id.IsZero())
	}
	require.NoError(t, id.UnmarshalText(nil))
	require.True(t, id.IsZero())
}
