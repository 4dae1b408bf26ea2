package federation

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/internal/ureplicator/helix"
	"github.com/causeway-mirror/causeway/internal/ureplicator/rest"
)

// fieldSettings is the field of the settings record that holds rest.ManagerSettings as JSON.
const fieldSettings = "settings"

// store holds the manager's own znodes. docs/formats.md describes them.
type store struct {
	tree

	balancing bool // the default of AutoBalancing
}

func (s store) path(parts ...string) string {
	return s.deployment.Cluster().Property(append([]string{"causeway", "manager"}, parts...)...)
}

// Settings implements rest.Federation.
func (s store) Settings(ctx context.Context) (rest.ManagerSettings, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	r, err := record(ctx, s.session, s.path(fieldSettings))
	if err != nil {
		return rest.ManagerSettings{}, err
	}
	return s.decode(ctx, r)
}

// UpdateSettings implements rest.Federation.
func (s store) UpdateSettings(ctx context.Context, change func(*rest.ManagerSettings)) (settings rest.ManagerSettings, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	err = s.session.Update(ctx, s.path(fieldSettings), fieldSettings, func(r *helix.Record) (err error) {
		if settings, err = s.decode(ctx, r); err != nil {
			return err
		}
		change(&settings)
		text, err := json.Marshal(settings)
		r.Simple[fieldSettings] = string(text)
		return err
	})
	return settings, err
}

// decode returns the settings of a record. Until the first change, they are uReplicator's settings.
func (s store) decode(ctx context.Context, r *helix.Record) (rest.ManagerSettings, error) {
	text, ok := r.Simple[fieldSettings]
	if !ok {
		return s.tree.settings(ctx, s.balancing)
	}
	var settings rest.ManagerSettings
	if err := json.Unmarshal([]byte(text), &settings); err != nil {
		return settings, fmt.Errorf("znode %s: %w", s.path(fieldSettings), err)
	}
	if settings.WorkerNumbers == nil {
		settings.WorkerNumbers = map[string]int{}
	}
	return settings, nil
}

// pending returns the topics of uReplicator that have not been imported yet.
func (s store) pending(ctx context.Context) (topicSet, error) {
	set, err := s.topics(ctx)
	if err != nil {
		return nil, fmt.Errorf("read the topics of uReplicator's deployment %q: %w", s.deployment, err)
	}
	for p, topics := range set {
		imported, err := children(ctx, s.session, s.path("imported", p.String()))
		if err != nil {
			return nil, fmt.Errorf("list the imported topics: %w", err)
		}
		for _, name := range imported {
			delete(topics, name)
		}
		if len(topics) == 0 {
			delete(set, p)
		}
	}
	return set, nil
}

// markImported records that the given topics of a pipeline were imported.
func (s store) markImported(ctx context.Context, p rest.Pipeline, set topicSet) error {
	names := slices.Collect(maps.Keys(set[p]))
	return s.session.Each(ctx, len(names), func(ctx context.Context, i int) error {
		return s.session.Put(ctx, s.path("imported", p.String(), names[i]), nil)
	})
}
