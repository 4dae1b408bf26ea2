package convert

import (
	"context"
	"encoding/json"
	"maps"
	"strconv"
	"strings"

	"github.com/causeway-mirror/causeway/internal/route"
)

// convertCheckpoints returns the checkpoints in format 2. It keeps the fields that it changes in a table, by TOPIC/PARTITION.
// Copies of whole checkpoints, with their offset maps, might not fit into a table.
func convertCheckpoints(ctx context.Context, t *tables, old map[route.Partition][]byte) (map[route.Partition][]byte, error) {
	converted := maps.Clone(old)
	originals := map[string]object{}
	for partition, text := range old {
		var checkpoint object
		if json.Unmarshal(text, &checkpoint) != nil { // it halts only its own partition
			continue
		}
		original := maps.Clone(checkpoint)
		hadEpoch := checkpoint.removeFrom("producer_start", "leader_epoch")
		hadMarks := moveMarksToMode(checkpoint)
		if !hadEpoch && !hadMarks {
			continue
		}

		converted[partition] = encode(checkpoint)
		maps.DeleteFunc(original, func(name string, _ json.RawMessage) bool {
			return name != "fingerprint" && name != "producer_start"
		})
		originals[partition.Topic+"/"+strconv.Itoa(int(partition.Partition))] = original
	}
	return converted, put(ctx, t, originalPrefix+"checkpoints", originals)
}

// moveMarksToMode reports whether the fingerprint has had a mark. In format 1, a fingerprint is the digest of the filter or
// "failback", then a mark such as "+drop" for each setting, and then ">" and the number of another target partition.
func moveMarksToMode(checkpoint object) bool {
	mode := object{}
	digest, number, renumbered := strings.Cut(field[string](checkpoint, "fingerprint"), ">")
	if renumbered {
		targetPartition, err := strconv.Atoi(number)
		if err != nil {
			return false
		}
		mode.set("renumbered", true)
		mode.set("target_partition", targetPartition)
	}

	marks := map[string]string{"+read_uncommitted": "read_uncommitted", "+drop": "drop_loops", "+at-least-once": "at_least_once"}
	for mark, name := range marks {
		if strings.Contains(digest, mark) {
			digest = strings.Replace(digest, mark, "", 1)
			mode.set(name, true)
		}
	}
	if digest == "failback" {
		digest = ""
		mode.set("seed", true)
	}

	if len(mode) == 0 {
		return false
	}
	checkpoint.set("fingerprint", digest)
	checkpoint.set("mode", mode)
	return true
}
