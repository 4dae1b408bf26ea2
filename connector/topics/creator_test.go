package topics

import (
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/provision"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
)

func TestReplicationFactorOfACreatedTopic(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		brokers, source         int
		byDefault, configured   int16
		inSync                  string
		demandsThree, noConfigs bool
		want                    int // 0 if the topic is not created
	}{
		"the source's":                      {brokers: 5, source: 4, byDefault: 1, want: 4},
		"too few brokers":                   {brokers: 2, source: 5, byDefault: 1, want: 2},
		"a higher default":                  {brokers: 3, source: 1, byDefault: 3, want: 3},
		"a higher min.insync.replicas":      {brokers: 3, source: 1, byDefault: 1, inSync: "2", want: 2},
		"configured":                        {brokers: 3, source: 3, byDefault: 3, configured: 1, want: 1},
		"the default is configured":         {brokers: 3, source: 3, byDefault: 2, configured: -1, want: 2},
		"a configured number is not fitted": {brokers: 2, source: 2, byDefault: 1, configured: 3},
		"a policy against more":             {brokers: 5, source: 5, demandsThree: true, want: 3},
		"a policy against fewer":            {brokers: 3, source: 2, demandsThree: true, want: 3},
		"a rejected config":                 {brokers: 5, source: 4, byDefault: 1, noConfigs: true, want: 4},
		"a rejected config and number":      {brokers: 2, source: 3, byDefault: 1, noConfigs: true, want: 2},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			fake := kfaketest.NewCluster(t, kfake.NumBrokers(test.brokers))
			fake.Fault(kfake.Fault{
				Keys: []kmsg.Key{kmsg.CreateTopics}, Err: kerr.PolicyViolation, Count: -1,
				When: func(request kmsg.Request) bool {
					req, _ := request.(*kmsg.CreateTopicsRequest)
					replicas := req.Topics[0].ReplicationFactor
					return test.demandsThree && replicas != 3 && replicas != -1 || test.noConfigs && len(req.Topics[0].Configs) > 0
				},
			})
			client := admin.New(cluster.Config{Name: "target", Bootstrap: fake.ListenAddrs()}, hclog.NewNullLogger())
			t.Cleanup(func() { require.NoError(t, client.Close()) })

			creator := Creator{Writer: provision.Writer{Admin: client}, DefaultReplicas: test.byDefault}
			if test.inSync != "" {
				creator.Writer.Defaults = map[string]string{topicconfig.MinInsyncReplicas: test.inSync}
			}
			topic := Topic{
				Name: "orders", Partitions: 2, ReplicationFactor: test.configured, SourceReplicas: test.source,
				Sources: []topicconfig.Source{{Partitions: 2, Configs: map[string]string{}}}, Configs: map[string]string{"segment.ms": "7"},
			}
			err := creator.Create(t.Context(), []Topic{topic})["orders"].Err
			if test.want == 0 {
				require.Error(t, err)
				return
			}
			require.NoError(t, err)
			require.Equal(t, test.want, fake.TopicInfo("orders").NumReplicas)
		})
	}
}
