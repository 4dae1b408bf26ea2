package groupsync

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/controller/lag"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/selection"
)

// commitWindow is how long a consumer without a membership counts as running after a commit.
const commitWindow = 30 * time.Second

type groupTopic struct{ group, topic string }

// activity describes the consumers of one group in one topic of a cluster.
type activity struct {
	members  bool                   // the group has members that may read the topic
	assigned bool                   // they are known to read it
	hosts    []string               // of those members
	offsets  map[int32]route.Offset // the committed offsets

	wasAbsent bool      // an observation has shown the group without such members
	committed time.Time // when a client last changed an offset without a membership
	since     time.Time // since when the group has had consumers; zero if it has none
	live      bool      // the consumers have joined, have committed, or have outlasted SessionLimit
}

func (a *activity) consumes() bool { return !a.since.IsZero() }

// follow derives the history from the previous observation. committed is true if a client has changed an offset since.
func (a *activity) follow(before *activity, committed bool, now time.Time) {
	a.wasAbsent = before.wasAbsent || !a.members
	if a.members {
		a.since = cmp.Or(before.since, now)
		joined := a.assigned && a.wasAbsent
		a.live = before.live || joined || committed && before.members || now.Sub(a.since) > SessionLimit
		return
	}
	if before.members { // the last member may have committed when it left
		return
	}

	// One commit can be a reset by an operator, so only the second one shows a consumer that assigns partitions itself.
	a.committed = before.committed
	if now.Sub(before.committed) < commitWindow && (committed || before.consumes()) {
		a.since = cmp.Or(before.since, now)
		a.live = before.live || committed && before.consumes()
	}
	if committed {
		a.committed = now
	}
}

// activityTracker follows the consumers of one cluster.
type activityTracker struct {
	cluster Cluster
	// known has an entry for each topic in which a group has members or offsets. A group that cannot be read loses its
	// history, because its coordinator may have restarted.
	known map[groupTopic]*activity
}

// update observes the wanted groups, and returns the listing of all groups. It ignores missing ACLs and old brokers,
// which the inventory reports.
func (t *activityTracker) update(ctx context.Context, wanted func(string, groups.Listed) bool) (groups.Listing, error) {
	before := t.known
	t.known = map[groupTopic]*activity{}
	listing, err := t.cluster.List(ctx)
	if err != nil {
		return listing, retriable(err)
	}

	selected := groups.Listing{Groups: maps.Clone(listing.Groups)}
	maps.DeleteFunc(selected.Groups, func(name string, listed groups.Listed) bool {
		return selection.OwnGroup(name) || !listed.Consumes() && !listed.Shares() || !wanted(name, listed)
	})
	members, err := t.cluster.Members(ctx, selected)
	err = cmp.Or(retriable(listing.Err), retriable(err))
	var read side
	read.fetch(ctx, t.cluster, slices.Collect(maps.Keys(selected.Groups)))
	for name, fetched := range read.offsets {
		err = cmp.Or(err, retriable(fetched.Err))
		t.add(name, selected.Groups[name], members[name], fetched.Offsets)
	}

	committed := t.clientCommits(ctx, &read, before)
	now := time.Now()
	for key, seen := range t.known {
		seen.hosts = slices.Compact(slices.Sorted(slices.Values(seen.hosts)))
		seen.follow(cmp.Or(before[key], &activity{}), committed[key], now)
	}
	return listing, err
}

// add adds the entries of a group.
func (t *activityTracker) add(name string, listed groups.Listed, members []groups.Member, committed groups.Offsets) {
	entry := func(topic string) *activity {
		key := groupTopic{name, topic}
		if t.known[key] == nil {
			t.known[key] = &activity{offsets: map[int32]route.Offset{}}
		}
		return t.known[key]
	}

	// A classic group has no assignment during a rebalance, and an ACL can hide the members of a group. They
	// may then read any topic in which the group has offsets.
	unassigned := listed.Active() || len(members) > 0
	var hosts []string
	for _, member := range members {
		hosts = append(hosts, member.Host)
		for _, topic := range member.Topics {
			unassigned = false
			seen := entry(topic)
			seen.members = true
			seen.assigned = true
			seen.hosts = append(seen.hosts, member.Host)
		}
	}
	for p, c := range committed {
		if lag.IsTag(c.Metadata) { // the progress group of a route is not a consumer
			continue
		}
		seen := entry(p.Topic)
		seen.offsets[p.Partition] = c.Offset
		if unassigned {
			seen.members = true
			seen.hosts = hosts
		}
	}
}

// clientCommits returns the entries in which a client other than group sync has changed an offset.
func (t *activityTracker) clientCommits(
	ctx context.Context, read *side, before map[groupTopic]*activity,
) map[groupTopic]bool {
	for name, fetched := range read.offsets {
		maps.DeleteFunc(fetched.Offsets, func(p route.Partition, c groups.Committed) bool {
			previous := before[groupTopic{name, p.Topic}]
			return previous == nil || previous.offsets[p.Partition] == c.Offset
		})
	}
	read.fetchSyncRecords(ctx, t.cluster, func(string) syncRecords { return nil })

	committed := map[groupTopic]bool{}
	for name, fetched := range read.offsets {
		for p := range fetched.Offsets {
			if fetched.Err == nil && !read.syncRecordsHidden && read.syncRecords[name][p] == nil {
				committed[groupTopic{name, p.Topic}] = true
			}
		}
	}
	return committed
}

// hasRun returns the entries that have members, or an offset that group sync has not written. It omits a group that cannot be
// read.
func (t *activityTracker) hasRun(ctx context.Context) (map[groupTopic]bool, error) {
	ran := map[groupTopic]bool{}
	names := map[string]bool{}
	for key, seen := range t.known {
		ran[key] = seen.members
		if !seen.members {
			names[key.group] = true
		}
	}
	if len(names) == 0 {
		return ran, nil
	}

	var read side
	var err error
	read.fetch(ctx, t.cluster, slices.Collect(maps.Keys(names)))
	read.fetchSyncRecords(ctx, t.cluster, func(string) syncRecords { return nil })
	for name, fetched := range read.offsets {
		err = cmp.Or(err, retriable(fetched.Err))
		for p := range fetched.Offsets {
			if fetched.Err == nil && read.syncRecords[name][p] == nil {
				ran[groupTopic{name, p.Topic}] = true
			}
		}
	}
	return ran, err
}

// retriable returns nil for an error that a missing ACL or an old broker causes.
func retriable(err error) error {
	if errclass.DeniedOrUnsupported(err) {
		return nil
	}
	return err
}
