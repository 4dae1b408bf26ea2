package cluster_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kafkad"
	"github.com/causeway-mirror/causeway/test/kafkatest"
)

func TestStartLatestDoesNotSkipATopicThatAppearsLater(t *testing.T) {
	t.Parallel()
	l := &lab{kafka: kafkatest.Shared(t, kafkatest.Kafka3), zookeeper: kafkatest.SharedZooKeeper(t), cluster: "later-topics"}
	file := func(id string) string {
		const latest = "start: latest\n  topics: {include: [appears-first, appears-later], "
		return strings.Replace(workerConfig(l, id, l.zookeeper.Addr()), "topics: {", latest, 1)
	}
	ports, err := kafkad.FreePorts(1)
	require.NoError(t, err)
	address := kafkad.Loopback(ports[0])
	controllerFile := strings.ReplaceAll(file("boss"), "127.0.0.1:0", address) + "controller: {id: boss, lag_interval: 1s}\n"
	b, w := &controllerProcess{worker: newWorker(t, "boss", controllerFile), base: "http://" + address}, newWorker(t, "one", file("one"))
	const records = 100
	create := func(topic string) {
		l.kafka.CreateTopic(t, topic+".copy", 2, nil)
		l.kafka.CreateTopic(t, topic, 2, nil)
		kafkatest.Load(t, l.kafka.Bootstrap(), kafkatest.LoadOptions{Topic: topic, Records: records})
	}
	create("appears-first")
	b.start(t)
	w.start(t)
	w.ready(t)
	b.caughtUp(t, "appears-first")
	require.Zero(t, total(t, l.kafka, "appears-first.copy"))

	b.stop(t)
	create("appears-later")
	create("appears-by-request")
	b.start(t)
	b.post(t, "/api/v1/topics", `{"topic":"appears-by-request"}`, http.StatusCreated)
	b.caughtUp(t, "appears-later")
	b.caughtUp(t, "appears-by-request")
	require.EqualValues(t, records, total(t, l.kafka, "appears-later.copy"))
	require.Zero(t, total(t, l.kafka, "appears-by-request.copy"))
}
