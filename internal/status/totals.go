package status

import (
	"cmp"
	"time"

	"github.com/causeway-mirror/causeway/internal/route"
)

// Totals describes a set of partitions. A value that is unknown for one partition is unknown (-1) for the set, because the
// sum of the other partitions would understate the possible loss.
type Totals struct {
	Partitions           map[State]int `json:"partitions"` // the number of partitions in each state
	LagRecords           int64         `json:"lag_records"`
	LagSeconds           float64       `json:"lag_seconds"`            // the maximum
	RecoveryPointSeconds float64       `json:"recovery_point_seconds"` // the maximum
	// RecoveryPoint is a time before which every source record is proven to be on the target, or in a known gap. It is the
	// earliest time of the partitions, and zero if it is unknown for one of them.
	RecoveryPoint    time.Time `json:"recovery_point,omitzero"`
	HeldBackRecords  int64     `json:"held_back_records"`
	RecordsPerSecond float64   `json:"records_per_second"`
	BytesPerSecond   float64   `json:"bytes_per_second"`
	SpilledBytes     int64     `json:"spilled_bytes"`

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
func Sum(parts Partitions) Totals {
	totals := Totals{Partitions: map[State]int{}, Offsets: map[string]int{}}
	var hasLag, hasPoint, lagUnknown, pointUnknown bool
	for _, partition := range parts {
		totals.Partitions[partition.State]++
		if !partition.Promoted() {
			hasPoint = true
			pointUnknown = pointUnknown || partition.RecoveryPointSeconds < 0
			totals.RecoveryPointSeconds = max(totals.RecoveryPointSeconds, partition.RecoveryPointSeconds)
		}
		if !partition.Promoted() || Has(partition.Conditions, FailedOver) || Has(partition.Conditions, Promoted) {
			hasLag = true
			lagUnknown = lagUnknown || partition.LagRecords < 0
			totals.LagRecords += partition.LagRecords
		}
		totals.LagSeconds = max(totals.LagSeconds, partition.LagSeconds)
		totals.HeldBackRecords += partition.HeldBackRecords
		totals.RecordsPerSecond += partition.RecordsPerSecond
		totals.BytesPerSecond += partition.BytesPerSecond
		totals.SpilledBytes += partition.SpilledBytes
		totals.Throttled = cmp.Or(totals.Throttled, partition.Throttled)
		if totals.Delivery != route.AtLeastOnce {
			totals.Delivery = cmp.Or(partition.Delivery, totals.Delivery)
		}
		if partition.Offsets != "" {
			totals.Offsets[partition.Offsets]++
		}
		if partition.Padding != nil {
			totals.Padding = cmp.Or(totals.Padding, &PaddingTotals{SecondsRemaining: -1})
			totals.Padding.Offsets += int64(partition.Padding.To - partition.Padding.From)
			totals.Padding.RemainingOffsets += int64(partition.Padding.To - partition.Padding.Reached)
			totals.Padding.SecondsRemaining = max(totals.Padding.SecondsRemaining, partition.Padding.SecondsRemaining)
		}
	}
	if !hasLag || lagUnknown {
		totals.clearLag()
	}
	if !hasPoint || pointUnknown {
		totals.RecoveryPointSeconds = -1
	}
	return totals
}

// clearLag makes the lag unknown. A time above 0 stays, because it was measured for one of the partitions.
func (t *Totals) clearLag() {
	t.LagRecords = -1
	t.LagSeconds = cmp.Or(t.LagSeconds, -1)
}
