package events

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/purgatory"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// Type identifies the kind of an event. The values are stable, because scripts and alert rules match on them.
// docs/reference/events.md is generated from the comments of the constants.
type Type string

// Lost or duplicated records.
const (
	// The source deleted records before they were copied. Raise the retention, or find out why the mirror lagged. Without
	// offsets, the event means that padding took longer than `delete.retention.ms`.
	SourceTruncated Type = "source_truncated"
	// A reset, a truncated source or a policy has skipped the offset range. A later event with the same `last_offset`
	// corrects the range. If you need the records, copy them with another tool.
	RangeSkipped Type = "range_skipped"
	// An unclean leader election removed source records that were already copied. Run `causeway verify`.
	SourceDiverged Type = "source_diverged"
	// As an error: the target has lost acknowledged records. Find the cause before you copy anything again. As a warning:
	// the partitions or configs of the target topic have changed.
	TargetChanged Type = "target_changed"
	// The target may have duplicates, because a restarted partition could not compare its records with the target, an
	// offset was reset, or a new partition started on a target topic with data. If duplicates matter, inspect the offset
	// range.
	DuplicatesPossible Type = "duplicates_possible"
	// A partition that was mirrored before has no checkpoint. It halts, because starting would duplicate or skip records.
	CheckpointMissing Type = "checkpoint_missing"
	// A worker has started with at-least-once delivery, so records can be stored twice.
	DeliveryDegraded Type = "delivery_degraded"
)

// Topics.
const (
	// A source topic matches the patterns and is now mirrored.
	TopicDiscovered Type = "topic_discovered"
	// As a warning: the mirror has added partitions to a target topic, which changes the key mapping of its other
	// producers. As information: a source topic has new partitions. With `--create-topics=false`, add them to the
	// target topic.
	PartitionsAdded Type = "partitions_added"
	// The source topic was recreated. By default it is copied from its start, and the target keeps the old records too.
	TopicRecreated Type = "topic_recreated"
	// A mirrored topic was deleted from the source. Its copy stays. The message counts the offsets that were not copied.
	TopicDeleted Type = "topic_deleted"
	// A topic is no longer selected. If you select it again, it resumes from its checkpoints.
	TopicDeselected Type = "topic_deselected"
	// A topic or group pattern matches nothing, or matches an unintended topic. `reason` suggests a correction.
	PatternMatchesNothing Type = "pattern_matches_nothing"
	// The topic came from the target, and is halted so that it is not copied back. Exclude it from one route.
	LoopRejected Type = "loop_refused"
	// The offsets of the groups `__causeway.*` cannot be read or committed. Mirroring continues without loop detection.
	// Grant the ACL that `reason` names.
	LoopsUnseen Type = "loops_unseen"
)

// Partitions.
const (
	// The partition has stopped. Correct the cause in `reason`. The partition is retried automatically.
	PartitionHalted Type = "partition_halted"
	// The partition is mirroring again.
	PartitionRecovered Type = "partition_recovered"
	// A reset, `start: target` or another program has changed the checkpoint, partitions have started at the offsets of
	// a group, or a reset was rejected.
	CheckpointOverridden Type = "checkpoint_overridden"
	// An open transaction on the source has held back the offset range for `route.transaction_stall_timeout`.
	TransactionStalled Type = "transaction_stalled"
	// Another producer writes to the target partition. This is not detected if source partitions share that partition.
	ForeignWriter Type = "foreign_writer"
	// Records get different offsets despite `route.preserve_offsets`. Their consumers need translated offsets.
	OffsetsDiverged Type = "offsets_diverged"
	// The partition stopped with unacknowledged batches. Its next worker checks whether the target stored them.
	DrainIncomplete Type = "drain_incomplete"
)

// Sync.
const (
	// Config sync has changed a config of a target topic. `reason` has the old and the new value.
	ConfigSynced Type = "config_synced"
	// A config of the target topic puts records at risk, or cannot be read or set. Follow `reason`.
	ConfigConflict Type = "config_conflict"
	// The target rejects, ignores or replaces a config. Nothing needs to be done, unless `config_conflict` follows.
	ConfigNotApplied Type = "config_not_applied"
	// ACL sync has created or deleted the ACL in `reason` on the target.
	ACLSynced Type = "acl_synced"
	// ACLs cannot be synced, an unsafe ACL was skipped, or another tool keeps deleting synced ACLs. Run `causeway sync plan`.
	ACLSyncFailed Type = "acl_sync_failed"
	// Schema sync has given the target's schema registry a range of IDs of its own. `reason` names it.
	SchemaIDsReserved Type = "schema_ids_reserved"
	// The target's schema registry has other schemas under the IDs that mirrored topics use. Run `causeway status`.
	SchemaConflict Type = "schema_conflict"
	// The offsets of a consumer group are skipped or cannot be synced. Run `causeway groups describe GROUP`.
	GroupSyncFailed Type = "group_sync_failed"
	// Commits to `route.progress_group` fail, so Kafka's tools show an outdated lag. Mirroring continues.
	ProgressGroupFailed Type = "progress_group_failed"
)

// Cutovers.
const (
	// A promote or a failover has stopped mirroring a topic. Move its clients. A new leader can repeat the event.
	TopicPromoted Type = "topic_promoted"
	// A cutover has moved the clients of the gateways to the other cluster. A new leader can repeat the event.
	ClientsSwitched Type = "clients_switched"
	// Gateways have registered, or their registrations have ended. If you do not know them, replace the gateways' token.
	GatewaysChanged Type = "gateways_changed"
	// The state that names the active cluster was lost, and a gateway has restored it. Restart the clients of gateways
	// that have started since.
	GatewayStateRestored Type = "gateway_state_restored"
	// A client switch has aborted open transactions, as the operator has accepted.
	TransactionsAborted Type = "transactions_aborted"
	// An operator has declared the move of a promoted topic final.
	TopicRetired Type = "topic_retired"
	// The old source has records that the cutover did not report. Save them with `causeway gaps export FILE`.
	SourceWrittenAfterCutover Type = "source_written_after_cutover"
)

// Spill and disks.
const (
	// The target is unavailable, and the partition has started to write batches to disk.
	SpillStarted Type = "spill_started"
	// All spilled batches of the partition have been sent.
	SpillDrained Type = "spill_drained"
	// Spill files do not match the checkpoint, and were moved to the directory `set-aside`. Run `causeway verify`.
	SpillSetAside Type = "spill_set_aside"
	// A spill file is damaged. Its records are fetched from the source again. Run `causeway verify`.
	SpillCorrupt Type = "spill_corrupt"
	// The spill files cannot be read or written. Correct the cause before the source deletes the records.
	SpillFailed Type = "spill_failed"
	// As an error: checkpoints cannot be stored, and the process stops. As a warning: the spill space is full, and
	// spilling partitions stop fetching. Free disk space.
	DiskFull Type = "disk_full"
)

// Routes and processes.
const (
	// A cluster, a broker or the stored state has failed for several seconds. It is a warning if Kafka may repair the fault by itself.
	// Otherwise, correct the cause in `reason`.
	RouteDegraded Type = "route_degraded"
	// The worker reaches both clusters, their brokers and the stored state again, and both clusters accept writes.
	RouteRecovered Type = "route_recovered"
	// The API has accepted a change. `actor` names the token, and `reason` has the start of the request body.
	CommandAccepted Type = "command_accepted"
	// The new leader has other values for the keys in `reason`, so a feature such as group sync may now be off. The event
	// also reports that a new route continues a renamed route.
	ConfigChanged Type = "config_changed"
	// The process has reloaded its configuration.
	ConfigReloaded Type = "config_reloaded"
	// A reload was rejected, and the previous configuration stays in effect. `reason` names the key.
	ConfigReloadFailed Type = "config_reload_failed"
	// The client certificate for the cluster in `reason` has expired or expires soon. Renew it.
	CertificateExpiring Type = "certificate_expiring"
	// A worker could not reach ZooKeeper for too long, and has suspended its partitions.
	LeaseLost Type = "lease_lost"
	// A worker has joined the deployment.
	WorkerJoined Type = "worker_joined"
	// The session of a worker has ended. Its partitions move automatically.
	WorkerLost Type = "worker_lost"
	// Partitions are moving. `reason` says how many, between which workers, and why.
	RebalanceStarted Type = "rebalance_started"
	// The rebalance has ended.
	RebalanceFinished Type = "rebalance_finished"
	// Another process has become the leader.
	LeaderChanged Type = "leader_changed"
)

// Types lists every event type, in the order of api/openapi.yaml.
func Types() []Type {
	return []Type{
		TopicDiscovered, PartitionsAdded, TopicDeleted, RouteDegraded, RouteRecovered, DiskFull,
		SourceTruncated, RangeSkipped, TopicRecreated, SourceDiverged, CheckpointMissing,
		PartitionHalted, PartitionRecovered, TargetChanged, ForeignWriter, DuplicatesPossible,
		DeliveryDegraded, DrainIncomplete,
		LoopRejected, LoopsUnseen, OffsetsDiverged,
		LeaseLost, WorkerJoined, WorkerLost, RebalanceStarted, RebalanceFinished, LeaderChanged, ConfigSynced,
		ConfigConflict, ConfigNotApplied, ACLSynced, SchemaIDsReserved, SchemaConflict,
		ACLSyncFailed, GroupSyncFailed, TopicPromoted, ClientsSwitched, TransactionsAborted,
		TopicRetired, SourceWrittenAfterCutover,
		SpillStarted, SpillDrained, SpillSetAside, SpillCorrupt, SpillFailed, CheckpointOverridden, CertificateExpiring,
		PatternMatchesNothing, TransactionStalled, ProgressGroupFailed, TopicDeselected, ConfigReloaded,
		ConfigReloadFailed,
		ConfigChanged, CommandAccepted, GatewaysChanged, GatewayStateRestored,
	}
}

// Severity is the importance of an event.
type Severity string

// The severities, in increasing order.
const (
	Info    Severity = "info"
	Warning Severity = "warning"
	Error   Severity = "error"
)

// Event is one event of a route. Offsets are source offsets unless the message states otherwise, and nil if they do not
// apply.
type Event struct {
	ID          int64         `json:"id"`
	Time        time.Time     `json:"time"`
	Type        Type          `json:"type"`
	Severity    Severity      `json:"severity"`
	Route       string        `json:"route"`
	Topic       string        `json:"topic,omitempty"`
	Partition   *int32        `json:"partition,omitempty"`
	Worker      string        `json:"worker,omitempty"`
	Actor       string        `json:"actor,omitempty"` // the name of the API token that ran a command
	Message     string        `json:"message"`
	FirstOffset *route.Offset `json:"first_offset,omitempty"`
	LastOffset  *route.Offset `json:"last_offset,omitempty"`
	Reason      string        `json:"reason,omitempty"`
}

// Of returns an event about one partition.
func Of(p route.Partition, t Type, s Severity, message string) Event {
	n := p.Partition
	return Event{Type: t, Severity: s, Topic: p.Topic, Partition: &n, Message: message}
}

// OfSyncedConfig returns the event config_synced for a source topic. Workers and config sync both change configs.
func OfSyncedConfig(topic string) Event {
	return Event{Type: ConfigSynced, Severity: Info, Topic: topic, Message: "a config of the target topic was changed"}
}

// OfUnappliedConfig returns the event config_not_applied for a source topic.
func OfUnappliedConfig(topic string) Event {
	const message = "the target topic has the target's own value for a config"
	return Event{Type: ConfigNotApplied, Severity: Info, Topic: topic, Message: message}
}

// Range adds the first and last source offset that the event is about.
func (e Event) Range(first, last route.Offset) Event {
	e.FirstOffset = &first
	e.LastOffset = &last
	return e
}

// Because returns the event with the given reason, which must be a single line.
func (e Event) Because(reason string) Event {
	e.Reason = reason
	return e
}

// Store persists events and known gaps. Every offsets.Store implements it.
type Store interface {
	offsets.DocumentStore
	// SaveEvent appends an event, one JSON object. It is durable on return.
	SaveEvent(ctx context.Context, event []byte) error
}

// Log keeps the newest events in memory and persists error events in a Store. It is safe for concurrent use.
type Log struct {
	route  route.ID
	worker string
	log    hclog.Logger
	total  *prometheus.CounterVec
	errors *prometheus.CounterVec     // counted separately, because alerts fire only for errors
	waits  *purgatory.Purgatory[Type] // keyed by event type; "" matches any type

	mu        sync.Mutex
	keep      func() int
	events    []Event
	nextID    int64
	store     Store   // nil if events are not persisted
	maxStored int     // how many events the store retains
	unstored  []Event // events that Flush has not stored yet; at most maxStored
	ownIDs    []int64 // the IDs of the last maxStored events that were added to unstored, in ascending order
	// gaps holds the known gaps that Flush has not stored yet, by source topic. Unlike events, they are never discarded.
	gaps map[string][]offsets.Gap

	quotas   map[Type]*quota // limits how many warnings of each type are stored; guarded by mu
	commands quota           // the same for CommandAccepted

	storing backoff.Mutex // allows one Flush at a time; lock it before mu
}

// NewLog returns the event log of a route on one worker. The parameter keep is the number of recent events that stay in
// memory.
func NewLog(routeName route.Route, worker string, keep int, log hclog.Logger, reg prometheus.Registerer) *Log {
	eventLog := &Log{
		route:  routeName.ID(),
		worker: worker,
		keep:   func() int { return keep },
		log:    log,
		total: promauto.With(reg).NewCounterVec(prometheus.CounterOpts{
			Name:        "causeway_events_total",
			Help:        "Events by type.",
			ConstLabels: prometheus.Labels{"route": routeName.ID().Name},
		}, []string{"type"}),
		errors: promauto.With(reg).NewCounterVec(prometheus.CounterOpts{
			Name:        "causeway_error_events_total",
			Help:        "Events whose severity is error, by event type.",
			ConstLabels: prometheus.Labels{"route": routeName.ID().Name},
		}, []string{"type"}),
		waits:  purgatory.New[Type]("events", routeName.ID().Name, reg),
		nextID: time.Now().UnixMicro(),
		gaps:   map[string][]offsets.Gap{},
	}

	for _, t := range Types() {
		// Create the counter at 0, so that the Prometheus function increase() detects the first event.
		eventLog.total.WithLabelValues(string(t))
		eventLog.errors.WithLabelValues(string(t))
	}
	return eventLog
}

// KeepUpTo replaces the number of events that stay in memory with a number that may change. keep must not block.
func (l *Log) KeepUpTo(keep func() int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.keep = keep
}

// After makes all new event IDs greater than id, the last event ID of an earlier process. IDs then increase even if the
// clock was set back.
func (l *Log) After(id int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.nextID = max(l.nextID, id+1)
}

// SetStore sets the store in which Flush persists error events. The store retains maxStored events. If more events than
// that are waiting for Flush, the oldest are discarded.
func (l *Log) SetStore(store Store, maxStored int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.store = store
	l.maxStored = maxStored
}

// AddGap makes the next Flush store a known gap of a source partition. It sets the gap's partition and time. Call it
// before the checkpoint passes the gap. An empty range is ignored.
func (l *Log) AddGap(p route.Partition, g offsets.Gap) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.store != nil && g.From < g.To {
		g.Partition = p.Partition
		g.At = time.Now().UTC().Truncate(time.Second)
		l.gaps[p.Topic] = offsets.WithGaps(l.gaps[p.Topic], g)
	}
}

// Flush persists the gaps and the events that were added before the call, oldest first. Call Flush before committing a
// checkpoint. Otherwise a crash could leave a checkpoint that skips records, without the gap and the event that explain
// why. After an error, the next Flush retries the remaining ones.
func (l *Log) Flush(ctx context.Context) error {
	if err := l.storing.Lock(ctx); err != nil {
		return err
	}
	defer l.storing.Unlock()
	l.mu.Lock()
	waiting := slices.Clone(l.unstored)
	gaps := maps.Clone(l.gaps)
	l.mu.Unlock()

	for i := range waiting {
		text, err := json.Marshal(&waiting[i])
		if err != nil {
			return fmt.Errorf("encode event %d: %w", waiting[i].ID, err)
		}
		if err = l.store.SaveEvent(ctx, text); err != nil {
			return fmt.Errorf("store event %d: %w", waiting[i].ID, err)
		}
		l.mu.Lock()
		l.unstored = slices.DeleteFunc(l.unstored, func(e Event) bool { return e.ID <= waiting[i].ID })
		l.mu.Unlock()
	}

	if err := offsets.AddGaps(ctx, l.store, gaps); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	// A topic that has got another gap in the meantime is stored again by the next Flush.
	maps.DeleteFunc(l.gaps, func(topic string, now []offsets.Gap) bool { return slices.Equal(now, gaps[topic]) })
	return nil
}

// Adopt adds an event from another process. It assigns a new ID, so that clients that poll for newer events receive it.
// The event is not counted, logged or persisted, because the other process does that.
func (l *Log) Adopt(e Event) Event {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.appendLocked(e)
}

// appendLocked assigns an ID to an event, keeps it in memory and wakes the waiting callers.
func (l *Log) appendLocked(e Event) Event {
	e.ID = l.nextID
	l.nextID++
	l.events = append(l.events, e)
	if keep := l.keep(); len(l.events) > keep {
		l.events = l.events[len(l.events)-keep:] // the dropped events are freed when append moves the slice
	}
	l.waits.Signal(e.Type)
	l.waits.Signal(anyType)
	return e
}

// Emit sets the ID, time, route and worker of an event, then logs, counts and keeps it. It returns the completed event.
func (l *Log) Emit(e Event) Event { return l.emit(e, e.Severity == Error) }

// EmitStored is like Emit, but the next Flush persists the event even if it is not an error.
func (l *Log) EmitStored(e Event) Event { return l.emit(e, true) }

func (l *Log) emit(event Event, store bool) Event {
	l.mu.Lock()
	event.Time = time.Now()
	event.Route = l.route.Name
	event.Worker = l.worker
	event = l.appendLocked(event)
	store = store || event.Severity == Warning && l.quotas[event.Type].take(event.Time, warningsPerWindow) ||
		event.Type == CommandAccepted && l.commands.take(event.Time, commandsPerWindow)
	if l.store != nil && store {
		l.unstored = append(l.unstored, event)
		l.unstored = l.unstored[max(0, len(l.unstored)-l.maxStored):]
		l.ownIDs = append(l.ownIDs, event.ID)
		l.ownIDs = l.ownIDs[max(0, len(l.ownIDs)-l.maxStored):]
	}
	l.mu.Unlock()
	if event.Severity == Error {
		l.errors.WithLabelValues(string(event.Type)).Inc()
	}
	l.total.WithLabelValues(string(event.Type)).Inc()
	l.write(event)
	return event
}

func (l *Log) write(event Event) {
	args := append([]any{"type", string(event.Type)}, l.route.LogFields()...)
	if event.Topic != "" {
		args = append(args, "topic", event.Topic)
	}
	if event.Partition != nil {
		args = append(args, "partition", *event.Partition)
	}
	if event.FirstOffset != nil {
		args = append(args, "first_offset", *event.FirstOffset, "last_offset", *event.LastOffset)
	}
	if event.Actor != "" {
		args = append(args, "actor", event.Actor)
	}
	if event.Reason != "" {
		args = append(args, "reason", event.Reason)
	}

	message := "event: " + event.Message // the logger never suppresses a line with this prefix
	switch event.Severity {
	case Error:
		l.log.Error(message, args...)
	case Warning:
		l.log.Warn(message, args...)
	case Info:
		l.log.Info(message, args...)
	}
}

// Since returns the events in memory whose ID is greater than id, oldest first.
func (l *Log) Since(id int64) []Event {
	l.mu.Lock()
	defer l.mu.Unlock()
	first, _ := slices.BinarySearchFunc(l.events, id+1, func(e Event, id int64) int { return cmp.Compare(e.ID, id) })
	return slices.Clone(l.events[first:])
}

// anyType is the key used to wait for an event of any type.
const anyType Type = ""

// Await waits until the function ready returns true. It calls ready immediately, and again after each event of the
// given type ("" means any type). It returns false if ctx ends, the time limit expires (0 means no limit) or the log is
// closed. ready must not block, but it may call Since.
func (l *Log) Await(ctx context.Context, limit time.Duration, of Type, ready func() bool) bool {
	return l.waits.Wait(ctx, limit, ready, of) == purgatory.Completed
}

// Close makes all calls of Await return. Events can still be emitted afterwards.
func (l *Log) Close() { l.waits.Close() }

// The numbers of commands, and of warnings of each type, that are stored per time window. The store deletes its oldest
// events when it is full, so too many of them would displace error events.
const (
	warningsPerWindow = 10
	commandsPerWindow = 100
	quotaWindow       = time.Hour
)

// quota counts the stored events of one type in the current time window.
type quota struct {
	since time.Time
	used  int
}

// take reports whether one more event may be stored. It always returns false for a nil quota.
func (q *quota) take(now time.Time, limit int) bool {
	if q == nil {
		return false
	}
	if now.Sub(q.since) >= quotaWindow {
		q.since = now
		q.used = 0
	}
	q.used++
	return q.used <= limit
}

// StoreWarnings makes Flush also store a limited number of warnings of the given types.
func (l *Log) StoreWarnings(types ...Type) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.quotas = make(map[Type]*quota, len(types))
	for _, t := range types {
		l.quotas[t] = &quota{}
	}
}
