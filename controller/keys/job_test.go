package keys

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
	"github.com/causeway-mirror/causeway/offsets"
)

// failingStore is an empty store whose reads return err.
type failingStore struct {
	offsets.DocumentStore

	err error
}

func (s *failingStore) LoadDocuments(context.Context, ...string) (offsets.Documents, error) {
	return offsets.Documents{}, s.err
}

func TestFailoverDoesNotTrustKeysWhoseResultsAreUnreadable(t *testing.T) {
	t.Parallel()
	store := &failingStore{err: errors.New("timeout")}
	job := &Job{deps: Deps{Store: store}}
	current := newTerm(&job.deps, nil)
	job.current.Store(current)

	facts := &Facts{Targets: map[string]string{}, Checkpoints: map[route.Partition]offsets.Checkpoint{}}
	for topic, cleanup := range map[string]string{"users": "compact", "orders": "delete"} {
		configs := map[string]string{topicconfig.CleanupPolicy: cleanup}
		current.policies.set(topic, policy{readAt: time.Now(), configs: configs, tombstoneRetention: time.Hour})
		p := route.Partition{Topic: topic}
		facts.Targets[topic] = topic
		facts.Checkpoints[p] = offsets.Checkpoint{Partition: p, Continuity: route.Continuity{BeganMs: 1, Equal: true}}
	}

	job.Refresh(t.Context(), facts, false)
	verdicts, _ := job.Assess(facts)
	require.Len(t, verdicts, 1)
	require.Contains(t, verdicts, route.Partition{Topic: "users"})

	store.err = nil
	job.Refresh(t.Context(), facts, false)
	verdicts, unproven := job.Assess(facts)
	require.Empty(t, verdicts)
	require.Empty(t, unproven)
}
