package chaos_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// disk is a small tmpfs that holds a worker's spill directory.
type disk struct{ dir string }

const diskBytes = 8 << 20

// newDisk mounts a tmpfs at dir. It returns nil if the process is not allowed to mount.
func newDisk(t *testing.T, dir string) *disk {
	t.Helper()
	require.NoError(t, os.MkdirAll(dir, 0o700))
	err := syscall.Mount("tmpfs", dir, "tmpfs", 0, fmt.Sprintf("size=%d", diskBytes))
	if errors.Is(err, syscall.EPERM) {
		t.Run("full disk", func(t *testing.T) { t.Skip(testkit.NeedsPrivileges + "only root can mount a file system") })
		return nil
	}
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, syscall.Unmount(dir, syscall.MNT_DETACH)) })
	return &disk{dir}
}

// inject fills the disk, and frees the space again after the fault's duration.
func (d *disk) inject(ctx context.Context, a action) error {
	filler := filepath.Join(d.dir, "filler")
	if err := os.WriteFile(filler, make([]byte, 2*diskBytes), 0o600); !errors.Is(err, syscall.ENOSPC) {
		return fmt.Errorf("fill a disk: %w", err)
	}
	testkit.Sleep(ctx, a.duration)
	if err := os.Remove(filler); err != nil {
		return fmt.Errorf("free disk space: %w", err)
	}
	return nil
}
