package connector

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/mirror"
)

// Regression test: a partition that fails to start must be shown as halted. Its target
// partition must not be shown as "-0".
func TestPartitionThatHaltsAtItsStartIsCountedAndNamed(t *testing.T) {
	t.Parallel()
	c := idle(t, io.Discard)
	pair, part := assignOne(t, c, nil)
	require.Equal(t, status.StateStarting, c.Shown()[0].State)
	c.table.setTargets(pair, pair.TargetOf)
	c.starter.reporter.markFailed(pair.parts, status.ConfigurationInvalid.Haltf("no such target"))
	s := c.Shown()[0]
	require.Equal(t, status.StateHalted, s.State)
	require.Equal(t, "t", s.TargetTopic)
	require.EqualValues(t, -1, s.LagRecords)

	c.starter.reporter.markFailed(pair.parts, io.EOF)
	require.True(t, status.Has(c.Shown()[0].Conditions, status.ConfigurationInvalid), "a retriable error must not hide the halt")
	c.starter.reporter.markFailed(pair.parts, status.ConfigurationInvalid.Haltf("again"))
	require.NoError(t, c.starter.startTopic(t.Context(), pair))
	require.Equal(t, status.StateStarting, c.Shown()[0].State)
	require.NotNil(t, part.lane)
	emitted := c.deps.Events.Since(0)
	require.Len(t, emitted, 2, "one event for the halt and one for the recovery")
	require.Equal(t, events.PartitionHalted, emitted[0].Type)
	require.Equal(t, events.PartitionRecovered, emitted[1].Type)
}

// Regression test: while the target partition is unknown, the status must show the source partition's number instead of
// 0.
func TestUnknownTargetShowsSourcePartitionNumber(t *testing.T) {
	t.Parallel()
	c := idle(t, io.Discard)
	c.Assignment.Add(route.Partition{Topic: "t", Partition: 3})
	require.EqualValues(t, 3, c.Shown()[0].TargetPartition)
}

// Regression test: if new partitions cannot start because one of them has no leader, the worker must log one warning
// for all of them, not one for each partition.
func TestNewPartitionsThatCannotStartAreLoggedOnce(t *testing.T) {
	t.Parallel()
	var logged bytes.Buffer
	c := idle(t, &logged)
	topic, old := assignOne(t, c, nil)
	fresh, leaderless := newPartition(route.Partition{Topic: "t", Partition: 1}, nil), newPartition(route.Partition{Topic: "t", Partition: 2}, nil)
	topic.parts = append(topic.parts, fresh, leaderless)
	topic.Source.Partitions = []wire.PartitionMetadata{{}, {Partition: 1}, {Partition: 2, Leader: -1}}
	require.NoError(t, c.starter.startTopic(t.Context(), topic))
	require.Equal(t, running, old.state)
	require.Equal(t, 1, strings.Count(logged.String(), "[WARN]"), logged.String())
	require.Contains(t, logged.String(), "partitions=2 first=t-1")
	require.Equal(t, leaderless.reason, fresh.reason)

	logged.Reset()
	c.starter.reporter.markFailed([]*partition{fresh}, status.ConfigurationInvalid.Haltf("no such target"))
	require.NotContains(t, logged.String(), "[WARN]", "the event of a halt is logged, so a warning would repeat it")
}

// A shutdown while partitions are starting must not be logged as a cluster error.
func TestShutdownDuringAStartIsNotLogged(t *testing.T) {
	t.Parallel()
	var logged bytes.Buffer
	c := idle(t, &logged)
	topic, _ := assignOne(t, c, nil)
	c.starter.reporter.markFailed(topic.parts, fmt.Errorf("target: %w", context.Canceled))
	require.Empty(t, logged.String())
	c.starter.reporter.markFailed(topic.parts, fmt.Errorf("target: %w", context.DeadlineExceeded))
	require.Contains(t, logged.String(), "[WARN]")
}

// An assigned topic may have been deleted from the source before the worker started.
func TestMissingSourceTopicHaltsOnlyItself(t *testing.T) {
	t.Parallel()
	c := idle(t, io.Discard)
	c.starter.reporter.on.Deleted = mirror.Halt
	topic, part := assignOne(t, c, nil)
	now := time.Now()
	c.starter.reporter.markSourceMissing(topic.parts, kerr.UnknownTopicOrPartition, now)
	require.Equal(t, starting, part.state, "a broker that has just started knows no topic")
	now = now.Add(c.cfg.Timers.MissingTopicAfter)
	c.starter.reporter.markSourceMissing(topic.parts, nil, now)
	require.Equal(t, halted, part.state)

	c.starter.reporter.markSourceMissing(topic.parts, kerr.LeaderNotAvailable, now)
	require.Equal(t, starting, part.state)
	c.starter.reporter.markSourceMissing(topic.parts, kerr.TopicAuthorizationFailed, now)
	require.Equal(t, halted, part.state)
	require.Equal(t, status.ACLMissing, part.halt.Code)

	c.starter.reporter.markFailed(topic.parts, status.ConfigurationInvalid.Haltf("create target topic: %w", kerr.ClusterAuthorizationFailed))
	require.Equal(t, status.ACLMissing, part.halt.Code)
}

func TestMissingSourceTopicStopsByPolicy(t *testing.T) {
	t.Parallel()
	c := idle(t, io.Discard)
	topic, part := assignOne(t, c, nil)
	part.missingSince = time.Now().Add(-c.cfg.Timers.MissingTopicAfter)
	for range 2 {
		c.starter.newAttempt().mapTopics(&wire.Metadata{Topics: map[string]wire.TopicMetadata{"t": {Err: kerr.UnknownTopicOrPartition}}})
		s := c.Shown()[0]
		require.Equal(t, []string{"stopped", mirror.ReasonDeleted, ""}, []string{string(s.State), s.Reason, s.LastError})
	}
	emitted := c.deps.Events.Since(0)
	require.Len(t, emitted, 1)
	require.Equal(t, []any{events.TopicDeleted, events.Warning}, []any{emitted[0].Type, emitted[0].Severity})

	c.starter.reporter.markFailed(topic.parts, kerr.LeaderNotAvailable)
	require.Equal(t, status.StateStarting, c.Shown()[0].State)
}
