package cli

import (
	"context"
	"encoding/json"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/selection"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func topicsOn(t *testing.T, c *kfake.Cluster) []string {
	t.Helper()
	topics, err := kadm.NewClient(kfaketest.NewClient(t, c)).ListTopics(t.Context())
	require.NoError(t, err)
	return topics.Names()
}

// probeLine returns the arguments of a probe whose source is unreachable.
func probeLine(t *testing.T, target *kfake.Cluster) []string {
	t.Helper()
	return []string{
		"check", "--probe", "--source", "127.0.0.1:1", "--target", target.ListenAddrs()[0], "--topics", "orders", "--state", t.TempDir(),
	}
}

func TestProbeFindsABrokerThatStoresDuplicates(t *testing.T) {
	t.Parallel()
	target := embedded(t)
	target.ControlKey(kmsg.Produce.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		target.KeepControl()
		batch.Batch(req.(*kmsg.ProduceRequest).Topics[0].Partitions[0].Records).SetProducerID(-1)
		return nil, nil, false
	})

	code, stdout, stderr := command(t.Context(), append(probeLine(t, target), "-o", "json")...)
	require.Equal(t, exitFailure, code, stderr)
	type finding struct{ Severity, Key, Value string }
	var findings []finding
	require.NoError(t, json.Unmarshal([]byte(stdout), &findings))
	require.Equal(t, []finding{{"ok", "probe.at_least_once", "holds"}, {"error", "probe.exactly_once", "broken"}}, findings[:2])
	require.Contains(t, findings, finding{"ok", "probe.settings", "--delivery at-least-once"})
	require.Empty(t, topicsOn(t, target))
}

func TestProbeNamesTheTopicThatItCannotDelete(t *testing.T) {
	t.Parallel()
	target := embedded(t)
	target.ControlKey(kmsg.CreateTopics.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
		target.SleepControl(func() {
			target.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.DeleteTopics}, Err: kerr.TopicAuthorizationFailed, Count: -1})
		})
		return nil, nil, false
	})
	output := exits(t, exitFailure, "", probeLine(t, target)...)
	topics := topicsOn(t, target)
	require.Len(t, topics, 1)
	require.Contains(t, output, "--delete --topic "+topics[0])
}

func TestProbeCreatesNoTopicIfDeletionIsDisabled(t *testing.T) {
	t.Parallel()
	target := embedded(t)
	target.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.DeleteTopics}, Err: kerr.TopicDeletionDisabled, Count: -1})
	exits(t, exitFailure, "", probeLine(t, target)...)
	require.Empty(t, topicsOn(t, target))
}

// The broker holds a request until the program has handled the signal.
func TestInterruptedProbeLeavesNoTopic(t *testing.T) {
	testkit.NotShort(t)
	t.Parallel()
	for _, row := range []struct {
		key    kmsg.Key
		nth    int32
		signal syscall.Signal
	}{
		{kmsg.CreateTopics, 1, syscall.SIGINT},
		{kmsg.Produce, 3, syscall.SIGTERM},
		{kmsg.DeleteTopics, 2, syscall.SIGINT}, // the first request only tests whether the target deletes topics
	} {
		t.Run(row.key.Name(), func(t *testing.T) {
			t.Parallel()
			target := embedded(t)
			var requests atomic.Int32
			held, release := context.WithCancel(t.Context())
			defer release()
			target.ControlKey(row.key.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
				target.KeepControl()
				if requests.Add(1) == row.nth {
					target.SleepControl(func() { <-held.Done() })
				}
				return nil, nil, false
			})

			p := harness.Start(t, "check", append([]string{"causeway"}, probeLine(t, target)...)...)
			testkit.AwaitTrue(t, func() bool { return requests.Load() >= row.nth })
			p.Signal(row.signal)
			awaitLog(t, p, "interrupted")
			release()
			require.NotContains(t, []int{exitOK, endedBySignal}, p.AwaitExit())
			require.Contains(t, p.Log(), selection.ProbePrefix)
			require.NotContains(t, p.Log(), "--delete")
			require.Empty(t, topicsOn(t, target))
		})
	}
}
