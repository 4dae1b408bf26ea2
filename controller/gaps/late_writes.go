package gaps

import (
	"context"

	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
)

// This file advances topicstate.Offsets.Reported over the offsets that no producer has written since the cutover. Their
// records stay in a known gap, but they are no reason to search for a producer.

// skipStrandedTails finds where the stranded tails end, in the partitions that were read for the first time since a
// failover. A producer may have started again together with its cluster, so only the timestamps can show that. If the
// lookup fails, all records count as the tail. A producer that continues is then found by the growth of the log.
func skipStrandedTails(ctx context.Context, source *wire.Client, measured *Measurement) {
	all := measured.Source.Leaders()
	byTime := map[int64]map[route.Partition]int32{}
	for p, cut := range topicstate.Partitions(measured.Promoted) {
		before := measured.Promotions.Promoted[p.Topic]
		readBefore := int(p.Partition) < len(before.Partitions) && before.Partitions[p.Partition].Proven
		if readBefore || before.Planned() || !cut.Measured || cut.Reported == cut.End {
			continue
		}
		at := before.At.UnixMilli()
		if byTime[at] == nil {
			byTime[at] = map[route.Partition]int32{}
		}
		byTime[at][p] = all[p]
		cut.Reported = cut.End
	}

	for at, leaders := range byTime {
		listed, _ := source.ListOffsets(ctx, leaders, at, false) // the caller returns the error of ctx
		for p, first := range listed {
			if first.Err == nil && first.Offset >= 0 {
				cut := &measured.Promoted[p.Topic].Partitions[p.Partition]
				cut.Reported = min(cut.End, first.Offset)
			}
		}
	}
}

// skipMarkers skips transaction markers. A broker that returns aborts the transactions that were open when it was lost.
// After an error, the next measurement repeats the read.
func skipMarkers(ctx context.Context, source *wire.Client, measured *Measurement) {
	ranges := map[route.Partition]logscan.Range{}
	for p, cut := range topicstate.Partitions(measured.Promoted) {
		if from := max(cut.Reported, cut.Source); cut.Measured && from < cut.End {
			ranges[p] = logscan.Range{From: from, To: cut.End}
		}
	}
	if len(ranges) == 0 {
		return
	}

	found, _ := logscan.FirstRecords(ctx, source, ranges)
	for p, first := range found {
		measured.Promoted[p.Topic].Partitions[p.Partition].Reported = min(first.Offset, ranges[p].To)
	}
}
