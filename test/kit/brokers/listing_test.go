package brokers_test

import (
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/test/kit/brokers"
	"github.com/causeway-mirror/causeway/test/kit/simulation"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestMembersOfALostCoordinatorAreNeverMissingWithoutAnError(t *testing.T) {
	faults := map[string]func(*brokers.Cluster, int32){
		"kill": (*brokers.Cluster).Kill, "freeze": (*brokers.Cluster).Freeze, "stop": (*brokers.Cluster).Stop,
	}
	for name, lose := range faults {
		t.Run(name, func(t *testing.T) {
			simulation.Test(t, func(t *testing.T) {
				f := start(t, false)
				f.newClient(simulation.Apps, kgo.ConsumeTopics(topic), kgo.ConsumerGroup(group)).PollFetches(t.Context())
				ctx := f.network.Host("mirror").Context(t.Context())
				config := cluster.Config{Name: "a", Bootstrap: addresses[:]}
				client, err := groups.NewClient(config, groups.DefaultTimeout, hclog.NewNullLogger())
				require.NoError(t, err)
				defer client.Close()
				findMembers := func() error {
					listing, err := client.List(ctx)
					if err != nil {
						return err
					}
					members, err := client.Members(ctx, listing)
					if err == nil {
						require.Len(t, members[group], 1)
					}
					return err
				}
				require.NoError(t, findMembers())

				lose(f.Cluster, f.Coordinator(group))
				for end := time.Now().Add(time.Minute); time.Now().Before(end); {
					err = findMembers()
					testkit.Sleep(ctx, brokers.LoadTime/10)
				}
				require.NoError(t, err, "two brokers are enough")
			})
		})
	}
}
