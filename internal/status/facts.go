package status

import (
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/route"
)

// Facts is what one process knows about a route. The zero value means that it knows nothing.
type Facts struct {
	// RouteName completes the commands of the remedies.
	RouteName string
	// Self is the ID of the process, which is also the key of its own worker's report.
	Self string
	// SourceName and TargetName are the names of the clusters, for summaries and remedies. They may be empty.
	SourceName, TargetName string
	// Process holds what the process knows at first hand, such as the health of the coordination backend.
	Process Observation
	// Source and Target show whether the clusters respond to this process.
	Source, Target Observation
	// Topics is the latest comparison of the configuration with the topics of the source.
	Topics Observation
	// Groups is the latest round of group sync.
	Groups Observation
	// GroupTotals has the totals of that round. It is nil if they are unknown.
	GroupTotals *GroupTotals
	// Inventory is the latest comparison of the source's inventory with the target.
	Inventory Observation
	// Schemas is the part of the inventory that comes from the schema registries. It expires by itself, because a registry can
	// fail while its cluster works. It is nil if the route does not sync schemas.
	Schemas *Observation
	// Comparison is the latest comparison of the logs, with the blockers of a failover.
	Comparison Comparison
	// Ignore is route.readiness.ignore. The conditions that it matches are not part of the route's verdict.
	Ignore []Ignore

	// Expected lists the partitions that the route must have, sorted by topic and partition.
	Expected []Expected
	// CopyOnly has the topics of Expected that are only copied, each with the reason. Only the leader knows them.
	CopyOnly map[string]route.CopyOnly
	// CopyOnlyByDefault is true if the configuration makes each topic copy-only, unless a rule says otherwise. It decides about
	// the readiness while no topic is known.
	CopyOnlyByDefault bool
	// Origins has the value discovered or manual for each topic whose origin is known. It is nil unless the process is
	// the leader.
	Origins map[string]string
	// CompleteAt is the last time at which the process had a verdict on all partitions. On the leader it is the time that
	// is passed to Evaluate. If it is earlier, the view is partial, and Last is that verdict or nil.
	CompleteAt time.Time
	Last       *Route
	// Trouble follows from the earlier verdicts that the process has seen, whichever process was the leader.
	Trouble Trouble
	// Listed limits the recovery points. Only the leader knows it.
	Listed Listed
	// ProvenEarlier is a recovery point of the whole route that a leader has proven earlier, and that still applies. It is
	// zero if there is none.
	ProvenEarlier time.Time
	// Returning has the topics that have not caught up since their failback, each with the recovery point of the cutover
	// before it. See Status.ProtectedUntil.
	Returning map[string]time.Time
	// Reports has the latest report of each live worker, by ID. A worker that has never responded has an empty report.
	Reports map[string]*Report
}

// Expected is what the controller knows about a partition without the report of its owner.
type Expected struct {
	Source      route.Partition
	TargetTopic string
	Worker      string // the owner; empty if there is none
	Conditions  []Condition
	// RecoveryPointSeconds replaces the value of the report. It is -1 if it is unknown.
	RecoveryPointSeconds float64
	// CompleteUntil is a time before which all source records are proven to be on the target; see lag.Monitor. It is
	// zero if it is unknown. A promoted partition has the recovery point of its cutover.
	CompleteUntil time.Time
	// Measured has the offsets and the lag that the controller has read itself, or is nil. They are used only if no
	// current report shows that the partition is being copied.
	Measured *Partition
}

// Add adds a condition of this partition, unless the partition already has one with the same code.
func (e *Expected) Add(code Code, message string) {
	if !Has(e.Conditions, code) {
		e.Conditions = append(e.Conditions, code.OfPartition(e.Source, message))
	}
}

// Unreported returns the status of the partition if no worker reports it.
func (e *Expected) Unreported() Partition {
	p := UnknownPartition(e.Source)
	if e.Measured != nil {
		p = *e.Measured
	}
	p.TargetTopic = e.TargetTopic
	p.Worker = e.Worker
	p.Conditions = slices.Clone(e.Conditions)
	p.RecoveryPointSeconds = e.RecoveryPointSeconds
	return p
}

// Observation is the result of one check. A check that has found nothing has no conditions.
type Observation struct {
	// ValidUntil is the time of the check plus the time after which the next result is overdue. The process that
	// evaluates the observation sets it, so the clocks of two hosts are never compared.
	ValidUntil time.Time   `json:"-"`
	Conditions []Condition `json:"conditions"`
}

// Observed returns an observation that expires at the given time.
func Observed(validUntil time.Time, conditions ...Condition) Observation {
	return Observation{ValidUntil: validUntil, Conditions: conditions}
}

// Current returns the conditions that hold at a time. If the observation has expired or was never made, they include the
// code unknown. An expired observation keeps its conditions, because nothing shows that they have ended.
func (o *Observation) Current(at time.Time, unknown Code) []Condition {
	if at.After(o.ValidUntil) {
		return append([]Condition{unknown.OfRoute("").From(o.ValidUntil)}, o.Conditions...)
	}
	return o.Conditions
}

// Report is the status of a route on one worker. Its conditions apply to all partitions of the worker, unless they have
// subjects.
type Report struct {
	Observation

	// ReceivedAt is when the process that evaluates the report got it from the worker. It is zero if there was no response.
	ReceivedAt time.Time `json:"-"`

	Partitions Partitions `json:"partitions"`
	Excluded   []Excluded `json:"excluded"`          // assigned topics that the worker does not copy
	Version    string     `json:"version,omitempty"` // set by the API server of the worker
}

// Expected returns Facts.Expected for a process that knows only the partitions that its own worker reports.
func (r *Report) Expected(worker string) []Expected {
	all := make([]Expected, len(r.Partitions))
	for i, p := range r.Partitions {
		all[i] = Expected{Source: p.Source(), Worker: worker, RecoveryPointSeconds: p.RecoveryPointSeconds}
	}
	return all
}

// Excluded is a source topic that is not mirrored.
type Excluded struct {
	Topic  string `json:"topic"`
	Reason string `json:"reason"`
}

// Partition is the status of one source partition. Unknown numbers are -1; start from [UnknownPartition].
type Partition struct {
	Topic           string `json:"topic"`
	Partition       int32  `json:"partition"`
	TargetTopic     string `json:"target_topic"`
	TargetPartition int32  `json:"target_partition"`
	Worker          string `json:"worker"`

	// Copying is true if the worker knows which records the target has, and is copying the others or is waiting for new
	// ones. Without this evidence, a partition is never shown as mirroring.
	Copying    bool        `json:"copying"`
	Conditions []Condition `json:"conditions,omitempty"`

	// Evaluate sets these four fields. A worker sets State only if the partition is being copied and has no condition, so
	// that the verdict can share that value with the report.
	State     State  `json:"state"`
	Reason    string `json:"reason"`
	Risk      string `json:"risk"`                // why the target may lack records although the partition is being copied
	Throttled string `json:"throttled,omitempty"` // a broker whose quota slows down the partition

	SourceTopicID route.TopicID `json:"source_topic_id,omitzero"`
	Delivery      string        `json:"delivery,omitempty"` // the worker's route.delivery; empty without a worker

	SourceStart      route.Offset `json:"source_start"`
	SourceEnd        route.Offset `json:"source_end"`
	SourceLastStable route.Offset `json:"source_last_stable"`
	Position         route.Offset `json:"position"`   // the next source offset to fetch
	Acked            route.Offset `json:"acked"`      // all records before this source offset are on the target
	Committed        route.Offset `json:"committed"`  // the source offset of the stored checkpoint
	TargetEnd        route.Offset `json:"target_end"` // the target offset after this route's last record

	// UnexpectedEnd is the end of the latest target range in which the worker has found more offsets than its copies and
	// markers need, or 0. The stored offset map may not have that range yet.
	UnexpectedEnd route.Offset `json:"unexpected_end,omitempty"`
	// Continuity is that of the worker's checkpoint, which may not be stored yet. It is nil while it is complete, unless
	// a start position or a filter omits records.
	Continuity *route.Continuity `json:"continuity,omitempty"`

	LagRecords int64   `json:"lag_records"`
	LagBytes   int64   `json:"lag_bytes"` // estimated from the mean record size
	LagSeconds float64 `json:"lag_seconds"`
	// HeldBackRecords is the number of source records that cannot be read yet because of open transactions. These
	// records are not part of the lag.
	HeldBackRecords int64 `json:"held_back_records"`
	// RecoveryPointSeconds is the age of the oldest source record that is not yet on the target, or 0 if there is none. A
	// worker reports the age of the first record in its queue, and the controller completes that value (see package lag).
	RecoveryPointSeconds float64 `json:"recovery_point_seconds"`

	RecordsPerSecond float64 `json:"records_per_second"`
	BytesPerSecond   float64 `json:"bytes_per_second"`
	SpilledBytes     int64   `json:"spilled_bytes"` // bytes buffered on the worker's disk
	Path             string  `json:"path"`          // raw (forwarded unchanged) or rewrite (re-encoded)
	LastError        string  `json:"last_error"`

	// Offsets is identical, different or unknown. It is empty unless route.preserve_offsets is set and the partition runs.
	Offsets        string           `json:"offsets,omitempty"`
	OffsetsReason  string           `json:"offsets_reason,omitempty"` // why the offsets are not identical
	ShiftedOffsets []route.Shift    `json:"shifted_offsets,omitempty"`
	Padding        *PaddingProgress `json:"padding,omitempty"` // nil unless the target partition is being padded

	// Evaluate sets these two fields.
	obstacle *Condition // why the partition is not caught up, whatever its lag
	promoted bool
}

// UnknownPartition returns the status of a partition about which nothing is known.
func UnknownPartition(p route.Partition) Partition {
	const none = route.NoOffset
	return Partition{
		Topic:                p.Topic,
		Partition:            p.Partition,
		TargetPartition:      p.Partition,
		Path:                 "raw",
		SourceStart:          none,
		SourceEnd:            none,
		SourceLastStable:     none,
		Position:             none,
		Acked:                none,
		Committed:            none,
		TargetEnd:            none,
		LagRecords:           -1,
		LagBytes:             -1,
		RecoveryPointSeconds: -1,
	}
}

// Source returns the source partition.
func (p *Partition) Source() route.Partition {
	return route.Partition{Topic: p.Topic, Partition: p.Partition}
}

// Add adds a condition of this partition, unless the partition already has one with the same code.
func (p *Partition) Add(code Code, message string) {
	if !Has(p.Conditions, code) {
		p.Conditions = append(p.Conditions, code.OfPartition(p.Source(), message))
	}
}

// Halt returns the condition that has halted or stopped the partition, or nil. The offsets of such a partition may refer
// to a deleted topic or to another target cluster.
func (p *Partition) Halt() *Condition {
	return first(p.Conditions, func(e *Entry) bool { return e.State == StateHalted || e.State == StateStopped })
}

// OffsetMapRisk returns the condition because of which the offset map may be wrong, or nil. The cause of a halt may be a
// diverged log. A loss on the target counts before it is confirmed, because other records may have the lost offsets.
func (p *Partition) OffsetMapRisk() *Condition {
	if halt := p.Halt(); halt != nil {
		return halt
	}
	return first(p.Conditions, func(e *Entry) bool { return e.Code == TargetMayLackRecords })
}

// TargetLost reports whether the target may have lost records that it has acknowledged. The offsets then do not show how
// much is missing.
func (p *Partition) TargetLost() bool {
	return Has(p.Conditions, TargetMayLackRecords) || Has(p.Conditions, TargetLostRecords)
}

// Promoted reports whether the partition is no longer mirrored because of a cutover. It needs the result of Evaluate.
func (p *Partition) Promoted() bool { return p.promoted }

// Troubled reports whether one of the partition's conditions keeps it from being shown as mirroring.
func (p *Partition) Troubled() bool { return first(p.Conditions, changesState) != nil }

// The values of Partition.Offsets.
const (
	AlignmentIdentical = "identical" // every copied record has its source offset, and so has the checkpoint
	AlignmentDifferent = "different"
	AlignmentUnknown   = "unknown"
)

// PaddingProgress is the progress of a partition whose target is being padded with filler records.
type PaddingProgress struct {
	From    route.Offset `json:"from"`    // the target's log end offset before the first filler
	Reached route.Offset `json:"reached"` // the target's log end offset now
	To      route.Offset `json:"to"`      // the source offset at which copying starts
	// SecondsRemaining is an estimate from the mean rate so far. It is -1 until that rate is known.
	SecondsRemaining float64 `json:"seconds_remaining"`
}
