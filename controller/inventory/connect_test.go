package inventory

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/controller/metasync"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
)

// connectJob returns a job whose clusters both have the topics of a Connect cluster with two source connectors. The
// connector files writes the topic lines, and has stored offsets at the seconds 10, 20 and 30.
func connectJob(t *testing.T) *Job {
	t.Helper()
	fake := kfaketest.NewCluster(t, kfake.SeedTopics(1, "lines", "rows", "order-status", "c-configs", "c-offsets", "c-status"))
	client := kfaketest.NewClient(t, fake)
	record := func(topic, key, value string, second int64) *kgo.Record {
		return &kgo.Record{Topic: topic, Key: []byte(key), Value: []byte(value), Timestamp: time.Unix(second, 0)}
	}
	require.NoError(t, client.ProduceSync(t.Context(),
		record("lines", "", "a", 25), record("order-status", "order-1", "paid", 1), record("c-configs", "session-key", "{}", 1),
		record("c-status", "status-topic-lines:connector-files", "{}", 1), record("c-status", "status-topic-rows:connector-db", "{}", 1),
		record("c-offsets", `["files",{"filename":"a"}]`, `{"position":1}`, 10), record("c-offsets", `["files",{"filename":"a"}]`, `{"position":2}`, 20),
		record("c-offsets", `["files",{"filename":"a"}]`, `{"position":3}`, 30), record("c-offsets", `["files",{"filename":"b"}]`, `{"position":9}`, 30),
		record("c-offsets", `["db",{"table":"t"}]`, `{"id":7}`, 30),
	).FirstErr())
	return newJob(t, fake.ListenAddrs(), fake.ListenAddrs(), "lines")
}

func sameNames(names ...string) (topics []metasync.Topic) {
	for _, name := range names {
		topics = append(topics, metasync.Topic{Source: name, Target: name, Partitions: 1})
	}
	return topics
}

func TestOnlyConnectorsWhoseTopicsLagAreRewound(t *testing.T) {
	t.Parallel()
	j, topics := connectJob(t), sameNames("c-configs", "c-offsets", "c-status", "lines", "rows")
	complete := map[route.Partition]time.Time{{Topic: "rows"}: time.Unix(40, 0)}
	for second, position := range map[int64]string{5: "null", 15: `{"position":1}`, 0: `{"position":2}`} {
		if complete[route.Partition{Topic: "lines"}] = time.Unix(second, 0); second == 0 { // the last record decides
			delete(complete, route.Partition{Topic: "lines"})
		}
		found := j.ConnectorsAhead(t.Context(), topics, complete)
		require.Len(t, found, 1)
		require.Equal(t, []string{"files"}, found[0].Subjects)
		require.Contains(t, found[0].Message,
			`{"offsets":[{"partition":{"filename":"a"},"offset":`+position+`},{"partition":{"filename":"b"},"offset":null}]}`)
	}
	complete[route.Partition{Topic: "lines"}] = time.Unix(40, 0)
	require.Empty(t, j.ConnectorsAhead(t.Context(), topics, complete))

	expired, cancel := context.WithCancel(t.Context())
	cancel()
	require.Len(t, j.ConnectorsAhead(expired, topics, complete), 1, "a check that fails must not look like a check without findings")
}

func TestConnectClusterIsListedIfItUsesAMirroredTopic(t *testing.T) {
	t.Parallel()
	j := connectJob(t)
	for _, row := range []struct {
		mirrored []string
		want     []status.Code
	}{
		{[]string{"order-status"}, nil},
		{[]string{"lines"}, []status.Code{status.ConnectCluster, status.OutputsNotMirrored}},
		{[]string{"c-configs", "c-status"}, []status.Code{status.ConnectCluster, status.OutputsNotMirrored}},
		{[]string{"c-configs", "c-offsets", "c-status", "lines"}, []status.Code{status.ConnectCluster, status.OutputsNotMirrored}},
		{[]string{"c-configs", "c-offsets", "c-status", "lines", "rows"}, []status.Code{status.ConnectCluster}},
	} {
		r := &reader{Deps: j.deps, topics: sameNames(row.mirrored...), groups: map[string]group{}}
		r.readConnectClusters(t.Context(), []string{"workers"})
		var codes []status.Code
		for _, c := range uncoveredGroups(r.groups, j.cfg.Groups) {
			codes = append(codes, c.Code)
		}
		require.Equal(t, row.want, codes, row.mirrored)
	}
}
