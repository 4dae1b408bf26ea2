package groups

import (
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
)

// withoutCoordinator makes all brokers deny that they coordinate a name, as after the death of its coordinator.
func withoutCoordinator(fake *kfake.Cluster, name string, err *kerr.Error) *kfake.FaultHandle {
	return fake.Fault(
		kfake.Fault{Keys: []kmsg.Key{kmsg.DescribeGroups}, Group: name, Err: err, Count: -1},
		kfake.Fault{Keys: []kmsg.Key{kmsg.DescribeTransactions}, TxnID: name, Err: err, Count: -1},
	)
}

func TestListingsAreIncompleteWhileAPartitionHasNoCoordinator(t *testing.T) {
	t.Parallel()
	fake := kfaketest.NewCluster(t, kfake.NumBrokers(3), kfake.SeedTopics(1, "orders"))
	c := newClient(t, fake.ListenAddrs())
	require.NoError(t, c.SaveGroupMetadata(t.Context(), "billing", map[string]string{"orders": "x"}))
	list := func() []error {
		listing, err := c.List(t.Context())
		require.NoError(t, err)
		require.Contains(t, listing.Groups, "billing")
		_, membersErr := c.Members(t.Context(), listing)
		_, transactionsErr := c.OpenTransactions(t.Context())
		return []error{listing.Err, membersErr, transactionsErr}
	}
	complete := make([]error, 3)
	require.Equal(t, complete, list())

	require.NoError(t, fake.RemoveNode(2))
	moving := withoutCoordinator(fake, sampleNames(defaultPartitions)[7], kerr.NotCoordinator)
	for range 2 {
		for _, err := range list() {
			require.ErrorIs(t, err, kerr.CoordinatorNotAvailable)
		}
	}

	moving.Remove()
	require.Equal(t, complete, list(), "the broker need not return")
}

func TestListingsAreCompleteWithoutTheTopicsOrTheACLs(t *testing.T) {
	t.Parallel()
	for _, code := range []*kerr.Error{kerr.NotCoordinator, kerr.GroupAuthorizationFailed} {
		fake, c := newFake(t)
		withoutCoordinator(fake, "", code)
		listing, err := c.List(t.Context())
		require.NoError(t, err)
		require.NoError(t, listing.Err)
		_, err = c.OpenTransactions(t.Context())
		require.NoError(t, err)
	}
}

func TestListingIsIncompleteIfTheTopicExistsAndNoBrokerHasLoadedIt(t *testing.T) {
	t.Parallel()
	fake := kfaketest.NewCluster(t, kfake.SeedTopics(2, "__consumer_offsets"))
	withoutCoordinator(fake, "", kerr.NotCoordinator)
	listing, err := newClient(t, fake.ListenAddrs()).List(t.Context())
	require.NoError(t, err)
	require.ErrorIs(t, listing.Err, kerr.CoordinatorNotAvailable)
}

func TestSamplesAreRepeatedOnlyAfterALeaderHasChanged(t *testing.T) {
	t.Parallel()
	fake := kfaketest.NewCluster(t, kfake.NumBrokers(2), kfake.SeedTopics(1, "__consumer_offsets"))
	c := newClient(t, fake.ListenAddrs())
	var requests atomic.Int32
	fake.ControlKey(kmsg.DescribeGroups.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
		requests.Add(1)
		return nil, nil, false
	})
	samplesOfListing := func() int32 {
		listing, err := c.List(t.Context())
		require.NoError(t, err)
		require.NoError(t, listing.Err)
		return requests.Swap(0)
	}

	require.EqualValues(t, 2, samplesOfListing())
	require.Zero(t, samplesOfListing())
	require.NoError(t, fake.MoveTopicPartition("__consumer_offsets", 0, 1-fake.LeaderFor("__consumer_offsets", 0)))
	require.EqualValues(t, 2, samplesOfListing())
}

func TestDescribeFollowsACoordinatorAndReportsAMissingOne(t *testing.T) {
	t.Parallel()
	fake := kfaketest.NewCluster(t, kfake.NumBrokers(3), kfake.SeedTopics(1, "orders"))
	c := newClient(t, fake.ListenAddrs())
	names := []string{"audit", "billing", "unused"}
	require.NoError(t, c.SaveGroupMetadata(t.Context(), "billing", map[string]string{"orders": "x"}))
	for range 5 {
		fake.RehashCoordinators()
		described, err := c.Describe(t.Context(), names)
		require.NoError(t, err)
		require.Equal(t, "Empty", described["billing"].State)
		require.Zero(t, described["unused"])
	}

	withoutCoordinator(fake, "audit", kerr.GroupAuthorizationFailed)
	_, err := c.Describe(t.Context(), names)
	require.Equal(t, errclass.Authorization, errclass.Of(err))

	withoutCoordinator(fake, "billing", kerr.NotCoordinator)
	described, err := c.Describe(t.Context(), names)
	require.ErrorIs(t, err, kerr.NotCoordinator, "the missing ACL must not hide it")
	require.NotContains(t, described, "billing")
	require.Contains(t, described, "unused")
}
