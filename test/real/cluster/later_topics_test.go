package cluster_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/status"
)

func TestStartLatestDoesNotSkipATopicThatAppearsLater(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	changes := append(routeKey("start: latest"), "topics: {", "topics: {include: [appears-first, appears-later], ")
	b := l.newController(t, "boss", changes...)
	w := l.newWorker(t, "one", changes...)
	const records = 100
	create := func(topic string) {
		l.kafka.CreateTopic(t, topic+".copy", 2, nil)
		l.kafka.CreateTopic(t, topic, 2, nil)
		l.kafka.Load(t, topic, 0, records)
	}
	create("appears-first")
	b.Start()
	w.Start()
	w.API().AwaitReady()
	b.API().AwaitCaughtUp("appears-first")
	require.Zero(t, l.kafka.RecordCount(t, "appears-first.copy"))

	b.Stop()
	create("appears-later")
	create("appears-by-request")
	b.Start()
	addTopic(b, "appears-by-request")
	b.API().AwaitCaughtUp("appears-later")
	b.API().AwaitCaughtUp("appears-by-request")
	require.EqualValues(t, records, l.kafka.RecordCount(t, "appears-later.copy"))
	require.Zero(t, l.kafka.RecordCount(t, "appears-by-request.copy"))
}

func TestSeparateControllerLeavesATargetTopicOfAnotherOwnerAlone(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	changes := []string{"topics: {", "topics: {include: [used-free, used-taken], "}
	b := l.newController(t, "boss", changes...)
	w := l.newWorker(t, "one", changes...)
	l.kafka.CreateTopic(t, "used-taken.copy", 2, nil)
	l.kafka.Load(t, "used-taken.copy", 5000, 1)
	for _, topic := range []string{"used-free", "used-taken"} {
		l.kafka.CreateTopic(t, topic, 2, nil)
		l.kafka.Load(t, topic, 0, 100)
	}

	b.Start()
	w.Start()
	b.API().AwaitCaughtUp("used-free")
	b.API().AwaitBody("/api/v1/status", http.StatusOK, string(status.TopicOnBothClusters))
	require.EqualValues(t, 1, l.kafka.RecordCount(t, "used-taken.copy"))
}
