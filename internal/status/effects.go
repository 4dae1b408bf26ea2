package status

import (
	_ "embed"
	"strings"
)

//go:embed effects.txt
var effectsText string

// applyEffects sets the fields of the entries that come from effects.txt.
func applyEffects(entries map[Code]*Entry) {
	for line := range strings.Lines(effectsText) {
		cells := strings.Fields(line)
		if len(cells) == 0 || entries[Code(cells[0])] == nil {
			continue
		}
		entry := entries[Code(cells[0])]
		entry.Failover = map[string]Readiness{"not": NotReady, "limits": ReadyWithLimits}[cells[1]]
		entry.OnPromote = PromoteEffect(strings.TrimPrefix(cells[2], "-"))
	}
}
