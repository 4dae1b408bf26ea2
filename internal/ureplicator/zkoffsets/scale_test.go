package zkoffsets

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/storetest"
)

// many returns n first checkpoints, with 10 partitions per topic.
func many(n int) []offsets.BeginRequest {
	all := make([]offsets.BeginRequest, n)
	for i := range all {
		all[i].Next = storetest.Checkpoint(fmt.Sprintf("topic-%d", i/10), int32(i%10), 1000)
	}
	return all
}

func forward(all []offsets.BeginRequest) (checkpoints []offsets.Checkpoint, parts []route.Partition) {
	for i := range all {
		all[i].Next = advanced(all[i].Next, 1)
		checkpoints, parts = append(checkpoints, all[i].Next), append(parts, all[i].Next.Partition)
	}
	return checkpoints, parts
}

// The test counts transactions instead of measuring time, which would be unreliable on a busy machine.
func TestThousandsOfPartitionsTakeFewTransactions(t *testing.T) {
	t.Parallel()
	chroot := newChroot()
	cfg := config(t, chroot)
	s, o := open(t, cfg), newExternalClient(t, chroot)
	all := many(2_000)
	took := func(label string, do func()) {
		t.Helper()
		start := time.Now()
		do()
		t.Logf("%s: %v", label, time.Since(start).Round(time.Millisecond))
	}
	took("begin", func() { require.NoError(t, s.BeginAll(t.Context(), all)) })
	require.Len(t, o.transactions(all[:300]), 30, "one transaction per topic")
	checkpoints, parts := forward(all)
	took("save", func() { require.NoError(t, s.Save(t.Context(), checkpoints)) })
	written := o.transactions(all[:300])
	require.Len(t, written, 3)
	took("save again, unchanged", func() { require.NoError(t, s.Save(t.Context(), checkpoints)) })
	require.Equal(t, written, o.transactions(all[:300]))
	took("load", func() {
		found, err := open(t, cfg).Load(t.Context(), parts)
		require.NoError(t, err)
		require.Len(t, found, len(all))
		for _, c := range checkpoints {
			require.True(t, found[c.Partition].Equal(c))
		}
	})
}

// transactions returns the zxids of the transactions that last wrote the offset znodes.
func (o externalClient) transactions(all []offsets.BeginRequest) map[int64]bool {
	o.t.Helper()
	seen := map[int64]bool{}
	for _, b := range all {
		_, stat, err := o.conn.Exists(o.offsetPath(b.Next.Partition.Topic, int(b.Next.Partition.Partition)))
		require.NoError(o.t, err)
		seen[stat.Mzxid] = true
	}
	return seen
}

func BenchmarkSave10000(b *testing.B) {
	cfg := config(b, newChroot())
	s, all := open(b, cfg), many(10_000)
	require.NoError(b, s.BeginAll(b.Context(), all))
	b.ReportAllocs()
	for b.Loop() {
		checkpoints, _ := forward(all)
		require.NoError(b, s.Save(b.Context(), checkpoints))
	}
}
