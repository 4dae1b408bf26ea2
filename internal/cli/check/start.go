package check

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/internal/route"
)

// This file predicts how a route continues the work of an earlier mirror. Package connector/recovery has the same rules.

const (
	startKey   = "route.start (--start)"
	resetStart = "choose the offset with `causeway partitions reset` when the partition has halted"
)

// newTopic is a topic that may have partitions without a checkpoint.
type newTopic struct {
	*topicPair

	earlier logscan.EarlierRecords
	// ranBefore is true if the route has run with the topic. The checks do not read the checkpoints, so the topic may have them.
	ranBefore bool
	later     bool // the route has run before, but without the topic
}

// startCheck holds the inputs of the checks of route.start.
type startCheck struct {
	*checker

	sourceLogs *logscan.Set
}

// checkStart checks the start positions `target` and `group:NAME`.
func (p *checker) checkStart(ctx context.Context, source, target *clusterInfo, pairs []*topicPair) {
	group, atGroup := route.StartGroup(p.file.Start)
	if p.moved || !atGroup && p.file.Start != connector.StartTarget {
		return
	}
	topics, err := p.newTopics(ctx, target, pairs)
	if err != nil {
		p.add(result{Warning, startKey, p.file.Start, "cannot predict the start offsets: " + cause(err), checkAgain})
		return
	}
	if len(topics) == 0 {
		return
	}

	var position groups.Position
	if atGroup { // the group is read before the logs, so that a valid committed offset cannot exceed them
		if position, err = source.Groups.Position(ctx, group); err != nil {
			p.add(source.failure(result{Key: startKey, Value: p.file.Start}, err))
			return
		}
	}
	var parts []route.Partition
	for _, t := range topics {
		parts = append(parts, t.partitions()...)
	}
	check := &startCheck{checker: p, sourceLogs: logscan.OpenAll(ctx, source.Control, parts)}
	defer check.sourceLogs.Close()
	if atGroup {
		check.checkGroup(ctx, position, topics)
	} else {
		check.checkEmptyTargets(ctx, topics)
	}
}

// newTopics returns the topics that the route may not have started. For a topic that is discovered after the first start,
// route.start matters only if the target topic has records.
func (p *checker) newTopics(ctx context.Context, target *clusterInfo, pairs []*topicPair) ([]newTopic, error) {
	topics := p.withoutStarted(ctx, target, pairs)
	var targets []*topicInfo
	for _, t := range topics {
		targets = append(targets, &t.target)
	}
	ends, err := target.listOffsets(ctx, targets, wire.AtEnd, false)
	if err != nil {
		return nil, err
	}
	for _, t := range topics {
		for part := range t.target.leaders {
			if ends[part].Offset > 0 {
				t.earlier.Ends[part] = ends[part].Offset
			}
		}
	}

	routeHasRun := len(topics) < len(pairs) || slices.ContainsFunc(topics, func(t newTopic) bool { return t.ranBefore })
	for i := range topics {
		topics[i].later = routeHasRun && !topics[i].ranBefore
	}
	return slices.DeleteFunc(topics, func(t newTopic) bool { return t.later && len(t.earlier.Ends) == 0 }), nil
}

// withoutStarted omits the topics that the route has written recently, and those for which the running mirror reports its
// halts itself. A lineage record alone does not prove a start, because it also lists a topic that waits or has halted.
func (p *checker) withoutStarted(ctx context.Context, target *clusterInfo, pairs []*topicPair) (topics []newTopic) {
	records := p.ownLineage(ctx, target)
	recent, _ := target.Groups.Producers(ctx, slices.Collect(maps.Keys(records))) // an error only adds warnings
	for _, pair := range pairs {
		topic := newTopic{topicPair: pair, earlier: logscan.EarlierRecords{
			Client:  target.Control,
			Leaders: pair.target.leaders,
			Ends:    map[route.Partition]route.Offset{},
			Ignored: map[int64]bool{},
		}}
		record, _ := lineage.Parse(records[pair.Target]) // an invalid record has no hops
		if i := slices.IndexFunc(record.Hops, func(hop lineage.Hop) bool { return hop.Topic == pair.Source }); i >= 0 {
			topic.ranBefore = true
			for _, id := range record.Hops[i].Producers {
				topic.earlier.Ignored[id] = true
			}
		}

		written := slices.ContainsFunc(recent[pair.Target], func(id int64) bool { return topic.earlier.Ignored[id] })
		reported := topic.ranBefore && p.running != nil
		if !written && !reported {
			topics = append(topics, topic)
		}
	}
	return topics
}

// partitions returns the sorted source partitions.
func (t newTopic) partitions() []route.Partition {
	return slices.SortedFunc(maps.Keys(t.source.leaders), route.Partition.Compare)
}

// report adds a finding about route.start for a topic.
func (c *startCheck) report(t newTopic, severity Severity, reason, fix string) {
	found := result{severity, startKey, c.file.Start, reason, fix}
	if t.ranBefore {
		found.Severity = Warning
		found.Reason += " (the route has run before, and this does not affect partitions with a checkpoint)"
	}
	if known := c.byResult[found]; known == nil || !slices.Contains(known.Topics, t.Source) {
		c.add(found, t.Source)
	}
}

// reportUnknown reports a partition whose logs cannot be read.
func (c *startCheck) reportUnknown(t newTopic, err error) {
	c.report(t, Warning, "cannot predict the start offsets: "+cause(err), checkAgain)
}

// open returns the log of a source partition with the route's isolation level and filter.
func (c *startCheck) open(t newTopic, part route.Partition) (*logscan.Source, error) {
	log, err := c.sourceLogs.Log(part, c.file.Isolation == connector.ReadCommitted)
	source := &logscan.Source{Log: log, Records: t.Records}
	if t.provenance != nil {
		source.Records = t.provenance.Wrap(t.Records)
	}
	return source, err
}

// mayBeCopied reports whether an earlier mirror may have copied records of a partition whose position is unknown.
func (c *startCheck) mayBeCopied(ctx context.Context, t newTopic, part route.Partition) bool {
	var record logscan.EarlierRecord
	log, err := c.open(t, part)
	if err == nil {
		record, err = t.earlier.FindNotOlder(ctx, log, log.Start)
	}
	if err != nil {
		c.reportUnknown(t, err)
	}
	return record.Found
}

// checkEmptyTargets finds the partitions that `start: target` halts although their target partitions are empty.
func (c *startCheck) checkEmptyTargets(ctx context.Context, topics []newTopic) {
	for _, t := range topics {
		for _, part := range t.partitions() {
			to := route.Partition{Topic: t.Target, Partition: part.Partition}
			if c.sharesPartitions(t.topicPair) || t.earlier.Ends[to] > 0 || !c.mayBeCopied(ctx, t, part) {
				continue
			}
			c.report(t, Error, "a target partition is empty, but another mirror may have copied its records to other "+
				"partitions, so it would halt", "if that mirror commits to a group, use --start group:NAME; otherwise "+resetStart)
			break
		}
	}
}

// checkGroup checks the group of `start: group:NAME`.
func (c *startCheck) checkGroup(ctx context.Context, group groups.Position, topics []newTopic) {
	committed := 0
	for _, t := range topics {
		member, active := group.Reader(t.Source)
		if active {
			c.report(t, Warning, fmt.Sprintf("the group has a member (client ID %q on host %s), so the partitions would wait",
				member.ClientID, member.Host), "stop the previous mirror, and "+checkAgain)
		} else if len(group.Offsets) == 0 && !t.later {
			c.report(t, Error, "the group has no committed offsets on the source, so the partitions would halt",
				"check the name with `kafka-consumer-groups.sh --list`; Kafka deletes the offsets of a group that stays empty")
			continue
		}
		for _, part := range t.partitions() {
			offset, found := group.Offsets[part]
			if found {
				committed++
			}
			switch {
			case active: // the offsets are not final
			case found:
				c.checkCommitted(ctx, t, part, offset)
			default:
				c.checkUncommitted(ctx, t, part)
			}
		}
	}
	if committed > 0 {
		c.add(result{OK, startKey, c.file.Start, "the group has the start offsets of " + human.Plural(committed, "partition"), ""})
	}
}

// checkUncommitted checks a partition for which the group has no offset.
func (c *startCheck) checkUncommitted(ctx context.Context, t newTopic, part route.Partition) {
	log, err := c.open(t, part)
	switch {
	case err != nil:
		c.reportUnknown(t, err)
	case log.Start == log.End:
	case c.mayBeCopied(ctx, t, part):
		c.report(t, Error, "a partition has no committed offset, but the target topic may have its records, so it would halt",
			"commit an offset to the group, or "+resetStart)
	default:
		c.report(t, Warning, "a partition has no committed offset, so it would be copied from its first record",
			"if the previous mirror has copied the topic, check the names of the group and of the target topic")
	}
}

// checkCommitted checks the committed offset of a partition.
func (c *startCheck) checkCommitted(ctx context.Context, t newTopic, part route.Partition, committed groups.Committed) {
	all, err := c.sourceLogs.Log(part, false)
	log, openErr := c.open(t, part)
	if err = cmp.Or(err, openErr); err != nil {
		c.reportUnknown(t, err)
		return
	}
	switch {
	case committed.Offset > all.End:
		c.report(t, Error, "a committed offset is beyond the log end offset, so the partition would halt",
			"correct the offset in the group, or "+resetStart)
		return
	case committed.Offset < all.Start:
		c.report(t, Error, "a committed offset is below the log start offset, so the source has deleted records that "+
			"were not copied", "route.on.truncated applies; to accept the loss, move the group to the log start offset")
		return
	case committed.Offset > all.Start && len(t.earlier.Ends) == 0:
		c.report(t, Warning, "the target topic is empty, and the records before the committed offsets would not be copied",
			"check that the previous mirror has used this target topic, or use --start earliest")
	}

	record, err := t.earlier.FindCopy(ctx, log, committed.Offset)
	if err != nil {
		c.reportUnknown(t, err)
	} else if record.Found {
		c.report(t, Warning, "the target already has the record at a committed offset, so some records would be copied again",
			"check that the previous mirror has stopped cleanly, and that this is its group")
	}
}
