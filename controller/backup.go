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
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/internal/control"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/internal/route"
)

// Saved is a backup of the assignment and the settings. Save creates it and Restore applies it.
type Saved struct {
	Version  int          `json:"v"`
	Route    string       `json:"route"`
	Time     time.Time    `json:"time"`
	Topics   []SavedTopic `json:"topics"`
	Excluded []string     `json:"excluded"`
	Draining []string     `json:"draining"`
	// BalancingOff is true if an operator has disabled partition moves.
	BalancingOff bool `json:"balancing_off,omitempty"`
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
	Settings *control.Topic `json:"settings,omitempty"`
}

// SavedVersion is the version of Saved that this code writes and reads.
const SavedVersion = 1

// Save returns a backup of the current state. It does no I/O.
func (t *Term) Save() Saved {
	s := t.cluster.State()
	out := Saved{Version: SavedVersion, Route: t.deps.Route.String(), Time: time.Now().UTC(), Topics: []SavedTopic{}, Excluded: []string{}, Draining: []string{}, BalancingOff: !s.Balancing}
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

// Restore adds the items of a backup that are missing from the cluster: topics, partitions, settings, exclusions,
// blacklisted partitions, drained workers, pins and disabled balancing. It never deletes anything. An unassigned
// partition goes to the worker that the backup names, if that worker is usable. Restore returns *control.InvalidError
// if the backup is invalid.
func (t *Term) Restore(ctx context.Context, saved Saved) error {
	if saved.Version != SavedVersion {
		return &control.InvalidError{Key: "v", Value: saved.Version, Reason: fmt.Sprintf("must be %d", SavedVersion)}
	}
	for _, topic := range saved.Topics {
		if err := topic.check(); err != nil {
			return err
		}
	}
	for _, name := range saved.Excluded {
		if err := checkTopic(name, 0); err != nil {
			return err
		}
	}
	for _, name := range saved.Excluded {
		if err := t.cluster.Exclude(ctx, true, name); err != nil {
			return fmt.Errorf("restore the exclusion of topic %s: %w", name, err)
		}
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
	return t.restoreTopics(ctx, saved.Topics)
}

// restoreTopics restores the topics that are neither deselected nor promoted.
func (t *Term) restoreTopics(ctx context.Context, topics []SavedTopic) error {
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
		}
		if reason != "" {
			t.deps.Events.Emit(events.Event{
				Type: events.TopicDeselected, Severity: events.Warning, Topic: topic.Topic, Reason: reason,
				Message: "topic " + topic.Topic + " of the backup was not restored",
			})
		} else if err := t.restoreTopic(ctx, topic); err != nil {
			return fmt.Errorf("restore topic %s: %w", topic.Topic, err)
		}
	}
	t.wake()
	return nil
}

// check returns *control.InvalidError if the topic is invalid.
func (s SavedTopic) check() error {
	if err := checkTopic(s.Topic, s.Partitions); err != nil {
		return err
	}
	for _, p := range slices.Concat(s.Off, slices.Collect(maps.Keys(s.Owners)), slices.Collect(maps.Keys(s.Pins))) {
		if p < 0 || p >= s.Partitions {
			return &control.InvalidError{Key: "partition", Value: p, Reason: fmt.Sprintf("topic %s has %d partitions", s.Topic, s.Partitions)}
		}
	}
	for p, worker := range s.Pins {
		if worker == "" {
			return &control.InvalidError{Key: "pins", Value: p, Reason: "must name a worker"}
		}
	}
	if s.Settings != nil {
		if err := s.Settings.Validate(); err != nil {
			return fmt.Errorf("settings of topic %s: %w", s.Topic, err)
		}
	}
	return nil
}

// restoreTopic restores one topic. It writes the settings and pins first, and creates the topic with its partitions
// already blacklisted, so that a paused partition never runs, even briefly.
func (t *Term) restoreTopic(ctx context.Context, saved SavedTopic) error {
	return t.change(ctx, func(s *coordination.State) error {
		if s.Unreadable[saved.Topic] {
			return s.CheckTopic(saved.Topic)
		}
		if saved.Settings != nil && s.Settings[saved.Topic].IsZero() {
			if err := t.cluster.Configure(ctx, saved.Topic, func(now *control.Topic) { *now = saved.Settings.Clone() }); err != nil {
				return err
			}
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
		var existsErr *control.ExistsError
		if err = t.cluster.Create(ctx, topic); errors.As(err, &existsErr) {
			return fmt.Errorf("%w: %w", control.ErrConflict, err)
		}
		return err
	})
}

// restored returns the topic merged with its backup. A partition is marked as blacklisted in the entry of its owner, so
// restored returns *control.InvalidError if a blacklisted partition has no owner.
func (t *Term) restored(s *coordination.State, topic coordination.Topic, saved SavedTopic) (coordination.Topic, error) {
	topic.Name, topic.Partitions = saved.Topic, max(topic.Partitions, saved.Partitions)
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
			return coordination.Topic{}, &control.InvalidError{Key: "partition", Value: p, Reason: "cannot be blacklisted, because the partition needs an owner and no worker is available"}
		}
		topic.Assigned[p] = map[string]string{owner: coordination.Offline}
	}
	return topic, nil
}

// backups writes the assignment to a directory whenever it has changed.
type backups struct {
	term *Term
	last []byte
}

func newBackups(t *Term) *backups { return &backups{term: t} }

// run writes a backup if the state has changed since the last run. It skips a cluster without topics, so that an
// emptied cluster does not overwrite a good backup.
func (b *backups) run(context.Context) error {
	if unreadable := b.term.State().Unreadable; len(unreadable) > 0 {
		return fmt.Errorf("backup skipped and previous backup kept: cannot read the ideal states of %s", strings.Join(slices.Sorted(maps.Keys(unreadable)), ", "))
	}
	saved := b.term.Save()
	if len(saved.Topics) == 0 {
		return nil
	}
	at := saved.Time
	saved.Time = time.Time{} // a different timestamp does not count as a change
	content, err := json.Marshal(saved)
	if err != nil || bytes.Equal(content, b.last) {
		return err
	}
	saved.Time = at
	dir := b.term.cfg.Backup.Dir
	if err = os.MkdirAll(dir, 0o750); err != nil {
		return fmt.Errorf("create the backup directory: %w", err)
	}
	for name, body := range b.term.backupFiles(saved) {
		if err = writeJSON(filepath.Join(dir, name), body); err != nil {
			return fmt.Errorf("write a backup: %w", err)
		}
	}
	b.last = content
	return nil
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
	ideals, views := []ideal{}, []view{}
	for _, name := range s.TopicNames() {
		ideals = append(ideals, ideal{Topic: name, Meta: s.Topics[name].Assigned})
		views = append(views, view{Topic: name, Ideal: s.Topics[name].Assigned, External: s.Views[name]})
	}
	suffix := ""
	if name := t.cfg.Backup.Name; name != "" {
		suffix = "-" + name
	}
	return map[string]any{
		"causeway-backup" + suffix + ".json": saved, "idealState-backup" + suffix: ideals, "partitionAssgn-backup" + suffix: views,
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
