package api

import (
	"context"
	"time"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/selection"
)

// Mirror gives the API read access to the running mirror.
type Mirror interface {
	// Snapshot returns the current state of the route and of every partition. The caller owns the result.
	Snapshot() Snapshot
	// Excluded lists the source topics that are not mirrored, each with the reason.
	Excluded() []Excluded
	// WaitCaughtUp blocks until a topic ("" means all topics) lags by at most lag records. The lag is measured against
	// the source's log end offsets at the time of the call. A record counts as copied when the target has acknowledged
	// it. If ctx ends first, ok is false and remaining is the current lag. An error means that the lag could not be
	// determined, unless it is an *ObstacleError.
	WaitCaughtUp(ctx context.Context, topic string, lag int64) (remaining int64, ok bool, err error)
}

// Events is the part of an event log that the API reads.
type Events interface {
	// Since returns the retained events whose ID is greater than id, oldest first.
	Since(id int64) []events.Event
	// Await calls the ready function immediately, and again after each event of the given type ("" means any type). It
	// returns true as soon as ready returns true. It returns false if ctx ends or limit elapses first. A limit of 0
	// means no timeout.
	Await(ctx context.Context, limit time.Duration, of events.Type, ready func() bool) bool
}

// Snapshot is the state of a route at one moment.
type Snapshot struct {
	State      string // one of the State constants
	Reason     string // the cause, if State is not StateMirroring
	Partitions []Partition
	Paused     bool // an operator has paused the route; State may name a problem instead
	// Unreachable is "source" or "target" if the route is degraded because a worker cannot reach that cluster.
	Unreachable string
	// Selection lists the configured topic names and patterns that are ignored or match no source topic.
	Selection []selection.Problem
}

// States of a route and of its partitions.
const (
	StateStarting  = "starting"
	StateMirroring = "mirroring"
	StatePaused    = "paused"
	StatePadding   = "padding" // only a partition can have this state
	StateSuspended = "suspended"
	StateHalted    = "halted"
	StateDegraded  = "degraded"
	StateDraining  = "draining"
	StateStopped   = "stopped"
	StatePromoted  = "promoted" // no longer mirrored, because of a cutover; a route has this state if all its topics do
	StateStandby   = "standby"  // the route's state on a standby controller

	StateFailed = "failed" // only in a RouteInfo: the route cannot start in this process

	StateUnassigned = "unassigned" // not assigned to any worker
)

// Partition describes one source partition. Unknown offsets are -1.
type Partition struct {
	Topic           string `json:"topic"`
	Partition       int32  `json:"partition"`
	TargetTopic     string `json:"target_topic"`
	TargetPartition int32  `json:"target_partition"`
	Worker          string `json:"worker"`
	State           string `json:"state"`
	Reason          string `json:"reason"`
	Risk            string `json:"risk"` // why data may be missing from the target; usually empty

	SourceTopicID string `json:"source_topic_id,omitempty"` // empty if it is unknown
	Throttled     string `json:"throttled,omitempty"`       // a broker whose quota slows down the route; only if the partition lags
	Delivery      string `json:"delivery,omitempty"`        // the worker's route.delivery; empty without a worker
	TopicOrigin   string `json:"-"`                         // see Topic.Origin

	LogOffsets

	Position   route.Offset `json:"position"`
	Acked      route.Offset `json:"acked"`
	Committed  route.Offset `json:"committed"`
	TargetEnd  route.Offset `json:"target_end"`
	LagRecords int64        `json:"lag_records"`
	LagBytes   int64        `json:"lag_bytes"` // estimate
	// HeldBackRecords is the number of source records that cannot be read yet because of open transactions. These
	// records are not part of the lag.
	HeldBackRecords  int64   `json:"held_back_records"`
	LagSeconds       float64 `json:"lag_seconds"`
	RecordsPerSecond float64 `json:"records_per_second"`
	BytesPerSecond   float64 `json:"bytes_per_second"`
	SpilledBytes     int64   `json:"spilled_bytes"` // bytes buffered on the worker's disk
	Path             string  `json:"path"`          // raw (forwarded unchanged) or rewrite (re-encoded)
	LastError        string  `json:"last_error"`

	// Offsets is identical, different or unknown. It is empty unless route.preserve_offsets is set and the partition runs.
	Offsets       string   `json:"offsets,omitempty"`
	OffsetsReason string   `json:"offsets_reason,omitempty"` // why the offsets are not identical
	Padding       *Padding `json:"padding,omitempty"`        // nil unless the target partition is being padded

	// RecoveryPointSeconds is the age of the oldest source record that is not yet on the target. It is 0 if there is no
	// such record, and -1 if it is unknown.
	RecoveryPointSeconds float64 `json:"recovery_point_seconds"`
}

// LogOffsets holds the log start offset, log end offset and last stable offset of a source partition.
type LogOffsets struct {
	SourceStart      route.Offset `json:"source_start"`
	SourceEnd        route.Offset `json:"source_end"`
	SourceLastStable route.Offset `json:"source_last_stable"`
}

// Topic holds the totals of a topic's partitions.
type Topic struct {
	Topic            string         `json:"topic"`
	TargetTopic      string         `json:"target_topic"`
	Origin           string         `json:"origin,omitempty"` // discovered, manual or unknown; empty on a worker
	PartitionCount   int            `json:"partition_count"`
	States           map[string]int `json:"states"`
	LagRecords       int64          `json:"lag_records"` // -1 = unknown; see lagSum
	LagSeconds       float64        `json:"lag_seconds"` // maximum over the partitions
	RecordsPerSecond float64        `json:"records_per_second"`
	BytesPerSecond   float64        `json:"bytes_per_second"`
	Partitions       []Partition    `json:"partitions,omitempty"` // only in the response for a single topic
	Trend            []*float64     `json:"trend,omitempty"`      // recent metric samples; only if requested

	RecoveryPointSeconds float64 `json:"recovery_point_seconds"` // maximum over the partitions; -1 if one is unknown
}

// Status is the response of GET /api/v1/status.
type Status struct {
	ID            string  `json:"id"` // ID, Role, Version and UptimeSeconds describe the responding process
	Role          string  `json:"role"`
	Version       string  `json:"version"`
	Leader        string  `json:"leader"`
	Route         Route   `json:"route"`
	Workers       int     `json:"workers"`
	UptimeSeconds float64 `json:"uptime_seconds"`
}

// Route is a route with its totals.
type Route struct {
	Name             string         `json:"name"`
	State            string         `json:"state"`
	Reason           string         `json:"reason"`
	Paused           bool           `json:"paused,omitempty"`      // see Snapshot
	Unreachable      string         `json:"unreachable,omitempty"` // see Snapshot
	Throttled        string         `json:"throttled,omitempty"`   // Partition.Throttled of one partition
	Delivery         string         `json:"delivery,omitempty"`    // at-least-once if any partition has that mode
	Partitions       map[string]int `json:"partitions"`            // partition count by state
	LagRecords       int64          `json:"lag_records"`           // -1 = unknown; see lagSum
	RecordsPerSecond float64        `json:"records_per_second"`
	BytesPerSecond   float64        `json:"bytes_per_second"`
	SpilledBytes     int64          `json:"spilled_bytes"` // bytes buffered on the workers' disks
	// HeldBackRecords is the number of source records that cannot be read yet because of open transactions. These
	// records are not part of the lag.
	HeldBackRecords int64    `json:"held_back_records"`
	Warnings        []string `json:"warnings"` // why data may be missing from the target although the route runs

	Offsets map[string]int `json:"offsets,omitempty"` // partition count by Partition.Offsets
	Padding *PaddingTotals `json:"padding,omitempty"` // nil unless a partition is being padded

	RecoveryPointSeconds float64 `json:"recovery_point_seconds"` // maximum over the partitions; -1 if one is unknown
}

// Excluded is a source topic that is not mirrored.
type Excluded struct {
	Topic  string `json:"topic"`
	Reason string `json:"reason"`
}

// List is the response of every list endpoint. Next is the value of `after` for the next page. It is empty on the last
// page.
type List[T any] struct {
	Items []T    `json:"items"`
	Next  string `json:"next"`
}

// ErrorResponse is the body of every error response.
type ErrorResponse struct {
	Code    string `json:"code"`
	Message string `json:"message"`
}

// WaitResponse is the response of GET /api/v1/wait. Code and Message are set only with status 408.
type WaitResponse struct {
	Code       string   `json:"code,omitempty"`
	Message    string   `json:"message,omitempty"`
	Topic      string   `json:"topic"`
	LagRecords int64    `json:"lag_records"`
	Warnings   []string `json:"warnings,omitempty"` // configured topics and patterns that have no effect
}

// Readiness is the response of GET /readyz.
type Readiness struct {
	Ready  bool     `json:"ready"`
	Reason string   `json:"reason"`
	Halted []string `json:"halted"`            // halted partitions, listed even if Ready is true
	AtRisk []string `json:"at_risk,omitempty"` // partitions that may be missing data; listed even if Ready is true
	// NotReady holds the reason of each route that is not ready, if the process has several routes.
	NotReady map[string]string `json:"not_ready_routes,omitempty"`
}

// Identity describes the process that serves the API.
type Identity struct {
	Role     string // worker or controller
	Version  string
	Revision string // Git commit of the build
	Worker   string
	Route    route.Route
	Started  time.Time
}
