package migrate

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/ownership"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// ErrDifferentState means that the new side already has state that the old side does not have.
var ErrDifferentState = errors.New("it already holds different state; use an unused coordination.name, coordination.cluster and offsets.group, or state directory")

// state is everything that a migration copies. It omits the assignment, pins and drained workers, because worker IDs
// change with the backend.
type state struct {
	record      coordination.Route
	route       offsets.Route
	checkpoints map[route.Partition]offsets.Checkpoint
	documents   map[string][]byte
	owners      ownership.Exported
	topics      map[string]coordination.Topic // without assignments
	settings    map[string]route.TopicSettings
	excluded    map[string]bool
	commands    map[route.Partition]route.Command
}

// errReadOnly ends a call of UpdateRoute without a write.
var errReadOnly = errors.New("read only")

func (s *side) read(ctx context.Context, c coordination.Cluster) (*state, error) {
	all := &state{}
	err := s.coordinator.UpdateRoute(ctx, func(r *coordination.Route) error {
		all.record = *r
		return errReadOnly
	})
	if !errors.Is(err, errReadOnly) {
		return nil, err
	}
	if err = errors.Join(all.readCluster(ctx, c), all.readStore(ctx, s.store)); err != nil {
		return nil, err
	}
	all.owners, err = s.owners(&all.record).Export(ctx)
	return all, err
}

func (s *state) readCluster(ctx context.Context, c coordination.Cluster) error {
	now := c.State()
	for name := range now.Unreadable {
		return now.CheckTopic(name)
	}
	s.topics = map[string]coordination.Topic{}
	s.settings = map[string]route.TopicSettings{}
	s.excluded = maps.Clone(now.Excluded)
	for name, settings := range now.Settings {
		if !settings.IsZero() && !route.IsFingerprint(name) { // the next leader publishes its own
			s.settings[name] = settings.Clone()
		}
	}
	for name, topic := range now.Topics {
		s.topics[name] = coordination.Topic{Name: name, Partitions: topic.Partitions, Origin: topic.Origin}.Clone()
		for n := range topic.Assigned {
			if settings := s.settings[name]; topic.Blacklisted(n) { // the assignment is not copied, so the pause becomes a setting
				settings.Pause(n, true)
				s.settings[name] = settings
			}
		}
	}
	pending, err := c.Pending(ctx)
	s.commands = map[route.Partition]route.Command{}
	for _, command := range pending {
		s.commands[command.Partition] = command.Command
	}
	return err
}

func (s *state) readStore(ctx context.Context, from store) error {
	contents, err := offsets.ReadContents(ctx, from)
	if err != nil {
		return err
	}
	s.route = contents.Route
	s.documents = contents.Documents
	s.checkpoints = map[route.Partition]offsets.Checkpoint{}
	for _, c := range contents.Checkpoints {
		s.checkpoints[c.Partition] = c
	}
	return nil
}

// dropForeign handles the offsets that another program has stored in ZooKeeper, which are not complete checkpoints.
func (s *state) dropForeign() error {
	for p, c := range s.checkpoints {
		if _, mirrored := s.topics[p.Topic]; c.Foreign && (mirrored || c.Idempotent()) {
			return fmt.Errorf("the offset of %s was written by another program, such as uReplicator; mirror that partition once with Causeway, and try again", p)
		} else if c.Foreign {
			delete(s.checkpoints, p) // neither this mirror nor its configuration has used the topic
		}
	}
	return nil
}

// without removes the entries that the new side already has. It returns ErrDifferentState if the new side has any other
// entry.
func (s *state) without(existing *state) error {
	sameRoute := func(a, b offsets.Route) bool {
		a.Version = b.Version
		return reflect.DeepEqual(a, b)
	}
	if existing.route.Version > 0 && !sameRoute(s.route, existing.route) {
		return fmt.Errorf("route state: %w", ErrDifferentState)
	}
	if existing.route.Version > 0 {
		s.route = offsets.NoRoute()
	}
	for _, err := range []error{
		subtract("checkpoint of", s.checkpoints, existing.checkpoints, offsets.Checkpoint.Equal),
		subtract("document", s.documents, existing.documents, bytes.Equal),
		subtract("topic", s.topics, existing.topics, func(a, b coordination.Topic) bool { return a.Partitions == b.Partitions && a.Origin == b.Origin }),
		subtract("settings of topic", s.settings, existing.settings, route.TopicSettings.Equal),
		subtract("removed topic", s.excluded, existing.excluded, func(a, b bool) bool { return a == b }),
		subtract("command for", s.commands, existing.commands, func(a, b route.Command) bool { return a.String() == b.String() }),
	} {
		if err != nil {
			return err
		}
	}
	return nil
}

func subtract[K comparable, V any](what string, wanted, existing map[K]V, equal func(a, b V) bool) error {
	for key, value := range existing {
		if own, ok := wanted[key]; !ok || !equal(own, value) {
			return fmt.Errorf("%s %v: %w", what, key, ErrDifferentState)
		}
		delete(wanted, key)
	}
	return nil
}

// writeCluster stores the operators' changes. It adds the topics last, so that no topic exists without its pause.
func (s *state) writeCluster(ctx context.Context, c coordination.Cluster) error {
	for name := range s.excluded {
		if err := c.Exclude(ctx, true, name); err != nil {
			return err
		}
	}
	for name, settings := range s.settings {
		if err := c.Configure(ctx, name, func(t *route.TopicSettings) { *t = settings.Clone() }); err != nil {
			return err
		}
	}
	for p, command := range s.commands {
		if err := c.Command(ctx, p, command); err != nil {
			return err
		}
	}
	return c.Create(ctx, slices.Collect(maps.Values(s.topics))...)
}

func (s *state) writeStore(ctx context.Context, to store) error {
	if next := s.route; next.Version > 0 {
		next.Version = 0
		if err := to.SaveRoute(ctx, next); err != nil {
			return err
		}
	}
	for name, text := range s.documents {
		if err := to.SwapDocument(ctx, name, nil, text); err != nil {
			return err
		}
	}
	requests := make([]offsets.BeginRequest, 0, len(s.checkpoints))
	for _, c := range s.checkpoints {
		requests = append(requests, offsets.BeginRequest{Next: c})
	}
	return to.BeginAll(ctx, requests)
}
