package check

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/connector/padding"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
	"github.com/causeway-mirror/causeway/offsets"
)

const (
	// A broker appends about markersPerSecond markers, each of which takes markerBytes on every replica.
	markersPerSecond = 30_000
	markerBytes      = 78
	// fillerBytes is the size of an uncompressed filler in a compacted topic.
	fillerBytes = 25
	// minHoleTime is the time that one hole takes on a fast link.
	minHoleTime = time.Millisecond
	// A partition's backlog is divided into sampledRanges ranges, and the first sampledRecords records of each are read.
	sampledRanges  = 4
	sampledRecords = 1000
	// ratePeriod is the period over which the current rate of a partition is measured.
	ratePeriod = time.Minute
)

// holeSample estimates the offsets of a range that have no record to copy.
type holeSample struct {
	offsets        float64 // the length of the range
	missing, holes float64 // a hole is a run of missing offsets
	longest        int64   // the longest hole that was seen
}

// missingIn extrapolates the missing offsets to the backlog of all partitions of a topic.
func (s holeSample) missingIn(t *topicPair, logs logRanges) (missing float64) {
	for part := range t.source.leaders {
		missing += logs.after(logs.starts, part) * s.missing / max(1, s.offsets)
	}
	return missing
}

// topicHoles describes the longest partition of a topic. The other partitions are assumed to be similar.
type topicHoles struct {
	backlog, newest holeSample
	err             error
}

// sampleHoles divides the offsets from an offset to the end of a log into equal ranges, and extrapolates from the first
// records of each range.
func sampleHoles(
	ctx context.Context, log logscan.Log, t *topicPair, from, ranges route.Offset,
) (sample holeSample, err error) {
	from = min(max(from, log.Start), log.End)
	sample.offsets = float64(log.End - from)
	next := from // the offset after the last copied record
	step := (log.End-from)/ranges + 1
	for ; from < log.End && err == nil; from += step {
		to := min(from+step, log.End)
		var read, copied, holes float64
		reached := to
		_, err = (&logscan.Source{Log: log}).EachRecord(ctx, from, to, func(r *batch.Record) bool {
			if t.copies(r) {
				if r.Offset > next {
					holes++
				}
				copied++
				sample.longest = max(sample.longest, int64(r.Offset-next))
				next = r.Offset + 1
			}
			read++
			if read == sampledRecords {
				reached = r.Offset + 1
			}
			return read < sampledRecords
		})

		sample.longest = max(sample.longest, int64(reached-next))
		if reached < to {
			next = to
		}
		scale := float64(to-from) / float64(reached-from)
		sample.missing += (float64(reached-from) - copied) * scale
		sample.holes += holes * scale
	}
	return sample, err
}

// copies reports whether a record passes the topic's filter.
func (t *topicPair) copies(r *batch.Record) bool {
	if t.Records == nil {
		return true
	}
	verdict, err := t.Records(r)
	return err == nil && verdict != batch.Drop
}

func sampleTopic(ctx context.Context, source *clusterInfo, pair *topicPair, logs logRanges) (found topicHoles) {
	partitions := slices.Collect(maps.Keys(pair.source.leaders))
	longest := slices.MaxFunc(partitions, func(a, b route.Partition) int {
		return cmp.Or(cmp.Compare(logs.after(logs.starts, a), logs.after(logs.starts, b)),
			cmp.Compare(logs.ends[a].Offset, logs.ends[b].Offset))
	})

	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	log, err := logscan.Open(ctx, source.Control, longest, true)
	if err != nil {
		return topicHoles{err: err}
	}

	found.newest, found.err = sampleHoles(ctx, log, pair, log.End-sampledRecords, 1)
	if found.err != nil {
		return found
	}
	found.backlog, found.err = sampleHoles(ctx, log, pair, logs.starts[longest].Offset, sampledRanges)
	return found
}

// checkMarkers checks that the holes of the topics can be filled with abort markers, and estimates the cost.
func (p *checker) checkMarkers(ctx context.Context, source, target *clusterInfo, pairs []*topicPair, logs logRanges) {
	trip, err := target.roundTrip(ctx)
	if err == nil {
		limited, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		err = target.Control.CheckMarkers(limited)
	}
	if err != nil && !wire.MarkersRefused(err) {
		p.add(result{
			Severity: Warning,
			Key:      preserveKey,
			Value:    "true",
			Reason:   "cannot test whether the target accepts markers: " + err.Error(),
			Fix:      checkAgain,
		})
		return
	}

	holeTime := max(trip, minHoleTime)
	var markers, holes float64 // holes is the maximum over the partitions, because they are copied at the same time
	var filled []string
	for i, found := range concurrently(pairs, func(t *topicPair) topicHoles { return sampleTopic(ctx, source, t, logs) }) {
		switch pair := pairs[i]; {
		case found.err != nil:
			p.add(result{
				Severity: Warning,
				Key:      preserveKey,
				Value:    "true",
				Reason:   "cannot estimate the holes: " + found.err.Error(),
				Fix:      checkAgain,
			}, pair.Source)
		case found.backlog.missing+found.newest.missing == 0 && pair.Records == nil &&
			!topicconfig.Compacts(pair.source.configs):
			reason := "the samples have no holes"
			if err != nil {
				reason += "; the target refuses markers, so the offsets would differ after a transaction or a skipped record"
			}
			p.add(result{OK, preserveKey, "true", reason, ""}, pair.Source)
		case err != nil:
			p.add(markersRefused(err), pair.Source)
		default:
			missing := found.backlog.missingIn(pair, logs)
			if p.checkFillers(target, pair, found.backlog, missing) {
				found.backlog = holeSample{}
				missing = 0
			}
			p.checkHoleLimits(pair, found, logs, holeTime)
			markers += missing
			holes = max(holes, found.backlog.holes)
			filled = append(filled, pair.Source)
		}
	}

	if len(filled) == 0 {
		return
	}
	for _, reason := range []string{
		fmt.Sprintf("estimated from samples, the first copy needs %s markers, which take about %s and %s on each replica",
			human.Count(int64(markers)), time.Duration(markers/markersPerSecond+holes*holeTime.Seconds()+1)*time.Second,
			human.Bytes(markers*markerBytes)),
		fmt.Sprintf("with a round-trip time of %s to the target, a partition passes up to about %.0f holes per second",
			trip.Round(10*time.Microsecond), 1/holeTime.Seconds()),
		"markers have the time of the copy, so a lookup by timestamp can return an earlier offset on the target " +
			"than on the source",
	} {
		p.add(result{OK, preserveKey, "true", reason, ""}, filled...)
	}
}

// checkFillers reports whether the first copy of a topic gets fillers that the log cleaner removes, instead of markers.
func (p *checker) checkFillers(target *clusterInfo, pair *topicPair, backlog holeSample, missing float64) bool {
	const metadataOfKafka31 = 12
	const slow = ", so the first copy of the compacted topic uses abort markers, which are slower than filler records"
	nearlyDense := backlog.missing < padding.MinMissingOffsets && backlog.holes < padding.MinHoles
	if !topicconfig.Compacts(pair.source.configs) || nearlyDense {
		return false
	}

	switch {
	case target.versions[kmsg.Metadata] < metadataOfKafka31:
		p.add(result{
			Severity: Warning,
			Key:      preserveKey,
			Value:    "true",
			Reason:   "the target is older than Kafka 3.1" + slow,
			Fix:      "upgrade the target",
		}, pair.Source)
	case pair.target.err == nil && pair.target.operations.Denies(kmsg.ACLOperationAlterConfigs):
		p.add(result{
			Severity: Warning,
			Key:      targetACLKey,
			Value:    "no AlterConfigs",
			Reason:   p.denial("target", onTopic("AlterConfigs")) + slow,
			Fix:      "grant AlterConfigs on the topic",
		}, pair.Target)
	default:
		duration := time.Duration(missing/padding.CompactedOffsetsPerSecond+1) * time.Second
		estimate := fmt.Sprintf("estimated from samples, the first copy needs %s temporary filler records, "+
			"which take about %s and up to %s on each replica until the log cleaner has run; "+
			"the target topic must be empty and allow AlterConfigs",
			human.Count(int64(missing)), duration, human.Bytes(missing*fillerBytes))
		p.add(result{OK, preserveKey, "true", estimate, ""}, pair.Source)
		return true
	}
	return false
}

// checkHoleLimits warns about holes that are too long or too frequent.
func (p *checker) checkHoleLimits(pair *topicPair, found topicHoles, logs logRanges, holeTime time.Duration) {
	if found.backlog.longest > offsets.MaxMarkers {
		p.add(result{
			Severity: Warning,
			Key:      preserveKey,
			Value:    "true",
			Reason:   fmt.Sprintf("a hole has more than %s offsets, which is too long for markers, so the offsets will differ", human.Count(int64(offsets.MaxMarkers))),
			Fix:      useTranslation,
		}, pair.Source)
	}

	var scale float64 // from the newest sample to one second of the busiest partition
	for part := range pair.source.leaders {
		scale = max(scale, logs.after(logs.recent, part)/ratePeriod.Seconds()/max(1, found.newest.offsets))
	}
	// The warning starts at half the limit, because replication adds to the round trip, and a mirror must also catch up.
	holes := scale * found.newest.holes
	markers := scale * found.newest.missing
	if holes*holeTime.Seconds()+markers/markersPerSecond > 0.5 {
		p.add(result{
			Severity: Warning,
			Key:      preserveKey,
			Value:    "true",
			Reason: fmt.Sprintf("in the last minute, a partition had about %.0f holes and %.0f missing offsets per "+
				"second; the limits are about %.0f and %s, so the lag may grow",
				holes, markers, 1/holeTime.Seconds(), human.Count(markersPerSecond)),
			Fix: "run the mirror closer to the target, use larger transactions or more partitions, " +
				"or mirror the topic without this setting",
		}, pair.Source)
	}
}

// markersRefused returns the finding for a topic with holes, on a target that denies or lacks WriteTxnMarkers.
func markersRefused(err error) result {
	found := result{
		Severity: Warning,
		Key:      preserveKey,
		Value:    "no markers",
		Reason:   "the offsets will differ after the first hole from a transaction, compaction or a filter: " + err.Error(),
		Fix:      useTranslation,
	}
	if errclass.Of(err) == errclass.Authorization {
		found.Key = targetACLKey
		found.Fix = "grant ClusterAction on the cluster, or Alter from Kafka 3.8 (see docs/reference/acls.md#the-acl-for-markers); " +
			"otherwise " + useTranslation
	}
	return found
}
