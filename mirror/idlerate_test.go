package mirror

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestRateOfAnIdleLaneIsZero(t *testing.T) {
	t.Parallel()
	m := meter{mean: 100e6, lastAck: time.Now()}
	require.Positive(t, m.meanAt(m.lastAck.Add(5*time.Second)))
	require.Zero(t, m.meanAt(m.lastAck.Add(time.Minute)))
}
