package convert

import (
	"context"
	"fmt"
	"maps"
	"strings"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

const (
	cutoversTable      = "cutovers" // format 1
	topicsTable        = "topics"
	earlierTopicsTable = "topics-before-move"
)

// Format 1 has no generations, and the two directions of a route are converted separately. Each phase therefore gets a
// fixed generation. That orders the two copies of a record correctly: a failback has deleted the promotion of the opposite
// direction, so a promotion or a retirement is later than any record that says "mirrored".
const (
	mirroredGeneration = 1
	movedGeneration    = 2
)

// convertTopics replaces the table cutovers, which has a row for each fact about a topic, with one record for each topic.
func convertTopics(ctx context.Context, t *tables, of route.Direction, old offsets.Raw) error {
	rows, err := t.load(ctx, cutoversTable)
	if err != nil || !hasTable(old, cutoversTable) {
		return err
	}
	running, err := runningPlans(ctx, t)
	if err != nil {
		return err
	}
	targets, err := targetNames(ctx, t)
	if err != nil {
		return err
	}

	records := map[string]object{}
	recordOf := func(topic string) object {
		if records[topic] == nil {
			records[topic] = mirroredRecord(targets[topic])
		}
		return records[topic]
	}
	earlier := map[string]bool{}
	for key, row := range rows {
		switch kind, topic, _ := strings.Cut(key, "/"); kind {
		case "promoted":
			promotion := field[object](row, kind)
			if promotion == nil {
				return fmt.Errorf("the row %s of the table %s has no promotion", key, cutoversTable)
			}
			setPromotion(recordOf(topic), promotion, running)
		case "returned":
			recordOf(topic)[kind] = row[kind]
		case "rebuild":
			recordOf(topic)[kind] = withoutWriters(field[object](row, kind), "definition")
		case "unrelated":
			earlier[topic] = true
		}
	}
	if of == route.Reverse { // it has stored nothing but checkpoints about a topic that was created after the move
		for partition := range old.Checkpoints {
			recordOf(partition.Topic)
		}
	}

	// A release of format 2 may have run on this state without converting it. Its records are the later ones.
	later, err := t.load(ctx, topicsTable)
	if err != nil {
		return err
	}
	maps.DeleteFunc(records, func(topic string, _ object) bool { return field[string](later[topic], "phase") != "" })

	t.drop(cutoversTable)
	if err = put(ctx, t, topicsTable, records); err != nil {
		return err
	}
	return put(ctx, t, earlierTopicsTable, earlier)
}

// targetNames returns the target topic of each source topic that config sync has seen.
func targetNames(ctx context.Context, t *tables) (map[string]string, error) {
	rows, err := t.load(ctx, "target-topics")
	names := map[string]string{}
	for target, row := range rows {
		for source := range field[object](row, "sources") {
			names[source] = max(names[source], target) // so that a repeated conversion has the same result
		}
	}
	return names, err
}

func mirroredRecord(target string) object {
	record := object{}
	record.set("generation", mirroredGeneration)
	record.set("active", "source")
	record.set("phase", "mirrored")
	record.set("target", target)
	return record
}

// setPromotion makes a record describe a topic that is active on the target. running has the IDs of the running plans.
func setPromotion(record, promotion object, running map[string]bool) {
	failback := field[string](promotion, "failback")
	phase := "promoted"
	generation := movedGeneration
	switch {
	case promotion["retired"] != nil:
		phase = "retired"
		promotion["retired_at"] = promotion["retired"]
	case running[failback]: // the opposite direction may lack the topic, and the status must then report that
		phase = "mirrored"
	case failback != "":
		phase = "mirrored"
		generation = mirroredGeneration
	}
	record.set("generation", generation)
	record.set("active", "target")
	record.set("phase", phase)
	record["target"] = promotion["target"]

	promotion.remove("target", "retired", "extra_starts")
	partitions := field[[]object](promotion, "partitions")
	for _, cut := range partitions {
		cut.remove("l", "p")
	}
	promotion.set("partitions", partitions)
	record["promotion"] = withoutWriters(promotion, "rebuilt")
}

// withoutWriters converts the copy of a row of the table target-topics that the definition of a rebuilt topic has, and
// returns the text of the object that has the definition in a field.
func withoutWriters(parent object, name string) []byte {
	definition := field[object](parent, name)
	if row := field[object](definition, "record"); removeWriters(row) {
		definition.set("record", row)
		parent.set(name, definition)
	}
	return encode(parent)
}
