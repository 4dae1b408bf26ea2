package fetcher

import (
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// epochEntry is a leader epoch and its start offset.
type epochEntry struct {
	epoch int32
	start int64
}

// compareEpochs adds the leader's check of the last fetched epoch (KIP-595), which kfake lacks. The log of partition
// a-0 has the given epochs and the given log end offset.
func compareEpochs(kc *kfake.Cluster, end int64, epochs ...epochEntry) {
	id := kc.TopicInfo("a").TopicID
	kc.ControlKey(int16(kmsg.Fetch), func(kr kmsg.Request) (kmsg.Response, error, bool) {
		kc.KeepControl()
		req, ok := kr.(*kmsg.FetchRequest)
		if !ok || len(req.Topics) == 0 {
			return nil, nil, false
		}
		p := &req.Topics[0].Partitions[0]
		last, ends := epochs[len(epochs)-1], end
		for i := len(epochs) - 1; i >= 0 && epochs[i].epoch > p.LastFetchedEpoch; i-- {
			ends = epochs[i].start
			last = (epochEntry{epoch: p.LastFetchedEpoch})
			if i > 0 {
				last = epochs[i-1]
			}
		}
		unknown := p.LastFetchedEpoch > epochs[len(epochs)-1].epoch
		if p.LastFetchedEpoch < 0 || !unknown && last.epoch == p.LastFetchedEpoch && ends >= p.FetchOffset {
			return nil, nil, false
		}
		resp := fetchResponse(req, nil)
		rt := &resp.Topics[0]
		rt.TopicID, resp.SessionID = id, req.SessionID
		if unknown {
			rt.Partitions[0].ErrorCode = kerr.OffsetOutOfRange.Code
			return resp, nil, true
		}
		rt.Partitions[0].DivergingEpoch.Epoch, rt.Partitions[0].DivergingEpoch.EndOffset = last.epoch, ends
		return resp, nil, true
	})
}

// laneAt returns a lane that starts at a checkpoint.
func laneAt(at route.Position) *fakeLane {
	l := newLane(at.Offset)
	l.epoch = at.LeaderEpoch
	return l
}

// The checkpoint is at offset 8 in epoch 0. While the mirror was stopped, an unclean leader election truncated the
// source to 6 records, and the log then grew to 12.
func TestDivergenceWhileStoppedIsReported(t *testing.T) {
	t.Parallel()
	for name, opts := range map[string][]kfake.Opt{
		"checked in Fetch":                  nil,
		"checked with OffsetForLeaderEpoch": {kfake.MaxVersions(kversion.V2_6_0())},
		"without a session":                 {kfake.BrokerConfigs(map[string]string{"max.incremental.fetch.session.cache.slots": "0"})},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			kc := kfaketest.NewCluster(t, append(opts, kfake.NumBrokers(2), kfake.SeedTopics(1, "a"))...)
			r := newRig(t, kc, fast(), 64<<20)
			r.writeTwoEpochs(kc)
			if name != "checked with OffsetForLeaderEpoch" {
				compareEpochs(kc, 12, epochEntry{0, 0}, epochEntry{1, 6})
			}
			l := r.add("a", 0, laneAt(route.Position{Offset: 8, LeaderEpoch: 0}))
			for range 2 { // a retry must report the divergence again
				testkit.AwaitTrue(t, func() bool { return l.lastError() != nil || l.count() > 0 }, "the lane receives records or an error")
				require.Zero(t, l.count(), "fetching continued in a diverged log without reporting the loss of records 6 and 7")
				var e *DivergedError
				require.ErrorAs(t, l.lastError(), &e)
				require.Equal(t, &DivergedError{Epoch: 0, End: 6}, e)
				require.Equal(t, route.SourceChanged, l.lastError().Class)
				l.with(func() { l.errs = nil })
				r.wake("a", 0)
			}
			testkit.AwaitTrue(t, func() bool { return l.lastError() != nil }, "the error is reported again")
		})
	}
}

// writeTwoEpochs writes 6 records in epoch 0 and 6 more in epoch 1.
func (r *rig) writeTwoEpochs(kc *kfake.Cluster) {
	r.t.Helper()
	r.produce("a", 0, 0, 6)
	require.NoError(r.t, kc.MoveTopicPartition("a", 0, 1-kc.LeaderFor("a", 0)))
	r.cl = nil // the old client would take seconds to find the new leader
	r.produce("a", 0, 6, 6)
}

func TestFetchContinuesAcrossLeaderEpochs(t *testing.T) {
	t.Parallel()
	for name, at := range map[string]route.Position{
		"from the end of an epoch":    {Offset: 6, LeaderEpoch: 0},
		"from the middle of an epoch": {Offset: 4, LeaderEpoch: 0},
		"from the newest epoch":       {Offset: 8, LeaderEpoch: 1},
		"without an epoch":            {Offset: 8, LeaderEpoch: -1},
		"from the start":              {Offset: 0, LeaderEpoch: 5},
		"after the epochs restarted":  {Offset: 8, LeaderEpoch: 5},
	} {
		for version, opts := range map[string][]kfake.Opt{"checked in Fetch": nil, "checked with OffsetForLeaderEpoch": {kfake.MaxVersions(kversion.V2_6_0())}} {
			t.Run(name+", "+version, func(t *testing.T) {
				t.Parallel()
				kc := kfaketest.NewCluster(t, append(opts, kfake.NumBrokers(2), kfake.SeedTopics(1, "a"))...)
				r := newRig(t, kc, fast(), 64<<20)
				r.writeTwoEpochs(kc)
				if opts == nil {
					compareEpochs(kc, 12, epochEntry{0, 0}, epochEntry{1, 6})
				}
				l := r.add("a", 0, laneAt(at))
				l.requireValues(t, values(int(at.Offset), 12-int(at.Offset)))
				require.Empty(t, l.errs)
				require.Equal(t, int32(1), l.epoch)
			})
		}
	}
}

// Compaction can remove all records of a leader epoch. A replica that is later built from the compacted log does not
// know that epoch.
func TestUnknownEpochIsNotDivergence(t *testing.T) {
	t.Parallel()
	kc := kfaketest.NewCluster(t, kfake.SeedTopics(1, "a"))
	r := newRig(t, kc, fast(), 64<<20)
	r.produce("a", 0, 0, 12)
	compareEpochs(kc, 12, epochEntry{0, 0}, epochEntry{4, 12})
	l := r.add("a", 0, laneAt(route.Position{Offset: 8, LeaderEpoch: 3}))
	l.requireValues(t, values(8, 4))
	require.Empty(t, l.errs)
}

// A lagging follower's log ends before the fetch position, so the follower returns a diverging epoch although no
// records were lost.
func TestDivergenceReportedByFollowerIsIgnored(t *testing.T) {
	t.Parallel()
	kc := kfaketest.NewCluster(t, kfake.NumBrokers(2), kfake.SeedTopics(1, "a"))
	require.NoError(t, kc.MoveTopicPartition("a", 0, 0))
	kc.SetFollowers("a", 0, []int32{1})
	id := kc.TopicInfo("a").TopicID
	var sent, denied atomic.Bool
	kc.ControlKey(int16(kmsg.Fetch), func(kr kmsg.Request) (kmsg.Response, error, bool) {
		kc.KeepControl()
		req, ok := kr.(*kmsg.FetchRequest)
		if !ok || len(req.Topics) == 0 || kc.CurrentNode() == 0 && sent.Load() {
			return nil, nil, false
		}
		resp := fetchResponse(req, nil)
		resp.SessionID = req.SessionID
		rt := &resp.Topics[0]
		rt.TopicID = id
		if kc.CurrentNode() == 0 {
			sent.Store(true)
			rt.Partitions[0].PreferredReadReplica = 1
		} else {
			denied.Store(true)
			rt.Partitions[0].DivergingEpoch.Epoch, rt.Partitions[0].DivergingEpoch.EndOffset = 0, 3
		}
		return resp, nil, true
	})
	cfg := fast()
	cfg.Rack = "here"
	r := newRig(t, kc, cfg, 64<<20)
	r.produce("a", 0, 0, 6)
	l := r.add("a", 0, laneAt(route.Position{Offset: 4, LeaderEpoch: 0}))
	l.requireValues(t, values(4, 2))
	require.True(t, denied.Load(), "no fetch went to the follower")
	require.Empty(t, l.errs)
}
