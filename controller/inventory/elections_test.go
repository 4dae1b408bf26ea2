package inventory

import (
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/controller/metasync"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestUncleanElections(t *testing.T) {
	t.Parallel()
	const (
		command = "run `kafka-configs.sh --bootstrap-server b:9092 --alter --topic copy " +
			"--add-config unclean.leader.election.enable=false`"
		created = "topic copy would be created with that value; set it to false in route.topics.rules"
	)
	for name, test := range map[string]struct {
		topic, rule, broker string // a topic without a value does not exist
		want                string
	}{
		"disabled":                        {topic: "false", broker: "true"},
		"enabled":                         {topic: "true", want: command},
		"enabled by a rule":               {topic: "true", rule: "true", want: "remove the config from route.topics.rules, and " + command},
		"new topic":                       {broker: "false"},
		"new topic with the default":      {broker: "true", want: created},
		"new topic with a rule":           {rule: "true", broker: "false", want: created},
		"rule that overrides the default": {rule: "false", broker: "true"},
	} {
		f := facts{
			topics: []metasync.Topic{{Source: "orders", Target: "copy"}},
			elections: electionConfigs{
				effective: map[string]map[string]string{"copy": {uncleanElection: test.topic}},
				missing:   map[string]bool{"copy": test.topic == ""},
				bootstrap: "b:9092",
			},
		}
		rules := func(string) map[string]string { return map[string]string{uncleanElection: test.rule} }
		cfg := Config{Configs: topicconfig.Policy{Rules: rules}, TargetDefaults: map[string]string{uncleanElection: test.broker}}

		var want []status.Condition
		if test.want != "" {
			want = append(want, status.UncleanElectionEnabled.Of(status.ScopeTopic, "orders", test.want))
		}
		require.Equal(t, want, f.uncleanElections(cfg), name)
	}
}

func TestNewTargetTopicIsReadSoonAfterItsCreation(t *testing.T) {
	t.Parallel()
	kfaketest.Simulate(t, func(t *kfaketest.T) {
		source := kfaketest.NewCluster(t, kfake.SeedTopics(1, "orders"))
		target := kfaketest.NewCluster(t)
		j := newJob(t, source.ListenAddrs(), target.ListenAddrs(), "orders")
		var running sync.WaitGroup
		t.Cleanup(running.Wait)
		started := time.Now()
		running.Go(func() { j.Run(t.Context()) })
		await(t, j, false)

		configs := map[string]*string{uncleanElection: new("true")}
		_, err := kadm.NewClient(kfaketest.NewClient(t, target)).CreateTopic(t.Context(), 1, 1, configs, "orders")
		require.NoError(t, err)
		await(t, j, false, item(status.UncleanElectionEnabled, "orders"))
		require.Less(t, time.Since(started), interval, "the job has waited for its next regular run")

		target.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.DescribeConfigs}, Err: kerr.TopicAuthorizationFailed, Count: -1})
		await(t, j, true, item(status.InventoryIncomplete, partConfigs))
	})
}

func TestUncleanElectionsFromTheDefaultOfARealBroker(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	topic := kafkatest.Name(t, "")
	broker := kafkatest.Start(t, kafkatest.Options{Config: map[string]string{uncleanElection: "true"}})
	broker.CreateTopic(t, topic, 1, nil)
	j := newJob(t, broker.Bootstrap(), broker.Bootstrap(), topic)
	await(t, j, true, item(status.UncleanElectionEnabled, topic))

	broker.SetTopicConfig(t, topic, uncleanElection, "false")
	await(t, j, true)
}
