package inventory

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/controller/metasync"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestFailbackNeedsACLsOnTheSource(t *testing.T) {
	t.Parallel()
	const state = "__causeway-state-x"
	needed := map[string]kfake.ACL{
		"Write on topic orders":      {Resource: kmsg.ACLResourceTypeTopic, Name: "orders", Operation: kmsg.ACLOperationWrite},
		"Read on group __causeway.*": {Resource: kmsg.ACLResourceTypeGroup, Name: "__causeway.", Operation: kmsg.ACLOperationRead},
		"Read on group " + state:     {Resource: kmsg.ACLResourceTypeGroup, Name: state, Operation: kmsg.ACLOperationRead},
		"Describe on topic " + state: {Resource: kmsg.ACLResourceTypeTopic, Name: state, Operation: kmsg.ACLOperationAll},
		"":                           {Resource: kmsg.ACLResourceTypeTopic, Name: "unrelated", Operation: kmsg.ACLOperationRead},
	}
	for missing := range needed {
		granted := []kfake.ACL{{Resource: kmsg.ACLResourceTypeTopic, Name: "orders", Operation: kmsg.ACLOperationRead}}
		for name, acl := range needed {
			if name != missing {
				granted = append(granted, acl)
			}
		}
		for i := range granted {
			granted[i].Allow = true
			granted[i].Pattern = kmsg.ACLResourcePatternTypePrefixed
		}
		fake := kfaketest.NewCluster(t, kfake.SeedTopics(1, "orders"), kfake.EnableSASL(), kfake.EnableACLs(),
			kfake.User("PLAIN", "mirror", "s3cret", granted...))
		// kfake checks the ACL of a heartbeat only if the group exists.
		fake.ControlKey(int16(kmsg.Heartbeat), func(req kmsg.Request) (kmsg.Response, error, bool) {
			fake.KeepControl()
			resp := req.ResponseKind().(*kmsg.HeartbeatResponse)
			resp.ErrorCode = kerr.GroupAuthorizationFailed.Code
			return resp, nil, missing == "Read on group "+req.(*kmsg.HeartbeatRequest).Group
		})
		cfg := cluster.Config{Name: "a", Bootstrap: fake.ListenAddrs()}
		cfg.SASL = cluster.SASL{Mechanism: "PLAIN", Username: "mirror", Password: "s3cret"}
		set, err := clients.New(cluster.RoleSource, cfg, hclog.NewNullLogger())
		require.NoError(t, err)
		t.Cleanup(set.Close)

		topics := []metasync.Topic{{Source: "orders", Target: "orders"}}
		obstacles, err := probeFailback(t.Context(), Config{FailbackState: state}, Deps{Source: set, Target: set}, topics)
		require.NoError(t, err)
		if missing == "" {
			require.Empty(t, obstacles)
		} else {
			require.Contains(t, fmt.Sprint(obstacles), "denies "+missing+" to")
		}
	}
}

func TestFailbackIsProbedRarelyAndAgainWhenAnACLChanges(t *testing.T) {
	t.Parallel()
	kfaketest.Simulate(t, func(t *kfaketest.T) {
		source := kfaketest.NewCluster(t, kfake.SeedTopics(1, "orders"))
		target := kfaketest.NewCluster(t, kfake.SeedTopics(1, "orders"))
		var denials atomic.Int32
		var granted atomic.Bool
		source.ControlKey(int16(kmsg.Heartbeat), func(req kmsg.Request) (kmsg.Response, error, bool) {
			source.KeepControl()
			resp := req.ResponseKind().(*kmsg.HeartbeatResponse)
			if !granted.Load() {
				denials.Add(1)
				resp.ErrorCode = kerr.GroupAuthorizationFailed.Code
			}
			return resp, nil, true
		})
		j := newJob(t, source.ListenAddrs(), target.ListenAddrs(), "orders")
		var running sync.WaitGroup
		t.Cleanup(running.Wait)
		running.Go(func() { j.Run(t.Context()) })
		await(t, j, false, item(status.FailbackImpossible, subjectFailback))
		for range 20 {
			require.NoError(t, j.Refresh(t.Context()))
			testkit.Sleep(t.Context(), 5*time.Second)
		}
		require.EqualValues(t, 1, denials.Load())

		started := time.Now()
		granted.Store(true)
		acl := acls("allow mirror read group __causeway.*")
		for _, set := range []*clients.Set{j.deps.Source, j.deps.Target} {
			require.Empty(t, set.Admin.CreateBindings(t.Context(), acl))
		}
		await(t, j, true)
		require.Less(t, time.Since(started), interval)
	})
}
