package queue

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
)

// FuzzSegment opens a directory in which the second of three files has arbitrary contents. Every offset must be
// returned or reported as corrupt, without a missing range.
func FuzzSegment(f *testing.F) {
	first, _ := appendFrame(encodeHeader(origin, 0), source{}.items(0, 2))
	from := source{}.items(0, 2)[1].Next
	second, _ := appendFrame(encodeHeader(origin, from), source{}.items(from, 3))
	then := source{}.items(from, 3)[2].Next
	second, _ = appendFrame(second, source{}.items(then, 1))
	to := source{}.item(then).Next
	third, _ := appendFrame(encodeHeader(origin, to), source{}.items(to, 2))
	end := source{}.items(to, 2)[1].Next
	f.Add(second, false)
	f.Add(second, true)
	f.Add(second[:100], true)
	f.Add([]byte{}, false)
	f.Fuzz(func(t *testing.T, b []byte, last bool) {
		dir := t.TempDir()
		partitionDir := filepath.Join(dir, "orders-3")
		require.NoError(t, os.Mkdir(partitionDir, 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(partitionDir, segmentName(0)), first, 0o600))
		require.NoError(t, os.WriteFile(filepath.Join(partitionDir, segmentName(from)), b, 0o600))
		if !last {
			require.NoError(t, os.WriteFile(filepath.Join(partitionDir, segmentName(to)), third, 0o600))
		}
		r := &rig{t: t, cfg: small(dir), noSync: true}
		r.open(0)
		defer func() { require.NoError(t, r.store.Close()) }()
		take, err := r.queue.Take()
		require.NoError(t, err)
		at := route.Offset(0)
		for {
			item, err := take.Next()
			var c *Corruption
			switch {
			case errors.As(err, &c):
				require.Equal(t, at, c.First)
				require.Greater(t, c.Next, at)
				at = c.Next
				continue
			case errors.Is(err, ErrEmpty):
				require.NoError(t, commitAll(take))
				if !last && !slices.Contains(r.kinds(), SetAside) {
					require.Equal(t, end, at)
				}
				require.Equal(t, r.queue.Stats().Next, max(at, r.queue.Stats().Committed))
				require.Zero(t, r.queue.Stats().Items)
				return
			}
			require.NoError(t, err)
			require.Equal(t, at, item.First)
			at = item.Next
		}
	})
}
