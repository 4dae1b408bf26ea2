package faults_test

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// TestThreeOwnersAtOnce runs three processes that each own every partition at the same time.
func TestThreeOwnersAtOnce(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka3)
	topics := []string{"owned-a", "owned-b"}
	for _, topic := range topics {
		k.CreateTopic(t, topic, 3, nil)
		k.Load(t, topic, 900_000_000, 300)
	}
	flags := routeFlags(k.Bootstrap(), k.Bootstrap(), "owned-a,owned-b", "--rename", "{topic}.copy", "--commit-interval", "500ms", "--streams", "2")
	first := newMirror(t, "first", flags...)
	first.Start()
	for _, topic := range topics {
		first.API().AwaitCaughtUp(topic)
	}
	first.Stop()

	owners := []*harness.Process{newMirror(t, "one", flags...), newMirror(t, "two", flags...), newMirror(t, "three", flags...)}
	feeds := []*harness.Feed{startFeed(t, k, topics[0], 2000), startFeed(t, k, topics[1], 2000)}
	for _, m := range owners {
		copyState(t, first, m)
		m.Start()
	}
	for range testkit.Size(8, 150) {
		randomDelay(t, 500*time.Millisecond)
		switch m := owners[rand.IntN(len(owners))]; rand.IntN(3) {
		case 0:
			m.Kill()
			m.Start()
		case 1:
			m.Kill()
			randomDelay(t, 500*time.Millisecond)
			m.Start()
		case 2:
			m.Pause()
			randomDelay(t, time.Second)
			m.Resume()
		}
	}
	for i, topic := range topics {
		written := feeds[i].End()
		for _, m := range owners {
			m.API().AwaitCaughtUp(topic)
		}
		k.RequireCopy(t, k, topic, topic+".copy", written)
	}
	for _, m := range owners {
		m.Stop()
	}
	for _, topic := range topics {
		k.RequireCopy(t, k, topic, topic+".copy", 300)
	}
}

// TestC10PausedOwnerResumes lets a second process take over from a paused process, and then resumes the paused process.
func TestC10PausedOwnerResumes(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka3)
	const topic, to = "paused", "paused.copy"
	k.CreateTopic(t, topic, 4, nil)
	k.CreateTopic(t, to, 4, nil)
	flags := routeFlags(k.Bootstrap(), k.Bootstrap(), topic, "--rename", "{topic}.copy", "--commit-interval", "1s")
	before := newMirror(t, "0", flags...)
	before.Start()
	f := startFeed(t, k, topic, 4000)
	k.AwaitGrowth(t, to)
	for round := range testkit.Size(2, 15) {
		randomDelay(t, time.Second)
		before.Pause()
		after := newMirror(t, string(rune('1'+round)), flags...)
		copyState(t, before, after)
		after.Start()
		k.AwaitGrowth(t, to)
		randomDelay(t, 500*time.Millisecond)
		before.Resume()
		randomDelay(t, time.Second) // both processes are running
		after.Pause()
		k.AwaitGrowth(t, to) // the resumed process must still be able to mirror records
		after.Resume()
		randomDelay(t, 500*time.Millisecond)
		if round%2 == 0 {
			before.Kill()
		} else {
			before.Stop()
		}
		before = after
	}
	written := f.End()
	before.API().AwaitCaughtUp(topic)
	before.Stop()
	k.RequireCopy(t, k, topic, to, written)
}
