package api

import "fmt"

// maxRiskWarnings bounds the number of topics whose risks are listed in the status of a route.
const maxRiskWarnings = 20

// DegradedOnlyByRisk reports whether the partition would be mirroring if it had no risk.
func (p *Partition) DegradedOnlyByRisk() bool {
	return p.State == StateDegraded && p.Risk != "" && p.Reason == p.Risk
}

// riskWarnings counts the partitions that are at risk, and returns one warning for each of their topics.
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
	for _, p := range firsts[:min(len(firsts), maxRiskWarnings)] {
		name := p.id().String()
		if others := counts[p.Topic] - 1; others > 0 {
			name += fmt.Sprintf(" and %d more", others)
		}
		warnings = append(warnings, name+": "+p.Risk)
	}
	if omitted := len(firsts) - maxRiskWarnings; omitted > 0 {
		warnings = append(warnings, fmt.Sprintf("topics at risk that are not listed here: %d", omitted))
	}
	return atRisk, warnings
}
