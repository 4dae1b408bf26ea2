package check

import (
	"fmt"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/gaps"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/internal/cmdline"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// Resumable checks that a direction can continue at its cutover offsets. writers holds the target topics that another
// route also writes, with the ID of that route.
func Resumable(measured *gaps.Measurement, writers map[string]route.ID) (found finding.Set) {
	for _, name := range measured.Names() {
		if id := writers[measured.Topics[name].Target]; id.Direction == route.Reverse { // no client would read the copies
			found.AddTopic(finding.Of(status.StandbyOfOtherRoute).AboutRoute(id), name, "")
		}
		switch recreated := finding.Of(status.TopicRecreated); {
		case deletedOnSource(measured, name): // the applications may also have deleted it because they have moved
			found.AddTopic(recreated.In(status.CaseSourceMissing), name, "deleted on {source}")
		case measured.Promoted[name] == nil || measured.SourceRecreated(name):
			found.AddTopic(recreated, name, "on {source}")
		}
	}
	for _, p := range measured.Partitions {
		at, compared := measured.Boundaries[p]
		if !measured.Filled || !compared || !hasCopies(measured, p) {
			continue
		}
		seed := at.UndoSeed(measured.Target.Of(measured.TargetOf(p)).End)
		if shifts := seedShifts(&seed, measured.Source.Of(p).Start); shifts != "" {
			found.AddPartition(finding.Of(status.OffsetsDiffer), p, shifts)
		}
	}
	return found
}

// deletedOnSource reports whether the source lacks a promoted topic. An undo leaves its copy as it is.
func deletedOnSource(measured *gaps.Measurement, name string) bool {
	return measured.Promoted[name] != nil && measured.Source.Missing(route.Partition{Topic: name})
}

// hasCopies reports whether the target still has the topic to which a partition was mirrored.
func hasCopies(measured *gaps.Measurement, p route.Partition) bool {
	record := measured.Promoted[p.Topic]
	return record != nil && !measured.Target.Recreated(measured.TargetOf(p).Topic, record.TargetID)
}

// AfterCopies returns the offsets of the target partitions that follow the mirrored records. They may be only markers.
func AfterCopies(measured *gaps.Measurement) map[route.Partition]logscan.Range {
	ranges := map[route.Partition]logscan.Range{}
	for _, topic := range measured.Topics {
		for _, p := range measured.Target.Partitions(topic.Target) {
			ranges[p] = logscan.Range{To: measured.Target.Of(p).End}
		}
	}
	for _, p := range measured.Partitions {
		if hasCopies(measured, p) {
			cut := &measured.Promoted[p.Topic].Partitions[p.Partition]
			to := measured.TargetOf(p)
			ranges[to] = logscan.Range{From: max(ranges[to].From, cut.Target, cut.Ending.End), To: ranges[to].To}
		}
	}
	maps.DeleteFunc(ranges, func(_ route.Partition, r logscan.Range) bool { return r.From >= r.To })
	return ranges
}

// Unwritten checks that no application has written to the target, because nothing would copy its records to the source.
// written holds the first offset after the copies that has a record, by target partition.
func Unwritten(measured *gaps.Measurement, written map[route.Partition]route.Offset) (found finding.Set) {
	for _, name := range measured.Names() {
		for _, to := range measured.Target.Partitions(measured.Topics[name].Target) {
			if first, isWritten := written[to]; isWritten && !deletedOnSource(measured, name) {
				p := route.Partition{Topic: name, Partition: to.Partition}
				found.AddPartition(finding.Of(status.TargetWritten), p, fmt.Sprintf("from offset %d", first))
			}
		}
	}
	return found
}

// DecideUndo decides which topics an undo rebuilds on the target. written is as for Unwritten.
func DecideUndo(
	measured *gaps.Measurement, written map[route.Partition]route.Offset, texts finding.Context,
) (decisions []Decision) {
	writtenTopics := map[string]bool{}
	for to := range written {
		writtenTopics[to.Topic] = true
	}

	for _, name := range measured.Names() {
		decision := Decision{Topic: name, Action: Continues, Reason: "no application has written to it on {target}"}
		switch {
		case deletedOnSource(measured, name):
			decision.Reason = "it was deleted on {source}, so its copy stays"
		case writtenTopics[measured.Topics[name].Target]:
			decision = mustRebuild(name, status.TargetWritten, "applications have written to it on {target}")
		case measured.Promoted[name] != nil && measured.SourceRecreated(name):
			decision = sourceRecreated(name)
		}
		decision.Reason = texts.Fill(decision.Reason, cmdline.Scope{})
		decisions = append(decisions, decision)
	}
	return decisions
}

// CreatedOnTarget lists the topics that were created on the target, unless they are empty.
func CreatedOnTarget(created map[string]observe.Topic, target *logscan.Snapshot) (found finding.Set) {
	for _, name := range slices.Sorted(maps.Keys(created)) {
		if !target.Empty(created[name].Target) {
			found.AddTopic(finding.Of(status.TopicCreatedOnTarget), name, "")
		}
	}
	return found
}
