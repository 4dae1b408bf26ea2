package inventory

import (
	"context"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/causeway-mirror/causeway/controller/metasync"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
	"github.com/causeway-mirror/causeway/test/kit/storetest"
)

// startedStore has a checkpoint for every partition.
type startedStore struct{ storetest.Documents }

func (*startedStore) Route(context.Context) (offsets.Route, error) { return offsets.Route{}, nil }

func (*startedStore) Load(_ context.Context, parts []route.Partition) (map[route.Partition]offsets.Checkpoint, error) {
	found := map[route.Partition]offsets.Checkpoint{}
	for _, p := range parts {
		found[p] = offsets.Checkpoint{}
	}
	return found, nil
}

// addACLSync gives a job a Syncer. forward is the store of the forward direction, or nil.
func addACLSync(j *Job, store metasync.Store, forward offsets.DocumentStore) *metasync.Syncer {
	topics, _ := j.deps.Topics()
	syncer := metasync.New(metasync.Config{ACLs: true, Timeout: time.Minute}, metasync.Deps{
		Log:        j.deps.Log,
		Events:     events.NewLog(route.Route{}, "", 100, hclog.NewNullLogger(), prometheus.NewRegistry()),
		Source:     j.deps.Source,
		Target:     j.deps.Target,
		Store:      store,
		Forward:    forward,
		Topics:     func() []metasync.Topic { return topics },
		TargetName: func(name string) string { return name },
	})
	j.deps.AfterFailover = syncer.AfterFailover
	return syncer
}

func TestRevocationThatDoesNotReachTheStandbyIsAnItem(t *testing.T) {
	t.Parallel()
	for name, movesBack := range map[string]bool{"both clusters had the ACL": false, "the topic is mirrored back": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a := kfaketest.NewCluster(t, kfake.SeedTopics(1, "orders"), kfake.ClusterID("a"))
			b := kfaketest.NewCluster(t, kfake.SeedTopics(1, "orders"), kfake.ClusterID("b"))
			j := newJob(t, a.ListenAddrs(), b.ListenAddrs(), "orders")
			store := &startedStore{}
			syncer := addACLSync(j, store, nil)
			sync := func() {
				_, err := syncer.Sync(t.Context())
				require.NoError(t, err)
			}
			leaked := acls("allow leaked write topic orders")
			require.Empty(t, j.deps.Source.Admin.CreateBindings(t.Context(), append(acls("allow app all topic orders"), leaked...)))
			require.Empty(t, j.deps.Target.Admin.CreateBindings(t.Context(), acls("allow dashboard read topic orders")))

			if movesBack {
				topics, _ := j.deps.Topics()
				_, err := syncer.Release(t.Context(), metasync.Request{Cutover: "1", Topics: topics, WithSource: true})
				require.NoError(t, err)
				j = newJob(t, b.ListenAddrs(), a.ListenAddrs(), "orders")
				syncer = addACLSync(j, &startedStore{}, store)
			} else {
				require.Empty(t, j.deps.Target.Admin.CreateBindings(t.Context(), leaked))
				sync()
				await(t, j, true)
			}

			require.Empty(t, j.deps.Source.Admin.DeleteBindings(t.Context(), leaked))
			sync()
			sync()
			await(t, j, true, item(status.RevokedAccessRemains, leaked[0].String()))

			require.Empty(t, j.deps.Source.Admin.CreateBindings(t.Context(), acls("deny leaked all topic orders")))
			sync()
			await(t, j, true)
		})
	}
}
