package cluster_test

import (
	"testing"

	"github.com/stretchr/testify/require"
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
