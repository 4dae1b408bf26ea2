package backup

import (
	"context"
	"fmt"
	"time"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/ownership"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/state"
	"github.com/causeway-mirror/causeway/offsets"
)

// Leader is the route's controller during one term.
type Leader interface {
	// RequireRestored returns an error while the route waits for a restore. SetRestored ends that wait.
	RequireRestored(ctx context.Context) error
	SetRestored()
	// Discovered reports whether the first topic discovery has finished.
	Discovered() bool
	// ExcludedByConfig reports whether route.topics.exclude matches a topic.
	ExcludedByConfig(topic string) bool
	// TargetName returns the name of a topic on the target, or "" if it is unknown.
	TargetName(topic string) string

	// Promoted returns those of the topics that are promoted according to the store.
	Promoted(ctx context.Context, topics []string) (map[string]bool, error)
	// StopLostPromotions stops the topics that are promoted according to the lineage records, but not in the store.
	StopLostPromotions(ctx context.Context) error
	// SkipReason returns the reason why a topic must not be mirrored, or "".
	SkipReason(topic, origin string, promoted bool) string

	// StopTopics excludes topics from discovery and removes them from the assignment.
	StopTopics(ctx context.Context, promoted bool, topics []string) error
	// Change calls do with exclusive access to the assignment, and again after route.ErrConflict.
	Change(ctx context.Context, do func(current *coordination.State) error) error
	// Place assigns the unassigned partitions of a topic. Call it only inside Change.
	Place(current *coordination.State, topic coordination.Topic) coordination.Topic
}

// Deps are the dependencies of a Service.
type Deps struct {
	Features

	Route   route.Route
	Events  *events.Log
	Leader  Leader
	Cluster coordination.Cluster
	// LostPromotionReason describes a promotion that only the lineage records show, with its remedy.
	LostPromotionReason string

	// Owners is nil if no other route can write to the target.
	Owners *ownership.Table
	// Checkpoints and Target show whether the route has lost checkpoints. Each is nil if it is not configured.
	Checkpoints CheckpointLoader
	Target      Target
}

// Features are the dependencies that come from outside the controller. Each may be nil.
type Features struct {
	// Store is nil if backups do not include the checkpoint store.
	Store *Store
	// Definition returns the definition of the route if it was added at run time, or else nil.
	Definition func() *route.Spec
	// CopiedTopics returns the source topics that the route has copied according to its lineage records, each with
	// true if it is promoted. The result is nil if the principal may not read the lineage records.
	CopiedTopics func(ctx context.Context) (map[string]bool, error)
	// FailedBack returns the topics that a failback has added to the route.
	FailedBack func(ctx context.Context) ([]string, error)
}

// CheckpointLoader reads checkpoints.
type CheckpointLoader interface {
	Load(ctx context.Context, parts []route.Partition) (map[route.Partition]offsets.Checkpoint, error)
}

// Target reads the partition counts and the log end offsets of the target cluster.
type Target interface {
	Counts(ctx context.Context, topics ...string) (map[string]int32, error)
	LogEnds(ctx context.Context, parts []route.Partition) (map[route.Partition]route.Offset, error)
}

// Service takes and restores the backups of a route during one term. It is safe for concurrent use.
type Service struct {
	deps      Deps
	restoring backoff.Mutex // allows one restore at a time, so that the first to finish does not hide the other
}

// New returns the service for one term. It does no I/O.
func New(deps Deps) *Service { return &Service{deps: deps} }

// backupTimeout limits how long a backup waits for an unavailable store.
const backupTimeout = 15 * time.Second

// Backup returns a backup of the current state. It fails while the route waits for a restore, and with ErrIncomplete,
// because a scheduled job would otherwise replace the last good backup with one that lacks a part of the route.
func (s *Service) Backup(ctx context.Context) (state.Snapshot, error) {
	ctx, cancel := context.WithTimeout(ctx, backupTimeout)
	defer cancel()

	exported, err := s.export(ctx)
	if err != nil {
		return state.Snapshot{}, err
	}
	if err := exported.checkComplete(ctx); err != nil {
		return state.Snapshot{}, err
	}
	return *exported.snapshot, nil
}

func (s *Service) export(ctx context.Context) (*candidate, error) {
	if err := s.deps.Leader.RequireRestored(ctx); err != nil {
		return nil, err
	}

	started := time.Now().UTC()
	current := s.deps.Cluster.State()
	snapshot, err := state.Export(ctx, s.backend(), current, state.ForBackup)
	if err != nil {
		return nil, err
	}

	snapshot.Route = s.deps.Route.String()
	snapshot.Name = s.deps.Route.ID().Name
	snapshot.Direction = s.deps.Route.Direction
	snapshot.Time = started
	if s.deps.Definition != nil {
		snapshot.Definition = s.deps.Definition()
	}
	return &candidate{deps: &s.deps, snapshot: snapshot, current: current}, nil
}

func (s *Service) backend() state.Backend {
	backend := state.Backend{Cluster: s.deps.Cluster, Owners: s.deps.Owners}
	if s.deps.Store != nil {
		backend.Store = s.deps.Store.Checkpoints
	}
	return backend
}

// Restored is the result of Restore.
type Restored struct {
	// Warnings describe the parts of the backup that were not restored.
	Warnings []string `json:"warnings,omitempty"`
	// Skipped lists the topics of the backup that were not restored. Each has a warning.
	Skipped []string `json:"skipped,omitempty"`
}

// Restore adds the items of a backup that the route lacks. It replaces no stored value, and never mirrors a promoted
// topic. An unassigned partition goes to the worker that the backup names, if that worker is usable. Restore can be
// repeated after an error. It returns *route.InvalidError if the backup is invalid.
//
// Backups fail from its first write until a Restore has finished, also in a later term.
func (s *Service) Restore(ctx context.Context, saved state.Snapshot) (Restored, error) {
	if err := saved.Validate(); err != nil {
		return Restored{}, err
	}
	// The lineage records that show which promotions of the backup are still current are stored under its route name.
	if saved.Store != nil && s.deps.Store != nil && saved.ID() != s.deps.Route.ID() {
		return Restored{}, &route.InvalidError{
			Key:   "name",
			Value: saved.ID().String(),
			Reason: "only a route with this name can use the checkpoints and promotions of the backup; " +
				"give the route that name, restore the backup, and rename the route afterwards",
		}
	}
	if err := s.deps.Leader.StopLostPromotions(ctx); err != nil && saved.Store != nil {
		return Restored{}, err
	}

	if err := s.restoring.Lock(ctx); err != nil {
		return Restored{}, err
	}
	defer s.restoring.Unlock()
	if err := s.setRestoring(ctx, true); err != nil {
		return Restored{}, err
	}

	guard := &restore{deps: &s.deps, savedRoute: saved.Name}
	backend := s.backend()
	backend.Guard = guard
	if err := state.Import(ctx, backend, &saved); err != nil {
		return guard.result, err
	}
	s.deps.Leader.SetRestored()
	if err := guard.resetOutdated(ctx); err != nil {
		return guard.result, err
	}

	return guard.result, s.setRestoring(ctx, false)
}

// Inherit adds the settings and the exclusions of a renamed or removed route, with the rules of a restore.
func (s *Service) Inherit(ctx context.Context, settings map[string]route.TopicSettings, excluded []string) error {
	backend := s.backend()
	backend.Guard = &restore{deps: &s.deps}
	return state.Import(ctx, backend, &state.Snapshot{Settings: state.OperatorSettings(settings), Excluded: excluded})
}

// restoreKey is the key of the settings that is stored while a restore has begun and has not finished. It is not a valid
// topic name. Every backend has settings, and they outlast the leader.
const restoreKey = "restore:" + route.AllTopics

// setRestoring stores or deletes the entry of restoreKey.
func (s *Service) setRestoring(ctx context.Context, restoring bool) error {
	var entry route.TopicSettings
	if restoring {
		entry.Digests = route.Digests{"began": time.Now().UTC().Format(time.RFC3339)}
	}
	err := s.deps.Cluster.Configure(ctx, restoreKey, func(stored *route.TopicSettings) { *stored = entry })
	if err != nil {
		return fmt.Errorf("store the progress of the restore: %w", err)
	}
	return nil
}
