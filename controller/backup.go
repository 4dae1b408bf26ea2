package controller

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/ownership"
	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// Saved is the backup of one route. Backup creates it and Restore applies it. It omits the pending commands, because an
// offset reset must not be repeated, and the records that the processes write again when they start.
type Saved struct {
	Version  int          `json:"v"`
	Route    string       `json:"route"`
	Time     time.Time    `json:"time"`
	Topics   []SavedTopic `json:"topics"`
	Excluded []string     `json:"excluded"`
	Draining []string     `json:"draining"`
	// BalancingOff is true if an operator has disabled partition moves.
	BalancingOff bool `json:"balancing_off,omitempty"`

	// Name is the name of the route in commands.
	Name string `json:"name,omitempty"`
	// Definition is set if the route was added at run time. Restore ignores it, because the client adds the route first.
	Definition *route.Spec `json:"definition,omitempty"`
	// Settings holds the settings that are not in Topics: the pause of the route, and those of topics that are not mirrored.
	Settings map[string]route.TopicSettings `json:"settings,omitempty"`
	// Store holds the checkpoints and all tables, including the promotions. It is nil on ZooKeeper.
	Store *offsets.Contents `json:"store,omitempty"`
	// Ownership holds the route's entries in the owner records, if Store is set.
	Ownership ownership.Exported `json:"ownership,omitempty"`

	// Unfinished is set only in a request to restore. The client has other routes to add, so backups of this route fail
	// until the client sends another request without the field.
	Unfinished bool `json:"unfinished,omitempty"`
}

// Restored is the result of Restore.
type Restored struct {
	// Warnings describe the parts of the backup that were not restored.
	Warnings []string `json:"warnings,omitempty"`
	// Skipped lists the topics of the backup that were not restored. Each has a warning.
	Skipped []string `json:"skipped,omitempty"`
}

// SavedTopic is one topic of a backup.
type SavedTopic struct {
	Topic      string           `json:"topic"`
	Partitions int32            `json:"partitions"`
	Origin     string           `json:"origin,omitempty"` // see coordination.Topic
	Owners     map[int32]string `json:"owners"`
	Off        []int32          `json:"off,omitempty"` // blacklisted partitions
	// Pins maps each partition that an operator has moved manually to the worker that the operator chose.
	Pins map[int32]string `json:"pins,omitempty"`
	// Settings holds the pauses and limits that operators have set. It is nil if there are none.
	Settings *route.TopicSettings `json:"settings,omitempty"`
}

// SavedVersion is the version of Saved that this code writes and reads.
const SavedVersion = 1

// backupTimeout limits how long a backup waits for an unavailable store.
const backupTimeout = 15 * time.Second

// Backup returns a backup of the current state. It fails while the route waits for a restore, and with ErrIncomplete,
// because a scheduled job would otherwise replace the last good backup with one that lacks a part of the route.
func (t *Term) Backup(ctx context.Context) (Saved, error) {
	ctx, cancel := context.WithTimeout(ctx, backupTimeout)
	defer cancel()
	saved, s, err := t.readBackup(ctx)
	if err != nil {
		return Saved{}, err
	}
	if err := t.checkComplete(ctx, s, saved.Store); err != nil {
		return Saved{}, err
	}
	return saved, nil
}

// readBackup returns a backup that may be incomplete, and the coordination state from which it was made.
func (t *Term) readBackup(ctx context.Context) (saved Saved, s *coordination.State, err error) {
	if err = t.requireRestored(ctx); err != nil {
		return saved, nil, err
	}
	s = t.cluster.State()
	saved = t.save(s)
	if t.deps.Contents == nil {
		return saved, s, nil
	}
	if saved.Store, err = t.deps.Contents(ctx); err != nil {
		return saved, nil, fmt.Errorf("read the checkpoint store: %w", err)
	}
	if t.deps.Owners != nil {
		saved.Ownership, err = t.deps.Owners.Export(ctx)
	}
	return saved, s, err
}

// save returns a backup without the checkpoint store. It does no I/O.
func (t *Term) save(s *coordination.State) Saved {
	out := Saved{
		Version:      SavedVersion,
		Route:        t.deps.Route.String(),
		Time:         time.Now().UTC(),
		Topics:       []SavedTopic{},
		Excluded:     []string{},
		Draining:     []string{},
		BalancingOff: !s.Balancing,
	}
	out.Name = t.deps.Route.Key()
	out.Settings = maps.Clone(s.Settings)
	if t.deps.Definition != nil {
		out.Definition = t.deps.Definition()
	}
	maps.DeleteFunc(out.Settings, func(name string, set route.TopicSettings) bool {
		_, mirrored := s.Topics[name]
		return mirrored || notAnOperatorSetting(name, set)
	})
	for _, name := range s.TopicNames() {
		topic := s.Topics[name]
		saved := SavedTopic{Topic: name, Partitions: topic.Partitions, Origin: topic.Origin, Owners: map[int32]string{}}
		for p := range topic.Partitions {
			if owner := topic.Owner(p); owner != "" {
				saved.Owners[p] = owner
			}
			if topic.Blacklisted(p) {
				saved.Off = append(saved.Off, p)
			}
			if worker := s.Pins[route.Partition{Topic: name, Partition: p}]; worker != "" {
				if saved.Pins == nil {
					saved.Pins = map[int32]string{}
				}
				saved.Pins[p] = worker
			}
		}
		if set, ok := s.Settings[name]; ok && !set.IsZero() {
			saved.Settings = &set
		}
		out.Topics = append(out.Topics, saved)
	}
	out.Excluded = append(out.Excluded, slices.Sorted(maps.Keys(s.Excluded))...)
	for _, id := range slices.Sorted(maps.Keys(s.Workers)) {
		if s.Workers[id].Draining {
			out.Draining = append(out.Draining, id)
		}
	}
	return out
}

// notAnOperatorSetting reports whether an entry of the topic settings is empty, or belongs to the leader.
func notAnOperatorSetting(name string, set route.TopicSettings) bool {
	return set.IsZero() || name != route.AllTopics && checkTopic(name, 0) != nil
}

// errAwaitRestore rejects a topic discovery, a new topic or a backup with Config.AwaitRestore.
var errAwaitRestore = errors.New("the route has no stored state and waits for `causeway restore FILE`; " +
	"to start it without a backup, restart the processes without --await-restore (controller.await_restore)")

// requireRestored returns errAwaitRestore while the route waits for a backup. Any other error means that this is unknown.
func (t *Term) requireRestored(ctx context.Context) error {
	if !t.cfg.AwaitRestore || t.discovery.restored.Load() {
		return nil
	}
	switch found, err := t.hasState(ctx); {
	case err != nil:
		return fmt.Errorf("check whether the route waits for a restore: %w", err)
	case !found:
		return errAwaitRestore
	}
	t.discovery.restored.Store(true) // the state cannot go back during a term
	return nil
}

// hasState reports whether the route has run with the stored state. A route without topic patterns never stores a first
// discovery, so its topics and promotions decide. Exclusions are no evidence, because checkLineage adds them to an empty state.
func (t *Term) hasState(ctx context.Context) (bool, error) {
	if t.discovers() && t.deps.Checkpoints != nil {
		r, err := t.deps.Checkpoints.Route(ctx)
		return r.Discovered, err
	}
	s := t.cluster.State()
	promoted, err := t.promoted(ctx, slices.Collect(maps.Keys(s.Excluded)))
	return len(s.Topics)+len(promoted) > 0, err
}

// Restore adds the items of a backup that the route lacks. It replaces no stored value, and never mirrors a promoted topic.
// An unassigned partition goes to the worker that the backup names, if that worker is usable. Restore can be repeated
// after an error. It returns *route.InvalidError if the backup is invalid.
// Backups fail from its first write until a Restore has finished, also in a later term.
func (t *Term) Restore(ctx context.Context, saved Saved) (result Restored, err error) {
	if err = saved.check(); err != nil {
		return result, err
	}
	// The lineage records that show which promotions of the backup are still current are stored under its route name.
	if saved.Store != nil && t.deps.RestoreContents != nil && saved.Name != t.deps.Route.Key() {
		return result, &route.InvalidError{
			Key:   "name",
			Value: saved.Name,
			Reason: "only a route with this name can use the checkpoints " +
				"and promotions of the backup; give the route that name, restore the backup, and rename the route afterwards",
		}
	}
	if err = t.checkLineage(ctx); err != nil && saved.Store != nil {
		return result, err
	}

	if err = t.restoring.Lock(ctx); err != nil {
		return result, err
	}
	defer t.restoring.Unlock()
	if err = t.setRestoring(ctx, true); err != nil {
		return result, err
	}
	result, err = t.restoreAll(ctx, &saved)
	if err != nil || saved.Unfinished {
		return result, err
	}
	return result, t.setRestoring(ctx, false)
}

// restoreAll runs the steps of a restore. Their order keeps a partition from running before its pause, its exclusion or
// its promotion is stored.
func (t *Term) restoreAll(ctx context.Context, saved *Saved) (result Restored, err error) {
	if err = t.restoreSettings(ctx, saved); err != nil {
		return result, err
	}
	outdated, err := t.restoreStore(ctx, saved)
	if errors.Is(err, route.ErrUnsupported) { // the topics of a backup may still be useful for another route
		result.Warnings = append(result.Warnings, "the checkpoints and the promotions were not restored: "+err.Error())
	} else if err != nil {
		return result, err
	}
	if err = t.restoreTopics(ctx, saved.Topics, &result); err != nil {
		return result, err
	}
	t.discovery.restored.Store(true)
	if t.discovery.config.Load().First == 0 { // uReplicator's options can delay the first discovery
		backoff.Wake(t.discovery.wake)
	}
	err = t.resumeAfterTarget(ctx, outdated, &result)
	return result, err
}

// check returns *route.InvalidError if the backup is invalid.
func (s *Saved) check() error {
	if s.Version != SavedVersion {
		return &route.InvalidError{Key: "v", Value: s.Version, Reason: fmt.Sprintf("must be %d", SavedVersion)}
	}
	var errs []error
	for _, topic := range s.Topics {
		errs = append(errs, topic.check())
	}
	for _, name := range s.Excluded {
		errs = append(errs, checkTopic(name, 0))
	}
	for name, settings := range s.Settings {
		errs = append(errs, settings.Validate())
		if name != route.AllTopics {
			errs = append(errs, checkTopic(name, 0))
		}
	}
	return cmp.Or(errs...)
}

// restoreSettings restores the pauses, the rate limits, the exclusions and the state of the workers.
func (t *Term) restoreSettings(ctx context.Context, saved *Saved) error {
	settings := map[string]route.TopicSettings{}
	maps.Copy(settings, saved.Settings)
	for _, topic := range saved.Topics {
		if topic.Settings != nil {
			settings[topic.Topic] = *topic.Settings
		}
	}
	for name, set := range settings {
		if t.cluster.State().Settings[name].IsZero() {
			if err := t.cluster.Configure(ctx, name, func(now *route.TopicSettings) { *now = set.Clone() }); err != nil {
				return fmt.Errorf("restore the settings of topic %s: %w", name, err)
			}
		}
	}
	if err := t.restoreExclusions(ctx, saved.Excluded); err != nil {
		return fmt.Errorf("restore the exclusions: %w", err)
	}
	if saved.BalancingOff && t.cluster.State().Balancing {
		if err := t.cluster.SetBalancing(ctx, false); err != nil {
			return fmt.Errorf("restore the backup's setting that disables balancing: %w", err)
		}
	}
	for _, id := range saved.Draining {
		if err := t.cluster.Drain(ctx, id, true); err != nil && !isNotFound(err) {
			return fmt.Errorf("restore the draining state of worker %s: %w", id, err)
		}
	}
	return nil
}

// restoreExclusions stops and excludes topics, except those that an operator or a failback has added since the backup.
// Discovery adds a topic whose exclusion was lost, so other discovered topics are stopped.
func (t *Term) restoreExclusions(ctx context.Context, names []string) (err error) {
	var failedBack []string
	if t.deps.FailedBack != nil && len(names) > 0 {
		if failedBack, err = t.deps.FailedBack(ctx); err != nil {
			return err
		}
	}
	topics := t.cluster.State().Topics
	return t.stopTopics(ctx, false, slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		topic, mirrored := topics[name]
		return mirrored && (topic.Origin != coordination.OriginDiscovered || slices.Contains(failedBack, name))
	}))
}

// restoreStore restores the checkpoint store, and stops the running topics that it shows to be promoted. The error wraps
// route.ErrUnsupported if the store of the backup does not fit this route.
func (t *Term) restoreStore(ctx context.Context, saved *Saved) (outdated []route.Partition, err error) {
	if saved.Store == nil {
		return nil, nil
	}
	if t.deps.RestoreContents == nil {
		return nil, fmt.Errorf("%w: they belong to route %s with its state in Kafka or in a directory", route.ErrUnsupported, saved.Name)
	}
	if outdated, err = t.deps.RestoreContents(ctx, saved.Store); err != nil {
		return nil, err
	}
	if t.deps.Owners != nil {
		if err = t.deps.Owners.Import(ctx, saved.Ownership); err != nil {
			return nil, fmt.Errorf("restore the owner records: %w", err)
		}
	}
	promoted, err := t.promoted(ctx, t.Topics())
	if err != nil {
		return nil, err
	}
	return outdated, errors.Join(t.StopTopics(ctx, slices.Collect(maps.Keys(promoted))), t.checkLineage(ctx))
}

// restoreTopics restores the topics that are neither deselected nor promoted.
func (t *Term) restoreTopics(ctx context.Context, topics []SavedTopic, result *Restored) error {
	names := make([]string, len(topics))
	for i := range topics {
		names[i] = topics[i].Topic
	}
	promoted, err := t.promoted(ctx, names)
	if err != nil {
		return err
	}
	for _, topic := range topics {
		reason := t.discovery.config.Load().stopReason(topic.Topic, topic.Origin)
		if promoted[topic.Topic] {
			reason = ReasonPromoted
		} else if t.lineage.onlyInLineage(topic.Topic) {
			reason = reasonOnlyInLineage
		}
		message := "topic " + topic.Topic + " of the backup was not restored"
		if reason != "" {
			result.Warnings = append(result.Warnings, message+": "+reason)
			result.Skipped = append(result.Skipped, topic.Topic)
			t.deps.Events.Emit(events.Event{
				Type:     events.TopicDeselected,
				Severity: events.Warning,
				Topic:    topic.Topic,
				Reason:   reason,
				Message:  message,
			})
		} else if err := t.restoreTopic(ctx, topic); err != nil {
			return fmt.Errorf("restore topic %s: %w", topic.Topic, err)
		}
	}
	t.wake()
	return nil
}

// concurrentResets limits the reset commands that a restore stores at the same time.
const concurrentResets = 64

// resumeAfterTarget resets the partitions that have no usable checkpoint to the last record of the target. A partition
// stays halted if that record has no unique match in the source. A pending command of an operator is kept.
func (t *Term) resumeAfterTarget(ctx context.Context, parts []route.Partition, result *Restored) error {
	if len(parts) == 0 {
		return nil
	}
	pending, err := t.cluster.Pending(ctx)
	if err != nil {
		return err
	}
	parts = slices.DeleteFunc(parts, func(p route.Partition) bool {
		return t.cluster.State().CheckPartition(p) != nil || slices.ContainsFunc(pending, func(c coordination.Command) bool { return c.Partition == p })
	})
	if len(parts) == 0 {
		return nil
	}
	result.Warnings = append(result.Warnings, fmt.Sprintf("the checkpoints of %s, such as %s, are too old; they resume after the last "+
		"record of the target, or stay halted if the source has no unique match for it", human.Plural(len(parts), "partition"), parts[0]))
	to, _ := route.ParseOffsetSpec("target") // a constant
	var resets errgroup.Group
	resets.SetLimit(concurrentResets)
	for _, p := range parts {
		resets.Go(func() error { return t.cluster.Command(ctx, p, route.Command{To: &to}) })
	}
	return resets.Wait()
}

// check returns *route.InvalidError if the topic is invalid.
func (s SavedTopic) check() error {
	if err := checkTopic(s.Topic, s.Partitions); err != nil {
		return err
	}
	for _, p := range slices.Concat(s.Off, slices.Collect(maps.Keys(s.Owners)), slices.Collect(maps.Keys(s.Pins))) {
		if p < 0 || p >= s.Partitions {
			return &route.InvalidError{
				Key:    "partition",
				Value:  p,
				Reason: fmt.Sprintf("topic %s has %d partitions", s.Topic, s.Partitions),
			}
		}
	}
	for p, worker := range s.Pins {
		if worker == "" {
			return &route.InvalidError{Key: "pins", Value: p, Reason: "must name a worker"}
		}
	}
	if s.Settings != nil {
		if err := s.Settings.Validate(); err != nil {
			return fmt.Errorf("settings of topic %s: %w", s.Topic, err)
		}
	}
	return nil
}

// restoreTopic restores one topic. It writes the pins first, and creates the topic with its partitions
// already blacklisted, so that a paused partition never runs, even briefly.
func (t *Term) restoreTopic(ctx context.Context, saved SavedTopic) error {
	return t.change(ctx, func(s *coordination.State) error {
		if s.Unreadable[saved.Topic] {
			return s.CheckTopic(saved.Topic)
		}
		for n, worker := range saved.Pins {
			if p := (route.Partition{Topic: saved.Topic, Partition: n}); s.Pins[p] == "" {
				if err := t.cluster.Pin(ctx, p, worker); err != nil {
					return err
				}
			}
		}
		was, exists := s.Topics[saved.Topic]
		topic, err := t.restored(s, was.Clone(), saved)
		if err != nil {
			return err
		}
		if exists {
			return t.cluster.Write(ctx, []coordination.Topic{topic})
		}
		var existsErr *route.ExistsError
		if err = t.cluster.Create(ctx, topic); errors.As(err, &existsErr) {
			return fmt.Errorf("%w: %w", route.ErrConflict, err)
		}
		return err
	})
}

// restored returns the topic merged with its backup. A partition is marked as blacklisted in the entry of its owner, so
// restored returns *route.InvalidError if a blacklisted partition has no owner.
func (t *Term) restored(s *coordination.State, topic coordination.Topic, saved SavedTopic) (coordination.Topic, error) {
	topic.Name = saved.Topic
	topic.Partitions = max(topic.Partitions, saved.Partitions)
	topic.Origin = cmp.Or(topic.Origin, saved.Origin)
	for p, owner := range saved.Owners {
		if topic.Owner(p) == "" && s.Workers[owner].Usable() {
			topic.Assigned[p] = map[string]string{owner: coordination.Online}
		}
	}
	topic = t.place(s, []coordination.Topic{topic})[0]
	for _, p := range saved.Off {
		owner := cmp.Or(topic.Owner(p), saved.Owners[p])
		if owner == "" {
			return coordination.Topic{}, &route.InvalidError{
				Key:    "partition",
				Value:  p,
				Reason: "cannot be blacklisted, because the partition needs an owner and no worker is available",
			}
		}
		topic.Assigned[p] = map[string]string{owner: coordination.Offline}
	}
	return topic, nil
}

// backups writes a backup to a directory whenever the state has changed.
type backups struct {
	term *Term
	last []byte
}

func newBackups(t *Term) *backups { return &backups{term: t} }

// run writes a backup if the state has changed since the last run. It skips a route without topics and checkpoints.
func (b *backups) run(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, backupTimeout)
	defer cancel()
	saved, s, err := b.term.readBackup(ctx)
	if err != nil {
		return err
	}
	if len(saved.Topics)+len(s.Unreadable)+len(checkpointsOf(saved.Store)) == 0 {
		return nil
	}
	at := saved.Time
	saved.Time = time.Time{} // a different timestamp does not count as a change
	content, err := json.Marshal(saved)
	if err != nil || bytes.Equal(content, b.last) {
		return err
	}
	saved.Time = at

	// Only a changed state is checked, because the check reads all checkpoints from ZooKeeper.
	if err = b.term.checkComplete(ctx, s, saved.Store); err != nil {
		return fmt.Errorf("backup skipped and previous backup kept: %w", err)
	}
	if err = b.write(saved); err != nil {
		return fmt.Errorf("write a backup: %w", err)
	}
	b.last = content
	return nil
}

// write replaces the files of the previous backup. It keeps copies of them if the new backup lacks something.
func (b *backups) write(saved Saved) error {
	dir := b.term.cfg.Backup.Dir
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return err
	}
	own := filepath.Join(dir, b.term.backupName("causeway-backup")+".json")
	replacement, err := CompareWithFile(own, []Saved{saved})
	if err != nil {
		return err
	}

	files := b.term.backupFiles(saved)
	for name := range files { // all copies come first, because only one of the files is compared
		if _, err := replacement.Keep(filepath.Join(dir, name)); err != nil {
			return err
		}
	}
	for name, body := range files {
		if err := writeJSON(filepath.Join(dir, name), body); err != nil {
			return err
		}
	}
	return nil
}

// backupName returns the name of a backup file, without an extension.
func (t *Term) backupName(kind string) string {
	if t.cfg.Backup.Name == "" {
		return kind
	}
	return kind + "-" + t.cfg.Backup.Name
}

// backupFiles returns the contents of a backup by file name: Causeway's own file, and the two files that uReplicator's
// tools read.
func (t *Term) backupFiles(saved Saved) map[string]any {
	type ideal struct {
		Topic string                  `json:"topic"`
		Meta  coordination.Assignment `json:"idealStateMeta"`
	}
	type view struct {
		Topic    string                  `json:"topic"`
		Ideal    coordination.Assignment `json:"idealState"`
		External coordination.Assignment `json:"externalView"`
	}
	s := t.cluster.State()
	ideals := []ideal{}
	views := []view{}
	for _, name := range s.TopicNames() {
		ideals = append(ideals, ideal{Topic: name, Meta: s.Topics[name].Assigned})
		views = append(views, view{Topic: name, Ideal: s.Topics[name].Assigned, External: s.Views[name]})
	}
	return map[string]any{
		t.backupName("causeway-backup") + ".json": saved,
		t.backupName("idealState-backup"):         ideals,
		t.backupName("partitionAssgn-backup"):     views,
	}
}

// writeJSON atomically replaces the file at path.
func writeJSON(path string, body any) error {
	text, err := json.MarshalIndent(body, "", "  ")
	if err != nil {
		return err
	}
	return program.ReplaceFile(path, append(text, '\n'))
}
