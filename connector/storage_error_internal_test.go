package connector

import (
	"io"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/ureplicator/zkconn"
	"github.com/causeway-mirror/causeway/offsets"
)

func TestNoAuthIsNotReportedAsAFullDisk(t *testing.T) {
	t.Parallel()
	for cause, want := range map[error]events.Type{syscall.ENOSPC: events.DiskFull, zkconn.ErrDenied: events.RouteDegraded} {
		c := idleOn(t, newStore(t), io.Discard)
		require.ErrorIs(t, c.reportStoreFailure(&offsets.StorageError{Op: "load route", Path: "state", Err: cause}), cause)
		emitted := c.deps.Events.Since(0)
		require.Len(t, emitted, 1)
		require.Equal(t, want, emitted[0].Type)
	}
}
