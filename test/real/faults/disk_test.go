package faults_test

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// When the disk of the state directory is full, the process must exit with a clear error. After space is freed and the
// process is restarted, no record may be missing or duplicated.
func TestStateDiskFull(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka3)
	const topic = "full"
	k.CreateTopic(t, topic, 40, nil)
	k.Load(t, topic, 0, 20_000)
	m := mirrorWithin(t, k, topic, "--commit-interval", "20ms")
	require.NoError(t, os.MkdirAll(stateDir(m), 0o700))
	if err := syscall.Mount("tmpfs", stateDir(m), "tmpfs", 0, "size=1m"); errors.Is(err, syscall.EPERM) {
		t.Skip(testkit.NeedsPrivileges + "a small file system can only be mounted by root")
	} else {
		require.NoError(t, err)
	}
	t.Cleanup(func() { require.NoError(t, syscall.Unmount(stateDir(m), syscall.MNT_DETACH)) })
	filler := filepath.Join(stateDir(m), "filler")
	require.NoError(t, os.WriteFile(filler, make([]byte, 1<<20-56<<10), 0o600)) // leaves space for only some of the checkpoints

	m.Start()
	require.Equal(t, 70, m.AwaitExit())
	require.Contains(t, m.Log(), syscall.ENOSPC.Error())

	require.NoError(t, os.Remove(filler))
	m.Start()
	m.API().AwaitCaughtUp(topic)
	m.Stop()
	k.RequireCopy(t, k, topic, topic+".copy", 20_000)
}
