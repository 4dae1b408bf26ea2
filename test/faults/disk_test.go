package faults_test

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kafkatest"
)

// When the disk of the state directory is full, the process must exit with a clear error. After space is freed and the
// process is restarted, no record may be missing or duplicated.
func TestStateDiskFull(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka3)
	const topic = "full"
	k.CreateTopic(t, topic, 40, nil)
	kafkatest.Load(t, k.Bootstrap(), kafkatest.LoadOptions{Topic: topic, Records: 20_000})
	m := newMirrorProcess(t, "mirror", routeFlags(k.Bootstrap(), k.Bootstrap(), topic, "--rename", "{topic}.copy", "--commit-interval", "20ms")...)
	require.NoError(t, os.MkdirAll(m.state(), 0o700))
	if err := syscall.Mount("tmpfs", m.state(), "tmpfs", 0, "size=1m"); errors.Is(err, syscall.EPERM) {
		t.Skip("SKIPPED: a small file system can only be mounted by root")
	} else {
		require.NoError(t, err)
	}
	t.Cleanup(func() { require.NoError(t, syscall.Unmount(m.state(), syscall.MNT_DETACH)) })
	filler := filepath.Join(m.state(), "filler")
	require.NoError(t, os.WriteFile(filler, make([]byte, 1<<20-56<<10), 0o600)) // leaves space for only some of the checkpoints

	m.start(t)
	require.Eventually(t, func() bool { return !m.run.Running() }, time.Minute, 20*time.Millisecond, "the process keeps running although it cannot store checkpoints")
	require.Equal(t, 70, m.run.ExitCode())
	require.Contains(t, m.run.Log(), "no space left on device")

	require.NoError(t, os.Remove(filler))
	m.start(t)
	m.caughtUp(t, topic)
	m.stop(t)
	requireCopy(t, k.Bootstrap(), k.Bootstrap(), topic, topic+".copy", 20_000)
}
