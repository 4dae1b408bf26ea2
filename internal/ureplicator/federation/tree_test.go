package federation

import (
	"strconv"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/ureplicator/helix"
	"github.com/causeway-mirror/causeway/internal/ureplicator/rest"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// newStore returns the store of deployment "d" in an empty chroot.
func newStore(t *testing.T) store {
	t.Helper()
	f := config.Default()
	f.Coordination.ZooKeeper = kafkatest.SharedZooKeeper(t).Addr() + "/" + kafkatest.Name(t, "root")
	s, err := connect(t.Context(), &f, hclog.NewNullLogger())
	require.NoError(t, err)
	t.Cleanup(s.Close)
	return store{tree: tree{s, "d"}, balancing: true}
}

// writeIdealState writes an ideal state with the given state for each partition.
func (s store) writeIdealState(t *testing.T, cluster, resource string, states map[string]string) {
	t.Helper()
	require.NoError(t, s.session.Update(t.Context(), "/"+cluster+"/IDEALSTATES/"+resource, resource, func(r *helix.Record) error {
		r.Simple["NUM_PARTITIONS"] = strconv.Itoa(len(states))
		for partition, state := range states {
			r.Map[partition] = map[string]string{"instance": state}
		}
		return nil
	}))
}

func TestPendingTopicsComeFromAllRoutesOfAllPipelines(t *testing.T) {
	testkit.Integration(t)
	s := newStore(t)
	const manager, on = "manager-controller-d", "ONLINE"
	s.writeIdealState(t, manager, "@a@b", map[string]string{"0": on, "2": on})
	s.writeIdealState(t, manager, "@a@bc", map[string]string{"0": on})
	s.writeIdealState(t, manager, "both", map[string]string{"@a@b@0": on, "@a@bc@0": on})
	s.writeIdealState(t, "controller-worker-a-b-0", "both", map[string]string{"0": on, "1": "OFFLINE"})
	s.writeIdealState(t, "controller-worker-a-b-2", "only-in-controller", map[string]string{"0": on})
	s.writeIdealState(t, "controller-worker-a-b-1", "of-a-deleted-route", map[string]string{"0": on})
	ab, abc := rest.Pipeline{Source: "a", Target: "b"}, rest.Pipeline{Source: "a", Target: "bc"}

	pending, err := s.pending(t.Context())
	require.NoError(t, err)
	require.Len(t, pending, 2)
	require.Len(t, pending[ab], 2)
	require.EqualValues(t, 2, pending[ab]["both"].Partitions)
	require.Equal(t, []int32{1}, pending[ab]["both"].Off)
	require.EqualValues(t, 1, pending[ab]["only-in-controller"].Partitions)
	require.Contains(t, pending[abc], "both", "a topic that no controller has accepted yet")

	// After a rollback, only the topics that uReplicator has gained are imported.
	require.NoError(t, s.markImported(t.Context(), ab, pending))
	require.NoError(t, s.markImported(t.Context(), abc, pending))
	s.writeIdealState(t, manager, "later", map[string]string{"@a@b@0": on})
	pending, err = s.pending(t.Context())
	require.NoError(t, err)
	require.Len(t, pending, 1)
	require.Len(t, pending[ab], 1)
	require.Contains(t, pending[ab], "later")

	require.NoError(t, s.session.Put(t.Context(), "/controller-worker-a-b-0/IDEALSTATES/both", []byte("garbage")))
	_, err = s.pending(t.Context())
	require.ErrorIs(t, err, helix.ErrMalformed)
}

func TestAnyLiveProcessOfTheDeploymentIsFound(t *testing.T) {
	testkit.Integration(t)
	s := newStore(t)
	s.writeIdealState(t, "manager-controller-d", "@a@b", map[string]string{"0": "ONLINE"})
	require.NoError(t, s.session.Put(t.Context(), "/manager-worker-other/LIVEINSTANCES/w", nil))
	for _, node := range []string{
		"/manager-controller-d/CONTROLLER/LEADER", "/manager-controller-d/LIVEINSTANCES/c", "/manager-worker-d/LIVEINSTANCES/w",
		"/controller-worker-a-b-0/LIVEINSTANCES/w",
	} {
		require.NoError(t, s.requireStopped(t.Context()))
		require.NoError(t, s.session.Put(t.Context(), node, nil))
		var live *LiveError
		require.ErrorAs(t, s.requireStopped(t.Context()), &live)
		require.Equal(t, []string{node}, live.Nodes)
		require.NoError(t, s.session.DeleteIfExists(t.Context(), node))
	}

	warning, err := s.missingDeployment(t.Context())
	require.NoError(t, err)
	require.Empty(t, warning)
	warning, err = tree{s.session, "typo"}.missingDeployment(t.Context())
	require.NoError(t, err)
	require.NotEmpty(t, warning)
}
