package mirror

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// The next fetch is sent while the last answer is still held. With room for two answers it was never larger than the last, and a partition
// with a growing lag stayed at 1 MiB a round trip.
func TestFetchesFromADistantSourceDoNotStaySmall(t *testing.T) {
	t.Parallel()
	const trip, ack, most = 100 * time.Millisecond, time.Millisecond, 32 << 20
	now := time.Unix(1, 0)
	var m meter
	held := int64(1 << 20)
	for range 20 {
		room := m.limit(now, most) - held
		m.acked(now.Add(ack), &entry{batch: make([]byte, held), sent: now})
		m.fetched(trip)
		now, held = now.Add(trip+2*ack), max(room, 0)
	}
	require.EqualValues(t, most, m.limit(now, most))
}
