package mirror

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Regression test: the fetch size of a lagging partition must be able to grow beyond 1 MiB. The previous fetch response
// is still in memory when the next fetch is sent, so the buffer needs space for more than two responses.
func TestFetchesFromADistantSourceDoNotStaySmall(t *testing.T) {
	t.Parallel()
	const trip, ack, most = 100 * time.Millisecond, time.Millisecond, 32 << 20
	now := time.Unix(1, 0)
	var m meter
	held := int64(1 << 20)
	for range 20 {
		capacity := m.limit(now, most) - held
		m.acked(now.Add(ack), &entry{batch: make([]byte, held), sent: now})
		m.fetched(trip)
		now, held = now.Add(trip+2*ack), max(capacity, 0)
	}
	require.EqualValues(t, most, m.limit(now, most))
}
