package chaos_test

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

const (
	// noticedWithin is the time after which a verdict must reflect a fault.
	noticedWithin = 30 * time.Second
	// judgeInterval is the pause between two requests for the same route to the same process.
	judgeInterval = time.Second
)

// verdict is the part of GET /api/v1/status that the test judges.
type verdict struct {
	Workers int `json:"workers"`
	Route   struct {
		Healthy          bool    `json:"healthy"`
		CaughtUp         bool    `json:"caught_up"`
		Failover         string  `json:"failover"`
		FailoverPossible bool    `json:"failover_possible"`
		RecoveryPoint    float64 `json:"recovery_point_seconds"`
		Reason           string  `json:"reason"`
	} `json:"route"`
}

func readVerdict(of *actor, r chaosRoute) (v verdict, err error) {
	err = of.api.Get("/api/v1/status?route=" + r.name()).Decode(&v)
	return v, err
}

// judge asks every process about every route while the faults last. It compares each good verdict with the records
// that the producers have stored, with the logs of the target, and with the outages that the test has caused. A bad
// verdict and a missing response are always accepted.
type judge struct {
	*deployment

	t       *testing.T
	clients [3]*kgo.Client // by cluster; they bypass the proxies
	stop    func()

	mu      sync.Mutex
	checked map[string]int // guarded by mu; the number of judged verdicts of each kind
}

func (d *deployment) startJudge(t *testing.T) *judge {
	t.Helper()
	j := &judge{deployment: d, t: t, checked: map[string]int{}}
	for i, c := range d.clusters {
		j.clients[i] = c.Client(t)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var all sync.WaitGroup
	for _, p := range d.processes {
		for _, r := range chaosRoutes() {
			for _, check := range []func(context.Context, *actor, chaosRoute){j.checkStatus, j.checkWait} {
				all.Go(func() {
					for ; ctx.Err() == nil; testkit.Sleep(ctx, judgeInterval) {
						check(ctx, p, r)
					}
				})
			}
		}
	}
	j.stop = func() { cancel(); all.Wait() }
	t.Cleanup(j.stop)
	return j
}

// finish stops the judge. A route that never had a good verdict would pass all checks, so each route needs one. Call
// finish only while the routes are healthy.
func (j *judge) finish(t *testing.T) {
	t.Helper()
	j.stop()
	for _, r := range chaosRoutes() {
		testkit.AwaitTrue(t, func() bool {
			j.checkStatus(t.Context(), j.processes[0], r)
			j.checkWait(t.Context(), j.processes[0], r)
			return j.checked[r.name()+" wait"] > 0 && j.checked[r.name()+" status"] > 0
		}, "route %s has had no good verdict", r.name())
	}
	t.Log("judged verdicts:", j.checked)
}

func (j *judge) count(kind string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.checked[kind]++
}

// checkWait requires that a successful wait covers every record that was stored before the request.
func (j *judge) checkWait(ctx context.Context, p *actor, r chaosRoute) {
	asked := time.Now()
	if p.api.Get("/api/v1/wait?lag=0&timeout=3s&route="+r.name()).Err() == nil {
		j.checkRecords(ctx, r, asked, "wait", p.Name+" has responded to a wait with success")
	}
}

func (j *judge) checkStatus(ctx context.Context, p *actor, r chaosRoute) {
	asked := time.Now()
	v, err := readVerdict(p, r)
	if err != nil {
		return
	}
	claim := fmt.Sprintf("%s has reported %+v", p.Name, v.Route)
	usable := v.Route.Failover == "ready" || v.Route.FailoverPossible
	for cluster, contradicted := range map[int]bool{r.source: v.Route.Healthy || v.Route.CaughtUp, r.target: v.Route.Healthy || v.Route.CaughtUp || usable} {
		if since := j.outages[cluster].Load(); since != nil && asked.Sub(*since) > noticedWithin {
			j.count("during a long outage")
			if contradicted {
				j.fail(r, "%s, but cluster %s has been down for %v", claim, clusterName(cluster), asked.Sub(*since))
			}
		}
	}
	switch {
	case v.Route.CaughtUp:
		j.checkRecords(ctx, r, asked.Add(-noticedWithin), "status", claim)
	case v.Route.RecoveryPoint >= 0:
		j.checkRecords(ctx, r, asked.Add(-noticedWithin-time.Duration(v.Route.RecoveryPoint*float64(time.Second))), "status", claim)
	}
}

// checkRecords requires that the target has the records that the source had at a time. The target gets no transaction
// markers, so its log end offset is its number of records.
func (j *judge) checkRecords(ctx context.Context, r chaosRoute, before time.Time, kind, claim string) {
	ends, known := logEnds(ctx, j.clients[r.target], r.topic+".copy")
	if !known {
		return
	}
	j.count(r.name() + " " + kind)
	for p, stored := range j.feeds[r.topic].storedBefore(before) {
		if ends[p] < stored {
			j.fail(r, "%s, but the target has %d records in partition %d, and the source had %d records %v ago", claim, ends[p], p, stored, time.Since(before))
			return
		}
	}
}

func (j *judge) fail(r chaosRoute, format string, args ...any) {
	j.t.Errorf("%s: false verdict on route %s: %s", time.Now().UTC().Format("15:04:05.000"), r.name(), fmt.Sprintf(format, args...))
	for _, p := range j.processes { // the verdict alone does not show which partition has caused it
		var partitions json.RawMessage
		if p.api.Get("/api/v1/partitions?route="+r.name()).Decode(&partitions) == nil {
			j.t.Logf("partitions according to %s: %s", p.Name, partitions)
		}
	}
}

// logEnds returns the highest log end offset among the replicas of each partition. It does not ask only the leader,
// because a broker that was paused still considers itself the leader for a moment. An acknowledged record is on a
// majority of the brokers, so the result is known only if a majority has responded.
func logEnds(ctx context.Context, cl *kgo.Client, topic string) (ends [partitions]int64, known bool) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	const anyReplica, latest = -2, -1 // a follower responds only to this replica ID
	var mu sync.Mutex
	var responses [partitions]int
	var all sync.WaitGroup
	for _, broker := range cl.SeedBrokers() {
		all.Go(func() {
			request := kmsg.NewPtrListOffsetsRequest()
			request.ReplicaID, request.Topics = anyReplica, []kmsg.ListOffsetsRequestTopic{{Topic: topic}}
			for p := range int32(partitions) {
				request.Topics[0].Partitions = append(request.Topics[0].Partitions,
					kmsg.ListOffsetsRequestTopicPartition{Partition: p, CurrentLeaderEpoch: -1, Timestamp: latest})
			}
			response, err := request.RequestWith(ctx, broker)
			if err != nil || len(response.Topics) != 1 {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			for _, p := range response.Topics[0].Partitions {
				if p.ErrorCode == 0 {
					ends[p.Partition] = max(ends[p.Partition], p.Offset)
					responses[p.Partition]++
				}
			}
		})
	}
	all.Wait()
	return ends, slices.Min(responses[:]) >= majority(len(cl.SeedBrokers()))
}
