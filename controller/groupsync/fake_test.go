package groupsync

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/selection"
	"github.com/causeway-mirror/causeway/offsets"
)

var errDown = errors.New("connection refused")

// fakeCluster is a cluster whose topics have logs from offset 0 to 1000, unless a test changes them.
type fakeCluster struct {
	id           string
	offsets      map[string]groups.Offsets
	lasting      map[groupPartition]bool // the offsets that do not expire
	listed       map[string]groups.Listed
	topics       map[string]groups.Topic
	assigned     map[string][]string
	pending      map[string][]route.Partition
	producers    map[string][]int64
	producerErrs map[string]error
	hangs        bool // List waits until its context ends

	err                  error            // fails all requests
	listingErr           error            // makes the listing incomplete
	groupErrs            map[string]error // fails the requests of a group, which is then not listed
	lineageErr           error            // fails reading the lineage records
	commitErr            error            // fails the commits of the synced groups
	syncRecordErr        error            // fails the commits of the sync records
	expiringErr          error            // fails the commits that are not lasting
	retention            time.Duration
	commits, syncRecords int // the numbers of committed offsets and sync records
}

type groupPartition struct {
	group     string
	partition route.Partition
}

func newFakeCluster(id string, partitions int) *fakeCluster {
	c := &fakeCluster{
		id: id, offsets: map[string]groups.Offsets{}, listed: map[string]groups.Listed{}, topics: map[string]groups.Topic{},
		groupErrs: map[string]error{}, lasting: map[groupPartition]bool{},
	}
	topic := groups.Topic{ID: route.TopicID{id[0]}, Logs: make([]wire.LogOffsets, partitions)}
	for i := range topic.Logs {
		topic.Logs[i].End = 1000
	}
	c.topics["orders"] = topic
	return c
}

func orders(n int32) route.Partition { return route.Partition{Topic: "orders", Partition: n} }

// commit commits an offset as a consumer does.
func (c *fakeCluster) commit(group string, p route.Partition, offset route.Offset) {
	if c.offsets[group] == nil {
		c.offsets[group] = groups.Offsets{}
	}
	c.offsets[group][p] = groups.Committed{Offset: offset}
	delete(c.lasting, groupPartition{group, p})
}

// offset returns the offset of a group in orders-0, or -1.
func (c *fakeCluster) offset(group string) route.Offset {
	if committed, found := c.offsets[group][orders(0)]; found {
		return committed.Offset
	}
	return route.NoOffset
}

func (c *fakeCluster) Assigned(context.Context, groups.Listing) (map[string][]string, error) {
	return c.assigned, nil
}

func (c *fakeCluster) Members(context.Context, groups.Listing) (map[string][]groups.Member, error) {
	members := map[string][]groups.Member{}
	for name, topics := range c.assigned {
		members[name] = []groups.Member{{Host: "host-" + c.id, Topics: topics}}
	}
	return members, nil
}

// join gives the group billing a member that reads some topics. Without topics, the group is rebalancing.
func (c *fakeCluster) join(topics ...string) {
	c.listed["billing"] = groups.Listed{ProtocolType: "consumer", State: "Stable"}
	c.assigned = map[string][]string{"billing": topics}
}

func (c *fakeCluster) leave() {
	c.listed["billing"] = groups.Listed{ProtocolType: "consumer", State: "Empty"}
	c.assigned = nil
}

func (c *fakeCluster) FetchStable(_ context.Context, partitions map[string][]route.Partition) map[string]groups.Fetched {
	out := map[string]groups.Fetched{}
	for name, named := range partitions {
		stable := func(p route.Partition) bool { return !slices.Contains(c.pending[name], p) }
		out[name] = groups.Fetched{Pending: slices.DeleteFunc(named, stable)}
	}
	return out
}

func (c *fakeCluster) List(ctx context.Context) (groups.Listing, error) {
	if c.hangs {
		<-ctx.Done()
		return groups.Listing{}, ctx.Err()
	}
	if c.err != nil {
		return groups.Listing{}, c.err
	}
	listing := groups.Listing{ClusterID: c.id, Groups: map[string]groups.Listed{}, Err: c.listingErr}
	for name := range c.offsets {
		if c.groupErrs[name] == nil {
			listing.Groups[name] = c.listed[name]
		}
	}
	return listing, nil
}

func (c *fakeCluster) Fetch(_ context.Context, names []string) map[string]groups.Fetched {
	out := map[string]groups.Fetched{}
	for _, name := range names {
		err := c.groupErrs[name]
		if lineage.HoldsRecords(name) {
			err = cmp.Or(err, c.lineageErr)
		}
		out[name] = groups.Fetched{Err: err}
		if err == nil {
			out[name] = groups.Fetched{Offsets: maps.Clone(c.offsets[name])}
		}
	}
	return out
}

func (c *fakeCluster) Commit(_ context.Context, commits map[string]groups.Offsets) map[string]groups.Failures {
	return c.commitAll(commits, false)
}

func (c *fakeCluster) CommitLasting(_ context.Context, commits map[string]groups.Offsets) map[string]groups.Failures {
	return c.commitAll(commits, true)
}

// expire deletes the offsets that offsets.retention.minutes applies to.
func (c *fakeCluster) expire() {
	for name, all := range c.offsets {
		maps.DeleteFunc(all, func(p route.Partition, _ groups.Committed) bool { return !c.lasting[groupPartition{name, p}] })
	}
}

func (c *fakeCluster) commitAll(commits map[string]groups.Offsets, lasting bool) map[string]groups.Failures {
	failures := map[string]groups.Failures{}
	for name, all := range commits {
		failures[name] = groups.Failures{}
		for p, committed := range all {
			err, count := c.commitErr, &c.commits
			if strings.HasPrefix(name, lineage.SyncPrefix) {
				err, count = c.syncRecordErr, &c.syncRecords
			}
			if err == nil && !lasting {
				err = c.expiringErr
			}
			if err != nil {
				failures[name][p] = err
				continue
			}
			c.commit(name, p, 0)
			c.offsets[name][p] = committed
			c.lasting[groupPartition{name, p}] = lasting
			if committed.Offset < 0 {
				delete(c.offsets[name], p)
			}
			*count++
		}
	}
	return failures
}

func (c *fakeCluster) Topics(context.Context, []string) (map[string]groups.Topic, error) {
	return c.topics, nil
}

func (c *fakeCluster) TopicNames(context.Context) ([]string, error) {
	return slices.Sorted(maps.Keys(c.topics)), nil
}

func (c *fakeCluster) Producers(_ context.Context, topics []string) (map[string][]int64, map[string]error) {
	found := maps.Clone(c.producers)
	maps.DeleteFunc(found, func(topic string, _ []int64) bool { return !slices.Contains(topics, topic) })
	return found, c.producerErrs
}

func (c *fakeCluster) Retention(context.Context) (time.Duration, error) { return c.retention, nil }

// rig is a route that mirrors the topic orders. It implements Mirror.
type rig struct {
	*Syncer

	t              testing.TB
	source, target *fakeCluster
	topic          Topic
	more           map[string]Topic // the other mirrored topics
	outputs        map[string][]string
	checkpoints    map[route.Partition]offsets.Checkpoint
	uncommitted    map[route.Partition]offsets.Checkpoint // stored by CommitCheckpoints
	refinements    sync.Map                               // target offset by source offset
	events         *events.Log
}

// newRig returns a route with one partition, which has copied the source offsets 100 to 199 to the target offsets 0 to
// 99. The group billing is at offset 150 on the source.
func newRig(t *testing.T) *rig {
	t.Helper()
	r := rigBetween(t, newFakeCluster("a", 1), newFakeCluster("b", 1))
	r.mirrored(0, 100, 0, 100)
	r.source.commit("billing", orders(0), 150)
	return r
}

func rigBetween(t testing.TB, source, target *fakeCluster) *rig {
	t.Helper()
	r := &rig{
		t: t, source: source, target: target, checkpoints: map[route.Partition]offsets.Checkpoint{},
		more: map[string]Topic{}, topic: Topic{Target: "orders", Partitions: int32(len(source.topics["orders"].Logs))},
	}
	r.restart()
	return r
}

// restart replaces the syncer with one that has no memory, as after a leader change.
func (r *rig) restart(include ...string) {
	cfg := DefaultConfig()
	if include == nil {
		include = []string{".*"}
	}
	cfg.Groups = selection.NewGroups(include, []string{"excluded"}, r.outputs)
	reg, id := prometheus.NewRegistry(), route.Route{Source: r.source.id, Target: r.target.id, Instance: "1"}
	r.events = events.NewLog(id, "c1", 100, hclog.NewNullLogger(), reg)
	r.Syncer = New(cfg, Deps{Log: hclog.NewNullLogger(), Registerer: reg, Route: id, Events: r.events, Source: r.source, Target: r.target, Mirror: r})
	r.begin(r.t.Context())
}

// mirrored sets the checkpoint of a partition after n consecutive records have been copied.
func (r *rig) mirrored(partition int32, source, target route.Offset, n int64) {
	var b offsets.MapBuilder
	b.Add(source, target, n)
	r.checkpoints[orders(partition)] = offsets.Checkpoint{
		Partition: orders(partition), SourceOffset: source + route.Offset(n), TargetOffset: target + route.Offset(n),
		Mode:          offsets.Mode{Renumbered: true, TargetPartition: partition % int32(len(r.target.topics["orders"].Logs))},
		SourceTopicID: r.source.topics["orders"].ID, TargetTopicID: r.target.topics["orders"].ID,
	}.WithMap(&b)
}

func (r *rig) Topics(names []string, _ map[string]bool) map[string]Topic {
	topics := maps.Clone(r.more)
	topics["orders"] = r.topic
	maps.DeleteFunc(topics, func(name string, _ Topic) bool { return !slices.Contains(names, name) })
	return topics
}

func (r *rig) Selected(names []string) map[string]string {
	selected := map[string]string{}
	for name, topic := range r.Topics(names, nil) {
		selected[name] = topic.Target
	}
	return selected
}

func (r *rig) Copied() map[string]Topic {
	topics := maps.Clone(r.more)
	topics["orders"] = r.topic
	return topics
}

func (r *rig) Started(context.Context) []route.Partition {
	return slices.Collect(maps.Keys(r.checkpoints))
}

func (r *rig) View(_ context.Context, parts []route.Partition) (map[route.Partition]*offsets.Checkpoint, error) {
	found := map[route.Partition]*offsets.Checkpoint{}
	for _, p := range parts {
		if checkpoint, stored := r.checkpoints[p]; stored {
			found[p] = &checkpoint
		}
	}
	return found, nil
}

func (r *rig) CommitCheckpoints(context.Context) { maps.Copy(r.checkpoints, r.uncommitted) }

func (r *rig) Refine(_ context.Context, _ route.Partition, offset route.Offset) (route.Offset, error) {
	value, _ := r.refinements.Load(offset)
	if refined, found := value.(route.Offset); found {
		return refined, nil
	}
	err, _ := value.(error)
	return route.NoOffset, err
}

func (r *rig) round() *Status {
	r.t.Helper()
	status, err := r.SyncNow(r.t.Context(), Request{})
	require.NoError(r.t, err)
	return status
}

// expect runs a round, and checks the target offset of the group billing and its problem or state.
func (r *rig) expect(offset route.Offset, outcome any) {
	r.t.Helper()
	g, _ := r.round().Group("billing")
	require.EqualValues(r.t, outcome, cmp.Or(string(g.SourceFailure.Problem), string(g.Problem), string(g.State)), g.Reason)
	require.Equal(r.t, offset, r.target.offset("billing"))
}

func (r *rig) count(kind events.Type) (n int) {
	for _, e := range r.events.Since(0) {
		if e.Type == kind {
			n++
		}
	}
	return n
}
