package api

import "fmt"

// maxWarnings bounds the number of warnings of one kind in a response.
const maxWarnings = 20

// DegradedOnlyByRisk reports whether the partition is degraded only because data may be missing from the target (see
// Partition.Risk). Its state would otherwise be "mirroring".
func (p *Partition) DegradedOnlyByRisk() bool {
	return p.State == StateDegraded && p.Risk != "" && p.Reason == p.Risk
}

// AllAtRisk returns the status message for a route in which all n partitions may be missing data on the target. The
// message is shown only if the route has no other problem.
func AllAtRisk(n int) string { return "the data of " + allPartitions(n) + " is at risk" }

// riskWarnings counts the partitions that may be missing data on the target, and returns one warning for each of their
// topics.
func riskWarnings(parts []Partition) (atRisk int, warnings []string) {
	var firsts []*Partition
	counts := map[string]int{}
	for i := range parts {
		if p := &parts[i]; p.Risk != "" {
			atRisk++
			if counts[p.Topic]++; counts[p.Topic] == 1 {
				firsts = append(firsts, p)
			}
		}
	}
	warnings = []string{}
	for _, p := range firsts[:min(len(firsts), maxWarnings)] {
		name := p.id().String()
		if others := counts[p.Topic] - 1; others > 0 {
			name += fmt.Sprintf(" and %d more", others)
		}
		warnings = append(warnings, name+": "+p.Risk)
	}
	if omitted := len(firsts) - maxWarnings; omitted > 0 {
		warnings = append(warnings, fmt.Sprintf("topics at risk that are not listed here: %d", omitted))
	}
	return atRisk, warnings
}

// selectionWarnings describes the configured topic names and patterns that are ignored or match no source topic.
func selectionWarnings(s Snapshot) (warnings []string) {
	for _, problem := range s.Selection[:min(len(s.Selection), maxWarnings)] {
		warnings = append(warnings, problem.String())
	}
	if omitted := len(s.Selection) - maxWarnings; omitted > 0 {
		warnings = append(warnings, fmt.Sprintf("ignored topics and patterns that are not listed here: %d", omitted))
	}
	return warnings
}
