package api

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/causeway-mirror/causeway/internal/route"
)

// totalsOfRoute aggregates the partitions of a snapshot.
func totalsOfRoute(name string, s Snapshot) Route {
	r := Route{Name: name, State: s.State, Reason: s.Reason, Unreachable: s.Unreachable, Paused: s.Paused, Partitions: map[string]int{}}
	var lag lagSum
	for i := range s.Partitions {
		p := &s.Partitions[i]
		r.Partitions[p.State]++
		lag.add(p.LagRecords, p.State == StateDegraded)
		r.RecordsPerSecond += p.RecordsPerSecond
		r.BytesPerSecond += p.BytesPerSecond
		r.HeldBackRecords += p.HeldBackRecords
		if r.Delivery != route.AtLeastOnce {
			r.Delivery = cmp.Or(p.Delivery, r.Delivery)
		}
		r.Throttled = cmp.Or(r.Throttled, p.Throttled)
		r.SpilledBytes += p.SpilledBytes
		r.addOffsets(p)
		r.RecoveryPointSeconds = worseRecoveryPoint(r.RecoveryPointSeconds, p.RecoveryPointSeconds)
	}
	if r.LagRecords = lag.total(); s.Unreachable != "" {
		r.LagRecords = -1
	}
	n := len(s.Partitions)
	atRisk, warnings := riskWarnings(s.Partitions)
	warnings = append(warnings, selectionWarnings(s)...)
	r.Warnings = warnings
	if n == 0 && s.State != StateMirroring { // the source may have topics that have not been discovered yet
		r.RecoveryPointSeconds = -1
	}
	if s.State != StateMirroring {
		return r
	}
	if n == 0 {
		r.LagRecords = 0 // a route without partitions has no lag
	} else if atRisk == n {
		r.State, r.Reason = StateDegraded, AllAtRisk(n)
	}
	for _, state := range []string{StateHalted, StateUnassigned} {
		if n > 0 && r.Partitions[state] == n {
			r.State, r.Reason = state, allPartitions(n)
		}
	}
	return r
}

// lagSum adds up the lags of partitions. It skips an unknown lag, such as that of a partition that is starting. In two
// cases an unknown lag makes the whole sum unknown:
//   - The known lags add up to 0. A sum of 0 must mean that the target has all records.
//   - The partition is degraded. A partial sum would hide an outage.
type lagSum struct {
	records                 int64
	known, skipped, tainted bool
}

func (s *lagSum) add(records int64, degraded bool) {
	s.records += max(records, 0)
	s.known = s.known || records >= 0
	s.skipped = s.skipped || records < 0
	s.tainted = s.tainted || records < 0 && degraded
}

// total returns -1 if the sum is unknown.
func (s *lagSum) total() int64 {
	if !s.known || s.tainted || s.skipped && s.records == 0 {
		return -1
	}
	return s.records
}

// allPartitions returns a phrase that refers to all n partitions of a route or topic.
func allPartitions(n int) string {
	if n == 1 {
		return "its only partition"
	}
	return "all " + strconv.Itoa(n) + " partitions"
}

// stallReasons explains why partitions are not catching up. It returns clauses that each start with "; ", or "" if no
// reason is known.
func stallReasons(parts []Partition) string {
	var text strings.Builder
	for _, state := range []string{StateHalted, StatePaused, StateSuspended, StateDegraded, StateUnassigned, StatePadding} {
		text.WriteString(describeState(state, parts))
	}
	if text.Len() > 0 {
		return text.String()
	}
	for i := range parts {
		if p := &parts[i]; p.LagRecords != 0 && p.Reason != "" { // for example, a rate limit
			return fmt.Sprintf("; %s: %s", p.id(), p.Reason)
		}
	}
	return ""
}

// describeState returns message text with the number of partitions in a state, and the reason why the first of them is
// in that state. The text starts with "; ". It is empty if no partition is in that state.
func describeState(state string, parts []Partition) string {
	found, first := 0, -1
	for i := range parts {
		if parts[i].State == state {
			if found++; first < 0 {
				first = i
			}
		}
	}
	var which string
	switch n := len(parts); {
	case found == 0:
		return ""
	case found == n && n > 1:
		which = allPartitions(n) + " are"
	case found == n:
		which = allPartitions(n) + " is"
	case found == 1:
		which = fmt.Sprintf("1 of %d partitions is", n)
	default:
		which = fmt.Sprintf("%d of %d partitions are", found, n)
	}
	return fmt.Sprintf("; %s %s, %s: %s", which, state, parts[first].id(), parts[first].Reason)
}

// totalsOfTopics aggregates partitions by topic. The result is sorted by topic name.
func totalsOfTopics(parts []Partition) []Topic {
	byName, lags := map[string]*Topic{}, map[string]*lagSum{}
	for i := range parts {
		p := &parts[i]
		t := byName[p.Topic]
		if t == nil {
			t = &Topic{Topic: p.Topic, TargetTopic: p.TargetTopic, Origin: p.TopicOrigin, States: map[string]int{}}
			byName[p.Topic], lags[p.Topic] = t, &lagSum{}
		}
		t.PartitionCount++
		t.States[p.State]++
		lags[p.Topic].add(p.LagRecords, p.State == StateDegraded)
		t.LagSeconds = max(t.LagSeconds, p.LagSeconds)
		t.RecoveryPointSeconds = worseRecoveryPoint(t.RecoveryPointSeconds, p.RecoveryPointSeconds)
		t.RecordsPerSecond += p.RecordsPerSecond
		t.BytesPerSecond += p.BytesPerSecond
	}
	topics := make([]Topic, 0, len(byName))
	for name, t := range byName {
		t.LagRecords = lags[name].total()
		topics = append(topics, *t)
	}
	slices.SortFunc(topics, func(a, b Topic) int { return cmp.Compare(a.Topic, b.Topic) })
	return topics
}

// partitionsOf returns the partitions of one topic, sorted by partition number.
func partitionsOf(parts []Partition, topic string) []Partition {
	var found []Partition
	for i := range parts {
		if parts[i].Topic == topic {
			found = append(found, parts[i])
		}
	}
	slices.SortFunc(found, func(a, b Partition) int { return cmp.Compare(a.Partition, b.Partition) })
	return found
}

// readiness determines whether load balancers and rolling updates may treat this process as ready. One halted partition
// must not take the process out of service, so halted partitions are listed in the response but do not affect the
// result. The exception is that the process is not ready if all partitions are halted. A partition that may be missing
// data on the target, or that is being padded, is treated like a halted partition.
func readiness(s Snapshot) Readiness {
	r, padding := Readiness{Halted: []string{}}, 0
	for i := range s.Partitions {
		switch p := &s.Partitions[i]; {
		case p.State == StateHalted:
			r.Halted = append(r.Halted, p.id().String())
		case p.State == StatePadding:
			padding++
		case p.Risk != "":
			r.AtRisk = append(r.AtRisk, p.id().String())
		}
	}
	slices.Sort(r.AtRisk)
	slices.Sort(r.Halted)
	switch s.State {
	case StateStandby:
		r.Reason = "standby controller; /api/v1/status shows the health of the route"
	case StateStarting, StateSuspended, StateDegraded, StateDraining, StateStopped:
		r.Reason = "route is " + s.State
		if s.Reason != "" {
			r.Reason += ": " + s.Reason
		}
		return r
	}
	switch n := len(s.Partitions); {
	case n == 0 || len(r.Halted)+len(r.AtRisk)+padding < n:
		r.Ready = true
	case padding > 0:
		r.Reason = "no partition is being copied yet" + describeState(StatePadding, s.Partitions)
	case len(r.AtRisk) > 0:
		_, warnings := riskWarnings(s.Partitions)
		r.Reason = "every partition is halted or at risk; " + warnings[0]
	case n == 1:
		r.Reason = allPartitions(n) + " is halted"
	default:
		r.Reason = allPartitions(n) + " are halted"
	}
	return r
}

func (p *Partition) id() route.Partition {
	return route.Partition{Topic: p.Topic, Partition: p.Partition}
}

// maxWarnings bounds the number of warnings of one kind in a response.
const maxWarnings = 20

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

// Padding is the progress of a partition whose target is being padded with filler records (route.preserve_offsets).
type Padding struct {
	From    route.Offset `json:"from"`    // the target's log end offset before the first filler
	Reached route.Offset `json:"reached"` // the target's log end offset now
	To      route.Offset `json:"to"`      // the source offset at which copying starts
	// SecondsRemaining is an estimate from the mean rate so far. It is -1 until that rate is known.
	SecondsRemaining float64 `json:"seconds_remaining"`
}

// PaddingTotals is the progress of all partitions that are being padded.
type PaddingTotals struct {
	Offsets          int64   `json:"offsets"`
	RemainingOffsets int64   `json:"remaining_offsets"`
	SecondsRemaining float64 `json:"seconds_remaining"` // the longest known estimate, or -1
}

// addOffsets adds a partition's alignment and padding to the totals of its route.
func (r *Route) addOffsets(p *Partition) {
	if p.Offsets != "" {
		if r.Offsets == nil {
			r.Offsets = map[string]int{}
		}
		r.Offsets[p.Offsets]++
	}
	if p.Padding == nil {
		return
	}
	if r.Padding == nil {
		r.Padding = &PaddingTotals{SecondsRemaining: -1}
	}
	r.Padding.Offsets += int64(p.Padding.To - p.Padding.From)
	r.Padding.RemainingOffsets += int64(p.Padding.To - p.Padding.Reached)
	r.Padding.SecondsRemaining = max(r.Padding.SecondsRemaining, p.Padding.SecondsRemaining)
}
