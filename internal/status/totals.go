package status

import (
	"cmp"

	"github.com/causeway-mirror/causeway/internal/route"
)

// Totals describes a set of partitions. A value that is unknown for one partition is unknown (-1) for the set, because the
// sum of the other partitions would understate the possible loss.
type Totals struct {
	Partitions           map[State]int `json:"partitions"` // the number of partitions in each state
	LagRecords           int64         `json:"lag_records"`
	LagSeconds           float64       `json:"lag_seconds"`            // the maximum
	RecoveryPointSeconds float64       `json:"recovery_point_seconds"` // the maximum
	HeldBackRecords      int64         `json:"held_back_records"`
	RecordsPerSecond     float64       `json:"records_per_second"`
	BytesPerSecond       float64       `json:"bytes_per_second"`
	SpilledBytes         int64         `json:"spilled_bytes"`

	Throttled string         `json:"throttled,omitempty"` // Partition.Throttled of one partition
	Delivery  string         `json:"delivery,omitempty"`  // at-least-once if any partition has that mode
	Offsets   map[string]int `json:"offsets,omitempty"`   // the number of partitions for each value of Partition.Offsets
	Padding   *PaddingTotals `json:"padding,omitempty"`   // nil unless a partition is being padded
}

// PaddingTotals is the progress of all partitions that are being padded.
type PaddingTotals struct {
	Offsets          int64   `json:"offsets"`
	RemainingOffsets int64   `json:"remaining_offsets"`
	SecondsRemaining float64 `json:"seconds_remaining"` // the longest known estimate, or -1
}

// Sum returns the totals of partitions that Evaluate has returned. Promoted partitions have no recovery point, and
// their stranded records count as lag until they are failed back or retired. A total that covers no partition is unknown.
func Sum(parts []Partition) Totals {
	t := Totals{Partitions: map[State]int{}, Offsets: map[string]int{}}
	var hasLag, hasPoint, lagUnknown, pointUnknown bool
	for i := range parts {
		p := &parts[i]
		t.Partitions[p.State]++
		if !p.Promoted() {
			hasPoint = true
			pointUnknown = pointUnknown || p.RecoveryPointSeconds < 0
			t.RecoveryPointSeconds = max(t.RecoveryPointSeconds, p.RecoveryPointSeconds)
		}
		if !p.Promoted() || Has(p.Conditions, FailedOver) {
			hasLag = true
			lagUnknown = lagUnknown || p.LagRecords < 0
			t.LagRecords += p.LagRecords
		}
		t.LagSeconds = max(t.LagSeconds, p.LagSeconds)
		t.HeldBackRecords += p.HeldBackRecords
		t.RecordsPerSecond += p.RecordsPerSecond
		t.BytesPerSecond += p.BytesPerSecond
		t.SpilledBytes += p.SpilledBytes
		t.Throttled = cmp.Or(t.Throttled, p.Throttled)
		if t.Delivery != route.AtLeastOnce {
			t.Delivery = cmp.Or(p.Delivery, t.Delivery)
		}
		if p.Offsets != "" {
			t.Offsets[p.Offsets]++
		}
		if p.Padding != nil {
			t.Padding = cmp.Or(t.Padding, &PaddingTotals{SecondsRemaining: -1})
			t.Padding.Offsets += int64(p.Padding.To - p.Padding.From)
			t.Padding.RemainingOffsets += int64(p.Padding.To - p.Padding.Reached)
			t.Padding.SecondsRemaining = max(t.Padding.SecondsRemaining, p.Padding.SecondsRemaining)
		}
	}
	if !hasLag || lagUnknown {
		t.LagRecords = -1
		t.LagSeconds = cmp.Or(t.LagSeconds, -1)
	}
	if !hasPoint || pointUnknown {
		t.RecoveryPointSeconds = -1
	}
	return t
}
