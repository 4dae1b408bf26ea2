package inventory

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/controller/metasync"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

const (
	historyAddress = "schema.history.internal.kafka.bootstrap.servers"
	historyTopic   = "schema.history.internal.kafka.topic"
)

func TestFindingsOfConnectorConfigs(t *testing.T) {
	t.Parallel()
	topics := []metasync.Topic{{Source: "history", Target: "history"}, {Source: "renamed", Target: "a.renamed"}}
	check := newAddressCheck("a", addressesIn("Kafka-A:9092,[2001:db8::1]:9092"), addressesIn("kafka-b:9092,b2:9092"), topics)
	check.onSource = func(topic string) bool { return topic == "unselected" }

	var text strings.Builder
	for _, config := range []map[string]string{
		{historyAddress: "kafka-a:9092", "database.password": "secret"},
		{historyAddress: "other:9092, SASL_SSL://KAFKA-A.:9092"},
		{historyAddress: "[2001:DB8:0::1]:9092"},
		{"sink.url": "kafka://user:secret@kafka-a:9092/orders", "producer.override.bootstrap.servers": "kafka-a:9092"},
		{"sink.url": "kafka-a:90921,my-kafka-a:9092,kafka-a:5432,kafka-a"},
		{historyAddress: "kafka-a:90921"},
		{historyAddress: "${file:/etc/secret:9092}"},
		{historyAddress: "kafka-b:9092,alias"},
		{historyAddress: "PLAINTEXT://Kafka-B:9092, b2:9092", historyTopic: "history"},
		{historyAddress: "kafka-a:9092", historyTopic: "not-created-yet"},
		{historyAddress: "kafka-b:9092", historyTopic: "unselected"},
		{historyAddress: "kafka-b:9092", historyTopic: "only-on-the-target"},
		{historyAddress: "kafka-b:9092", historyTopic: "renamed"},
		{historyAddress: "kafka-b:9092", historyTopic: "${env:HISTORY}"},
		{"database.history.kafka.bootstrap.servers": "alias:9092", "database.history.kafka.topic": "unselected"},
	} {
		fmt.Fprintln(&text, config)
		for _, c := range check.examine("cdc", config) {
			fmt.Fprintf(&text, "    %s: %s\n", c.Code, c.Message)
			for _, value := range config {
				require.True(t, value == "history" || !strings.Contains(c.Message, value), c.Message)
			}
		}
	}
	testkit.Golden(t, "testdata/connector_findings.txt", text.String())
}

func TestOnlyTheLatestConfigOfAConnectorCounts(t *testing.T) {
	t.Parallel()
	source := kfaketest.NewCluster(t, kfake.SeedTopics(1, "c-configs"))
	target := kfaketest.NewCluster(t, kfake.SeedTopics(1, "c-configs"))
	config := func(key, address string) *kgo.Record {
		value := fmt.Sprintf(`{"properties":{%q:%q}}`, historyAddress, address)
		return &kgo.Record{Topic: "c-configs", Key: []byte(key), Value: []byte(value)}
	}
	old := source.ListenAddrs()[0]
	for _, cluster := range []*kfake.Cluster{source, target} {
		require.NoError(t, kfaketest.NewClient(t, cluster).ProduceSync(t.Context(),
			config("restart-connector-cdc", ""),
			config("connector-cdc", target.ListenAddrs()[0]), config("connector-cdc", old),
			config("connector-corrected", old), config("task-corrected-0", old), config("connector-corrected", target.ListenAddrs()[0]),
			config("connector-deleted", old), &kgo.Record{Topic: "c-configs", Key: []byte("connector-deleted")},
			&kgo.Record{Topic: "c-configs", Key: []byte("connector-cdc"), Value: []byte("Connect ignores this")},
		).FirstErr())
	}

	// The source has no group of workers, and the route knows it under another name than it advertises.
	j := newJob(t, []string{strings.Replace(old, "127.0.0.1", "localhost", 1)}, target.ListenAddrs(), "c-configs")
	want := item(status.ConnectorUsesSource, "cdc")
	await(t, j, true, want)
	fromSource := j.Observation().Conditions[0]
	require.Contains(t, fromSource.Message, "has an address of cluster source")

	source.Close()
	fromTarget := j.ConnectorsUsingSource(t.Context(), sameNames("c-configs"))
	require.Equal(t, []string{want}, items(fromTarget))
	require.Equal(t, fromSource.Message, fromTarget[0].Message)

	restarted := newJob(t, []string{"localhost:1"}, target.ListenAddrs(), "c-configs")
	require.Equal(t, []string{want}, items(restarted.ConnectorsUsingSource(t.Context(), sameNames("c-configs"))))

	expired, cancel := context.WithCancel(t.Context())
	cancel()
	require.Equal(t, []string{item(status.ConnectorUsesSource, "c-configs")},
		items(j.ConnectorsUsingSource(expired, sameNames("c-configs"))), "a failed check must not look like one without findings")
}

func TestTooManyConnectorsAreReportedAsUnchecked(t *testing.T) {
	t.Parallel()
	cluster := kfaketest.NewCluster(t, kfake.SeedTopics(1, "c-configs"))
	records := make([]*kgo.Record, 2*maxConnectors)
	for i := range records {
		value := []byte(`{"payload":{"properties":{"bootstrap.servers":"alias:9092"}}}`)
		records[i] = &kgo.Record{Topic: "c-configs", Key: fmt.Append(nil, "connector-", i), Value: value}
	}
	require.NoError(t, kfaketest.NewClient(t, cluster).ProduceSync(t.Context(), records...).FirstErr())

	j := newJob(t, cluster.ListenAddrs(), cluster.ListenAddrs(), "c-configs")
	found := items(j.ConnectorsUsingSource(t.Context(), sameNames("c-configs")))
	require.Less(t, len(found), len(records))
	require.Contains(t, found, item(status.ConnectorUsesSource, "c-configs"))
}
