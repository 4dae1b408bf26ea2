package cluster_test

import (
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kafkatest"
)

// This test shortens settle_time and otherwise uses the default settings. The tests in package controller cover the
// default settle_time and uneven loads.
func TestRollingRestartEndsBalanced(t *testing.T) {
	t.Parallel()
	const partitions, share = 12, 4
	l, b, workers := startCluster(t, 3)
	topic := kafkatest.Name(t, "orders")
	l.kafka.CreateTopic(t, topic, partitions, nil)
	f := l.startFeed(t, topic, 60)
	b.post(t, "/topics", fmt.Sprintf(`{"topic":%q,"numPartitions":%d}`, topic, partitions), http.StatusOK)
	awaitBalance := func() {
		want := map[string]int{"mirroring": share}
		for _, w := range workers {
			require.Eventually(t, func() bool {
				states := w.states(t)
				maps.DeleteFunc(states, func(_ string, n int) bool { return n == 0 })
				return maps.Equal(states, want)
			}, startTimeout, poll, "%s does not mirror its share", w.id)
		}
	}
	awaitBalance()
	before := countMoves(t, b)

	for _, w := range workers {
		w.stop(t)
		w.start(t)
		w.ready(t)
	}
	awaitBalance()
	// Every partition moves once when its worker stops. The first worker's partitions move a second time. At the end,
	// some partitions also move to the worker that was restarted last.
	moves := countMoves(t, b) - before
	require.Positive(t, moves)
	require.LessOrEqual(t, moves, partitions+2*share)
	written := f.end(t)
	b.caughtUp(t, topic)
	l.requireCopy(t, topic, written)
}

// countMoves sums the controller's move counters over all reasons.
func countMoves(t *testing.T, b *controllerProcess) (moves int) {
	t.Helper()
	code, body := get(t, b.base+"/metrics")
	require.Equal(t, http.StatusOK, code)
	for _, match := range regexp.MustCompile(`(?m)^causeway_rebalance_moves_total\{.*\} (\d+)$`).FindAllStringSubmatch(body, -1) {
		n, err := strconv.Atoi(match[1])
		require.NoError(t, err)
		moves += n
	}
	return moves
}
