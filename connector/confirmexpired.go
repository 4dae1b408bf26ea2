package connector

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
)

// retentionClockSkew is how far the clock of a target broker may be ahead of the worker's clock.
const retentionClockSkew = time.Minute

// emptiedTargets returns the partitions whose target has deleted every acknowledged record.
func (c *Connector) emptiedTargets(ctx context.Context, all []acknowledged, leaders map[route.Partition]int32) ([]acknowledged, error) {
	starts, err := c.target.ListOffsets(ctx, leaders, wire.AtStart, false)
	if err != nil {
		return nil, fmt.Errorf("target: %w", err)
	}
	var emptied []acknowledged
	for _, a := range all {
		switch start := starts[a.target]; {
		case start.Err != nil:
			return nil, fmt.Errorf("target: list the log start offset of %s: %w", a.target, start.Err)
		case start.Offset >= a.end:
			emptied = append(emptied, a)
		}
	}
	return emptied, nil
}

// confirmExpired checks that retention explains why the targets of these partitions, which belong to one source topic,
// have deleted every acknowledged record.
func (c *Connector) confirmExpired(ctx context.Context, emptied []acknowledged, sources map[route.Partition]int32) error {
	if len(emptied) == 0 || c.cfg.DropLoops { // with DropLoops, a record on the source may never have been copied
		return nil
	}
	// The usual case is an idle topic that is empty on both clusters. It needs no configs.
	emptied, _, err := c.withRecordsSince(ctx, emptied, sources, wire.AtStart)
	if err != nil || len(emptied) == 0 {
		return err
	}
	topic := emptied[0].source.Topic
	configs := describeConfigs(ctx, c.admin.source, []string{topic})[topic]
	if (configState{err: configs.err}).denied() { // a config_conflict event reports that
		return nil
	}
	if configs.err != nil {
		return fmt.Errorf("source: %w", configs.err)
	}
	since, known := c.cfg.TopicConfigs.RetainedSince(configs.values, time.Now().Add(retentionClockSkew))
	if !known {
		return nil
	}
	emptied, firsts, err := c.withRecordsSince(ctx, emptied, sources, cmp.Or(since, wire.AtStart))
	if err != nil {
		return err
	}
	for _, a := range emptied {
		if err := c.confirmNotCopied(ctx, a, firsts[a.source].Offset); err != nil {
			return err
		}
	}
	return nil
}

// withRecordsSince keeps the partitions whose source has an acknowledged offset at or after a ListOffsets timestamp. It
// also returns the first such offsets.
func (c *Connector) withRecordsSince(ctx context.Context, parts []acknowledged, leaders map[route.Partition]int32, at int64) (
	[]acknowledged, map[route.Partition]wire.ListedOffset, error,
) {
	firsts, err := c.source.ListOffsets(ctx, leaders, at, false)
	for _, a := range parts {
		err = cmp.Or(err, firsts[a.source].Err)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("source: list offsets: %w", err)
	}
	return slices.DeleteFunc(parts, func(a acknowledged) bool {
		first := firsts[a.source].Offset
		return first < 0 || first >= a.sourceEnd
	}), firsts, nil
}

// confirmNotCopied fails if the source has a copied record at or after an offset. Transaction markers, aborted records
// and filtered records are not copied. Nothing counts as copied until the first acknowledgement after a start or a reset.
func (c *Connector) confirmNotCopied(ctx context.Context, a acknowledged, from route.Offset) error {
	if !a.copied {
		stored, err := c.deps.Store.Load(ctx, []route.Partition{a.source})
		if err != nil {
			return fmt.Errorf("load the checkpoint of %s: %w", a.source, err)
		}
		if !stored[a.source].Opened {
			return nil
		}
	}
	topic, err := c.deps.Handler.Topic(a.source.Topic)
	if err != nil {
		return err
	}
	log, err := logscan.Open(ctx, c.source, a.source, c.cfg.Isolation == ReadCommitted)
	if err != nil {
		return fmt.Errorf("source: %w", err)
	}
	source := logscan.Source{Log: log, Records: topic.Records}
	first, _, err := source.First(ctx, from, a.sourceEnd)
	if err != nil {
		return fmt.Errorf("source: %w", err)
	}
	if first < 0 {
		return nil
	}
	return fmt.Errorf("target partition %s has deleted all copied records, but the source retains %s from offset %d "+
		"(check the target's retention, then run `causeway partitions reset`): %w", a.target, a.source, first, errTargetLostRecords)
}
