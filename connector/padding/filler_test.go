package padding

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
)

func TestFillersUseACodecThatTheTargetAccepts(t *testing.T) {
	t.Parallel()
	require.Equal(t, batch.Zstd, codecFor("producer", nil, false))
	require.Equal(t, batch.Gzip, codecFor("producer", nil, true))
	require.Equal(t, batch.Lz4, codecFor("lz4", nil, false))
	require.Equal(t, batch.None, codecFor("uncompressed", nil, false))
	require.Equal(t, batch.Snappy, codecFor("lz4", []batch.Codec{batch.None, batch.Snappy}, false))
}
