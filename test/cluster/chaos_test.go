package cluster_test

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kafkatest"
	"github.com/causeway-mirror/causeway/test/testkit"
)

// actor is a worker or controller process with its own proxy to ZooKeeper.
type actor struct {
	process

	id   string
	link *kafkatest.Proxy
}

// process is a worker or a controller.
type process interface {
	start(t *testing.T)
	api(t *testing.T) string
	kill(t *testing.T)
	stop(t *testing.T)
	pause(t *testing.T)
	resume(t *testing.T)
}

// chaos is a cluster into which the test injects faults.
type chaos struct {
	*lab

	t           *testing.T
	random      *rand.Rand
	workers     []actor
	controllers []actor
}

// fault is a failure that the test can inject.
type fault struct {
	name   string
	inject func()
}

func (c *chaos) worker() actor     { return c.pick(c.workers) }
func (c *chaos) controller() actor { return c.pick(c.controllers) }

func (c *chaos) pick(all []actor) actor {
	a := all[c.random.IntN(len(all))]
	c.t.Log("selected", a.id)
	return a
}

func (c *chaos) upTo(d time.Duration) time.Duration { return time.Duration(c.random.Int64N(int64(d))) }

// disconnect injects a random network fault through a proxy, and restores normal traffic after the given duration.
func (c *chaos) disconnect(link *kafkatest.Proxy, duration time.Duration) {
	c.t.Helper()
	ways := []fault{{"connections refused", link.Refuse}, {"all packets dropped", link.Blackhole}, {"responses withheld", link.HoldResponses}}
	way := ways[c.random.IntN(len(ways))]
	c.t.Logf("%s for %v", way.name, duration)
	way.inject()
	sleep(c.t, duration)
	require.NoError(c.t, link.Heal())
}

const (
	// pastSession is long enough for a ZooKeeper session to expire.
	pastSession = session + 2*time.Second
	// withinSession is the duration of a ZooKeeper outage. It is longer than two thirds of the session timeout, so the
	// worker suspends its partitions. It is shorter than the full timeout, so the session does not expire.
	withinSession = session * 3 / 4
)

// faults returns all faults that the test injects.
func (c *chaos) faults() []fault {
	killed := func(one func() actor) func() {
		return func() { a := one(); a.kill(c.t); a.start(c.t) }
	}
	terminated := func(one func() actor) func() {
		return func() {
			a := one()
			a.api(c.t) // a process that has just started does not handle signals yet
			a.stop(c.t)
			sleep(c.t, time.Second)
			a.start(c.t)
		}
	}
	paused := func(one func() actor) func() {
		return func() { a := one(); a.pause(c.t); sleep(c.t, pastSession); a.resume(c.t) }
	}
	cut := func(one func() actor, duration time.Duration) func() {
		return func() { c.disconnect(one().link, duration) }
	}
	restarted := func(after time.Duration) func() {
		return func() {
			require.NoError(c.t, c.zookeeper.Kill())
			sleep(c.t, after)
			require.NoError(c.t, c.zookeeper.Start(c.t.Context()))
		}
	}
	broker := c.kafka.Broker(0).Proxy()
	return []fault{
		{"worker killed", killed(c.worker)},
		{"worker terminated", terminated(c.worker)},
		{"worker paused", paused(c.worker)},
		{"worker without zookeeper, for less than its session", cut(c.worker, withinSession)},
		{"worker without zookeeper, for longer than its session", cut(c.worker, pastSession)},
		{"controller killed", killed(c.controller)},
		{"controller terminated", terminated(c.controller)},
		{"controller paused", paused(c.controller)},
		{"controller without zookeeper, for less than its session", cut(c.controller, withinSession)},
		{"controller without zookeeper, for longer than its session", cut(c.controller, pastSession)},
		{"zookeeper restarted", restarted(0)},
		{"zookeeper down for longer than all sessions", restarted(pastSession)},
		{"connections to the broker cut", broker.Cut},
		{"broker unreachable", func() { c.disconnect(broker, c.upTo(4*time.Second)) }},
	}
}

// injectFaults injects all faults in random order, and repeats the whole set until the duration has passed.
func (c *chaos) injectFaults(duration time.Duration) {
	for end := time.Now().Add(duration); ; {
		all := c.faults()
		c.random.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
		for _, f := range all {
			c.t.Log(time.Now().UTC().Format("15:04:05.000"), f.name)
			f.inject()
			sleep(c.t, c.upTo(2*time.Second))
		}
		if time.Now().After(end) {
			return
		}
	}
}

// TestControllersAndWorkersUnderRandomFaults runs two controllers and three workers under load. It stops and pauses
// them, and cuts their links to ZooKeeper and to the brokers. Every record must be mirrored once and in order.
func TestControllersAndWorkersUnderRandomFaults(t *testing.T) {
	testkit.Integration(t)
	t.Parallel() // the test mostly waits and uses little CPU
	duration := time.Duration(0)
	if testkit.Long() {
		duration = 5 * time.Minute
	}
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	c := &chaos{
		lab: &lab{
			kafka:     kafkatest.Shared(t, kafkatest.Kafka3),
			zookeeper: kafkatest.StartZooKeeper(t), cluster: strings.ToLower(t.Name()),
		},
		t: t, random: rand.New(rand.NewPCG(seed, 0)),
	}
	var controllers []*controllerProcess
	for _, id := range []string{"boss-1", "boss-2"} {
		link := c.link(t)
		b := newController(t, c.lab, id, link.Addr())
		controllers = append(controllers, b)
		c.controllers = append(c.controllers, actor{process: b, id: id, link: link})
	}
	for _, id := range []string{"w_1", "w_2", "w_3"} {
		link := c.link(t)
		c.workers = append(c.workers, actor{process: newWorker(t, id, workerConfig(c.lab, id, link.Addr())), id: id, link: link})
	}
	actors := slices.Concat(c.controllers, c.workers)
	for _, a := range actors {
		a.start(t)
	}
	feeds := map[string]*feed{}
	for i, topic := range []string{"orders", "payments", "clicks"} {
		topic = c.cluster + "." + topic
		c.kafka.CreateTopic(t, topic, partitions, nil)
		feeds[topic] = c.startFeed(t, topic, 500)
		controllers[i%2].post(t, "/topics", fmt.Sprintf(`{"topic":%q,"numPartitions":%d}`, topic, partitions), http.StatusOK)
	}
	c.injectFaults(duration)
	for topic, f := range feeds {
		written := f.end(t)
		controllers[0].caughtUp(t, topic)
		c.requireCopy(t, topic, written)
	}
	require.Eventually(t, func() bool {
		code, body := get(t, controllers[1].base+"/validation")
		return code == http.StatusOK && strings.Contains(body, fmt.Sprintf(`"numOnlineTopicPartitions":%d`, 3*partitions))
	}, startTimeout, poll, "not every partition is online")
	for _, a := range actors {
		a.stop(t)
	}
}

// link starts a new proxy in front of ZooKeeper.
func (l *lab) link(t *testing.T) *kafkatest.Proxy {
	t.Helper()
	p, err := kafkatest.NewProxy(l.zookeeper.Addr())
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, p.Close()) })
	return p
}
