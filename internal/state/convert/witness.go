package convert

import (
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/offsets"
)

// witnessTime is long enough for a leader to store two recovery points.
const witnessTime = 25 * time.Second

// witness proves that the running processes have format 2. Version 0.1.0 runs on state of format 1 without converting it,
// and may keep running during the conversion. The map has the first recovery point of each direction that was read.
type witness map[string]string

// seesFormat2 reports whether a recovery point has changed since the first call, or a checkpoint has a mode. A recovery point
// that does not change proves nothing, because the deployment may have returned to format 1.
func (w witness) seesFormat2(directions []direction) bool {
	return slices.ContainsFunc(directions, func(d direction) bool {
		point := recoveryPoint(d.stored)
		if _, read := w[d.key]; !read {
			w[d.key] = point
		}
		return point != w[d.key] || hasCopiedInFormat2(d.stored)
	})
}

// recoveryPoint returns the only document of a table that only a leader of format 2 stores.
func recoveryPoint(stored offsets.Raw) string {
	for name, text := range stored.Documents {
		if tableOf(name) == "recovery-point" {
			return string(text)
		}
	}
	return ""
}

// hasCopiedInFormat2 reports whether a worker of format 2 has stored a mode, which a worker of format 1 cannot read. That is
// the only evidence with uReplicator's options, whose controller stores no table.
func hasCopiedInFormat2(stored offsets.Raw) bool {
	if hasTable(stored, originalPrefix+"checkpoints") { // an interrupted conversion has stored the modes
		return false
	}
	return slices.ContainsFunc(slices.Collect(maps.Values(stored.Checkpoints)), func(text []byte) bool {
		var checkpoint object
		return json.Unmarshal(text, &checkpoint) == nil && checkpoint["mode"] != nil
	})
}
