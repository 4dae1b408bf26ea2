package faults_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
)

// The mirror is killed after it has copied records beyond its checkpoint. The source deletes some of those records
// before the restart. The mirror must not skip newer records on the assumption that it has already copied them.
func TestSourceDeletesBeyondTheCheckpoint(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka3)
	const topic = "beheaded"
	k.CreateTopic(t, topic, 1, nil)
	m := mirrorWithin(t, k, topic, "--commit-interval", "1h")
	m.Start()
	k.Load(t, topic, 0, 10_000)
	m.API().AwaitCaughtUp(topic)
	m.Kill()
	k.DeleteRecords(t, topic, 5000)
	k.Load(t, topic, 10_000, 7000)
	m.Start()
	m.API().AwaitCaughtUp(topic)
	m.Stop()
	require.EqualValues(t, 17_000, k.RecordCount(t, topic+".copy"),
		"the target must have each record once, although the source has only the last 12,000")
}

// The target topic is deleted and recreated while the mirror is idle. The broker returns no error, because a new log
// accepts any sequence number, so the mirror must detect the change itself.
func TestTargetRecreatedWhileIdle(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka3)
	const topic = "anew"
	k.CreateTopic(t, topic, 1, nil)
	m := mirrorWithin(t, k, topic)
	m.Start()
	awaitMirroring(t, m, k, topic)
	k.RecreateTopic(t, topic+".copy", 1)
	k.Load(t, topic, 0, 500)
	m.API().AwaitEvent("target_changed", topic)
	m.API().AwaitEvent("partition_halted", topic)
	m.Stop()
}
