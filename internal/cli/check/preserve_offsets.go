package check

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
	"github.com/causeway-mirror/causeway/internal/worker"
)

const (
	preserveKey = "route.preserve_offsets (--preserve-offsets)"
	// fillersPerSecond is the padding rate that the estimate assumes. One core of a broker validates about twice as many.
	fillersPerSecond = 5_000_000
	checkAgain       = "run the check again"
	useTranslation   = "consumers of these topics need translated offsets (see docs/guides/standby.md#when-offsets-differ)"
)

// logRanges holds the offsets that decide whether a partition is padded.
type logRanges struct {
	starts, ends             map[route.Partition]wire.ListedOffset // on the source: route.start and the log end offset
	targetStarts, targetEnds map[route.Partition]wire.ListedOffset
	recent                   map[route.Partition]wire.ListedOffset // on the source: the first offset of the last ratePeriod
}

// after returns the number of offsets between a listed offset and the end of a source partition.
func (l logRanges) after(from map[route.Partition]wire.ListedOffset, part route.Partition) float64 {
	return float64(max(0, l.ends[part].Offset-from[part].Offset))
}

// checkPreservedOffsets predicts which topics will not have identical offsets, and estimates the padding time.
func (p *checker) checkPreservedOffsets(ctx context.Context, source, target *clusterInfo, pairs []*topicPair) {
	if !p.file.PreserveOffsets {
		return
	}
	logs, err := p.listRanges(ctx, source, target, pairs)
	if err != nil {
		p.add(result{Warning, preserveKey, "true", "cannot predict the offsets: " + err.Error(), checkAgain})
		return
	}

	var total int64
	var aligned []*topicPair
	for _, t := range pairs {
		if p.sharesPartitions(t) {
			const reason = "several source partitions are copied into one target partition, so the offsets will differ"
			p.add(result{Warning, preserveKey, "true", reason, useTranslation}, t.Source)
			continue
		}
		if len(t.source.leaders) > 0 {
			aligned = append(aligned, t)
		}
		if fillers := p.countFillers(t, logs); fillers > 0 && p.checkDeleteRecords(target, t) {
			total += fillers
		}
	}

	reason := "no target partition needs padding"
	if total > 0 {
		reason = fmt.Sprintf("%s offsets will be padded, which takes about %s at %s offsets per second",
			human.Count(total), time.Duration(total/fillersPerSecond+1)*time.Second, human.Count(fillersPerSecond))
	}
	p.add(result{OK, preserveKey, "true", reason, ""})
	p.checkMarkers(ctx, source, target, aligned, logs)
}

func (p *checker) listRanges(
	ctx context.Context, source, target *clusterInfo, pairs []*topicPair,
) (logs logRanges, err error) {
	cfg, err := worker.Config(p.file, time.Now())
	if err != nil {
		return logs, err
	}
	at, err := connector.ParseStart(cfg.Start)
	if err != nil {
		return logs, err
	}

	sources, targets := sides(pairs)
	if logs.starts, err = source.listOffsets(ctx, sources, at, false); err != nil {
		return logs, err
	}
	if group, found := route.StartGroup(cfg.Start); found {
		committed, err := source.Groups.GroupOffsets(ctx, group)
		if err != nil {
			return logs, err
		}
		for part, start := range logs.starts {
			start.Offset = max(start.Offset, committed[part].Offset)
			logs.starts[part] = start
		}
	}
	if logs.ends, err = source.listOffsets(ctx, sources, wire.AtEnd, false); err != nil {
		return logs, err
	}
	if logs.recent, err = source.listOffsets(ctx, sources, time.Now().Add(-ratePeriod).UnixMilli(), false); err != nil {
		return logs, err
	}

	for _, listed := range []map[route.Partition]wire.ListedOffset{logs.starts, logs.recent} {
		for part, start := range listed {
			if start.Offset < 0 { // no record is that new
				listed[part] = logs.ends[part]
			}
		}
	}

	if logs.targetStarts, err = target.listOffsets(ctx, targets, wire.AtStart, false); err != nil {
		return logs, err
	}
	logs.targetEnds, err = target.listOffsets(ctx, targets, wire.AtEnd, false)
	return logs, err
}

// sharesPartitions reports whether several source partitions are copied into one target partition.
func (p *checker) sharesPartitions(t *topicPair) bool {
	counts := route.PartitionCounts{Source: t.source.partitions, Target: t.target.partitions}
	hasFewer := counts.Target > 0 && counts.MergesAny()
	return len(t.merged) > 1 || hasFewer && !p.file.Topics.AddsPartitions()
}

// countFillers returns how many offsets the padding of a topic takes. It reports target partitions that are not empty.
func (p *checker) countFillers(pair *topicPair, logs logRanges) (fillers int64) {
	used := false
	for part := range pair.source.leaders {
		to := route.Partition{Topic: pair.Target, Partition: part.Partition}
		start := logs.starts[part].Offset
		end := logs.targetEnds[to].Offset
		if end > start || end > logs.targetStarts[to].Offset {
			used = true
		} else {
			fillers += int64(start - end)
		}
	}

	if used {
		p.add(result{
			Severity: Warning,
			Key:      preserveKey,
			Value:    "true",
			Reason:   "the target topic has been written to, and only empty partitions are padded",
			Fix: "if this mirror wrote the records, " +
				"`causeway status` shows whether their offsets are identical; otherwise use a new target topic",
		}, pair.Source)
	}
	return fillers
}

// checkDeleteRecords reports whether the fillers of a topic can be deleted, as far as that is known without a request.
func (p *checker) checkDeleteRecords(target *clusterInfo, pair *topicPair) bool {
	const consequence = ", so the target partitions will not be padded; " +
		"markers are much slower, and fill at most 10,000,000 offsets"
	needed := []kmsg.ACLOperation{kmsg.ACLOperationDelete}
	names := map[kmsg.ACLOperation]string{
		kmsg.ACLOperationDelete:       "Delete",
		kmsg.ACLOperationAlterConfigs: "AlterConfigs",
	}
	if pair.target.configs[topicconfig.CleanupPolicy] == "compact" {
		needed = append(needed, kmsg.ACLOperationAlterConfigs)
	}
	if target.versions[kmsg.DeleteRecords] < 0 {
		p.add(result{
			Severity: Warning,
			Key:      preserveKey,
			Value:    "true",
			Reason:   "the target does not support DeleteRecords" + consequence,
			Fix:      useTranslation,
		}, pair.Source)
		return false
	}

	for _, op := range needed {
		switch operations := pair.target.operations; {
		case pair.target.err != nil || operations == wire.UnknownOperations:
			p.add(result{
				Severity: OK,
				Key:      preserveKey,
				Value:    "true",
				Reason:   "padding needs the " + names[op] + " ACL on the target topic, which could not be checked",
			}, pair.Target)
		case operations.Denies(op):
			p.add(result{
				Severity: Warning,
				Key:      targetACLKey,
				Value:    "no " + names[op],
				Reason:   p.denial("target", onTopic(names[op])) + consequence,
				Fix:      "grant " + names[op] + " on the topic",
			}, pair.Target)
			return false
		}
	}
	return true
}
