package check

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
	"github.com/causeway-mirror/causeway/internal/worker"
)

const (
	preserveKey = "route.preserve_offsets (--preserve-offsets)"
	// fillersPerSecond is the padding rate that the estimate assumes. One core of a broker validates about twice as many.
	fillersPerSecond = 5_000_000
	// sampledOffsets is how many offsets at the end of a partition are searched for transactional batches.
	sampledOffsets = 100
	useTranslation = "consumers of these topics need translated offsets (see docs/preserve-offsets.md)"
)

// logRanges holds the offsets that decide whether a partition is padded.
type logRanges struct {
	starts, ends             map[route.Partition]wire.ListedOffset // on the source: route.start and the log end offset
	targetStarts, targetEnds map[route.Partition]wire.ListedOffset
}

// checkPreservedOffsets predicts which topics will not have identical offsets, and estimates the padding time.
func (p *checker) checkPreservedOffsets(ctx context.Context, source, target *clusterInfo, pairs []*topicPair) {
	if !p.file.Route.PreserveOffsets {
		return
	}
	logs, err := p.listRanges(ctx, source, target, pairs)
	if err != nil {
		p.add(result{Warning, preserveKey, "true", "cannot predict the offsets: " + err.Error(), "run the check again"})
		return
	}
	transactional := findTransactional(ctx, source, pairs, logs.ends)
	var total int64
	for i, t := range pairs {
		if reason := p.gapReason(t, transactional[i]); reason != "" {
			p.add(result{Warning, preserveKey, "true", reason, useTranslation}, t.Source)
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
}

func (p *checker) listRanges(ctx context.Context, source, target *clusterInfo, pairs []*topicPair) (logs logRanges, err error) {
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
	if logs.ends, err = source.listOffsets(ctx, sources, wire.AtEnd, false); err != nil {
		return logs, err
	}
	for part, start := range logs.starts {
		if start.Offset < 0 { // no record is as new as route.start
			logs.starts[part] = logs.ends[part]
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
	return len(t.merged) > 1 || !p.file.Route.Topics.Create && t.target.partitions > 0 && t.target.partitions < t.source.partitions
}

// gapReason returns why the offsets of a topic diverge even after padding, or "".
func (p *checker) gapReason(t *topicPair, transactional bool) string {
	switch {
	case p.sharesPartitions(t):
		return "several source partitions are copied into one target partition, so the offsets will differ"
	case transactional:
		return "the topic has transactions; transaction markers are not copied, so the offsets will diverge at the first marker"
	case topicconfig.Compacts(t.source.configs):
		return "the topic is compacted, so the offsets will diverge at the first record that compaction has removed before it is copied"
	case t.Records != nil:
		return "the topic has a filter or a transform, so the offsets will diverge at the first record that is dropped"
	}
	return ""
}

// countFillers returns how many offsets the padding of a topic takes. It reports target partitions that are not empty.
func (p *checker) countFillers(t *topicPair, logs logRanges) (fillers int64) {
	if p.sharesPartitions(t) {
		return 0
	}
	used := false
	for part := range t.source.leaders {
		to := route.Partition{Topic: t.Target, Partition: part.Partition}
		start, end := logs.starts[part].Offset, logs.targetEnds[to].Offset
		if end > start || end > logs.targetStarts[to].Offset {
			used = true
		} else {
			fillers += int64(start - end)
		}
	}
	if used {
		p.add(result{
			Warning, preserveKey, "true", "the target topic has been written to, and only empty partitions are padded",
			"if this mirror wrote the records, `causeway status` shows whether their offsets are identical; otherwise use a new target topic",
		}, t.Source)
	}
	return fillers
}

// checkDeleteRecords reports whether the fillers of a topic can be deleted, as far as that is known without a request.
func (p *checker) checkDeleteRecords(target *clusterInfo, t *topicPair) bool {
	const consequence = ", so the target partitions will not be padded and the offsets will differ"
	needed := []kmsg.ACLOperation{kmsg.ACLOperationDelete}
	names := map[kmsg.ACLOperation]string{kmsg.ACLOperationDelete: "Delete", kmsg.ACLOperationAlterConfigs: "AlterConfigs"}
	if t.target.configs[topicconfig.CleanupPolicy] == "compact" {
		needed = append(needed, kmsg.ACLOperationAlterConfigs)
	}
	if target.versions[kmsg.DeleteRecords] < 0 {
		p.add(result{Warning, preserveKey, "true", "the target does not support DeleteRecords" + consequence, useTranslation}, t.Source)
		return false
	}
	for _, op := range needed {
		switch operations := t.target.operations; {
		case t.target.err != nil || operations == wire.UnknownOperations:
			p.add(result{OK, preserveKey, "true", "padding needs the " + names[op] + " ACL on the target topic, which could not be checked", ""}, t.Target)
		case operations.Denies(op):
			p.add(result{Warning, targetACLKey, "no " + names[op], p.denial("target", onTopic(names[op])) + consequence, "grant " + names[op] + " on the topic"}, t.Target)
			return false
		}
	}
	return true
}

// findTransactional reports for each topic whether its longest partition ends with transactional batches. A topic that
// cannot be read counts as not transactional, because other checks report that.
func findTransactional(ctx context.Context, source *clusterInfo, pairs []*topicPair, ends map[route.Partition]wire.ListedOffset) []bool {
	return concurrently(pairs, func(t *topicPair) (found bool) {
		if len(t.source.leaders) == 0 {
			return false
		}
		longest := slices.MaxFunc(slices.Collect(maps.Keys(t.source.leaders)), func(a, b route.Partition) int { return int(ends[a].Offset - ends[b].Offset) })
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		if log, err := logscan.Open(ctx, source.Control, longest, false); err == nil {
			_ = log.Each(ctx, log.End-sampledOffsets, log.End, func(b batch.Batch) (bool, error) {
				found = b.Transactional()
				return !found, nil
			})
		}
		return found
	})
}
