package metasync

import (
	"context"
	"fmt"
	"slices"

	"github.com/causeway-mirror/causeway/internal/topicconfig"
)

// original returns Record.Original. changes are all planned changes of the topic.
func (t *topicConfigs) original(policy topicconfig.Policy, changes []Change) topicconfig.Original {
	planned := topicconfig.With(t.target.Configs, nil)
	for i := range changes {
		c := &changes[i]
		if policy.Enabled && slices.Contains([]Status{Pending, Waiting, Withheld}, c.Status) {
			planned[c.Name] = c.Desired
		}
	}
	settings := policy.Settings(t.record.Original, t.sourceConfigs, t.target.Configs, t.overrides, planned)
	// The source's value of a held change may be a mistake. After a cutover, the reverse direction therefore syncs the value
	// of this topic like any other, so that the old source keeps what the active cluster keeps.
	for key := range t.held {
		if policy.Enabled && policy.Overrides[key] == "" {
			delete(settings, key)
		}
	}
	if len(settings) == 0 {
		settings = nil // as in a record that was read from the store
	}
	return topicconfig.Original{Replicas: t.sourceReplicas, Configs: settings}
}

// readOriginals returns what the forward direction remembers about the given source topics of a reverse direction. It
// prefers the copies that Reclaim has stored, because the forward direction's state is on the source.
func (s *Syncer) readOriginals(ctx context.Context, sources []string) (map[string]topicconfig.Original, error) {
	if s.deps.Forward == nil || len(sources) == 0 {
		return nil, nil
	}
	originals, err := topicconfig.Originals(s.deps.Store).Get(ctx, sources)
	if err != nil {
		return nil, fmt.Errorf("read which topic configs are settings for the source cluster: %w", err)
	}
	missing := slices.DeleteFunc(slices.Clone(sources), func(name string) bool {
		_, found := originals[name]
		return found
	})
	records, err := s.forwardRecords(ctx, missing)
	if err != nil {
		return nil, err
	}
	for name, record := range records {
		originals[name] = record.Original
	}
	return originals, nil
}

func (s *Syncer) forwardRecords(ctx context.Context, sources []string) (map[string]topicconfig.Record, error) {
	if len(sources) == 0 {
		return nil, nil
	}
	records, err := topicconfig.Records(s.deps.Forward).Get(ctx, sources)
	if err != nil {
		return nil, fmt.Errorf("read which topic configs the forward direction has set: %w", forwardError(err))
	}
	return records, nil
}

// copyOriginals copies Record.Original from the forward direction into the state of a reverse direction. Its workers
// cannot reach the forward direction's state, and need the copy before they create a topic.
func (s *Syncer) copyOriginals(ctx context.Context, topics []Topic) error {
	if s.deps.Forward == nil {
		return nil
	}
	sources := make([]string, len(topics))
	for i, t := range topics {
		sources[i] = t.Source
	}
	records, err := s.forwardRecords(ctx, sources)
	if err != nil {
		return err
	}
	copyRow := func(name string, _ topicconfig.Original, _ bool) (topicconfig.Original, bool) {
		return records[name].Original, true
	}
	if err := topicconfig.Originals(s.deps.Store).Update(ctx, sources, copyRow); err != nil {
		return fmt.Errorf("store the original configs of the topics: %w", err)
	}
	return nil
}

// forecastOriginals returns Forecast.Originals.
func (s *Syncer) forecastOriginals(ctx context.Context, topics []Topic) (map[string]topicconfig.Original, error) {
	if s.deps.Store == nil || s.deps.Forward == nil || len(topics) == 0 {
		return nil, nil
	}
	sources := make([]string, len(topics))
	for i, t := range topics {
		sources[i] = t.Source
	}
	return topicconfig.Originals(s.deps.Store).Get(ctx, sources)
}
