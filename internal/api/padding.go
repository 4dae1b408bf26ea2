package api

import "github.com/causeway-mirror/causeway/internal/route"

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
