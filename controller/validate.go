package controller

import (
	"context"
	"fmt"

	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
)

// Validation is the result of comparing the desired assignment (the Helix ideal states) with the partition states that
// the workers report (the external views).
type Validation struct {
	Topics, ErrorTopics                int // ErrorTopics counts topics whose reported and assigned partition counts differ
	Partitions, Online, Offline, Error int // Online, Offline and Error count the partitions that workers report in each state
	Ideal, External                    map[string]int
}

// Validate compares the current ideal states with the external views. It does no I/O.
func (t *Term) Validate() Validation {
	s := t.cluster.State()
	v := Validation{Topics: len(s.Topics), Ideal: map[string]int{}, External: map[string]int{}}
	for name, topic := range s.Topics {
		v.Partitions += int(topic.Partitions)
		for _, workers := range topic.Assigned {
			for id := range workers {
				v.Ideal[id]++
			}
		}
		view := s.Views[name]
		if len(view) != int(topic.Partitions) {
			v.ErrorTopics++
		}
		for _, workers := range view {
			for id, state := range workers {
				v.External[id]++
				switch state {
				case coordination.Online:
					v.Online++
				case coordination.Offline:
					v.Offline++
				case coordination.Failed:
					v.Error++
				}
			}
		}
	}
	return v
}

// Discrepancy describes how the mirrored topics differ from the source.
type Discrepancy struct {
	Missing    int              // number of topics that do not exist on the source
	Mismatched map[string]int32 // difference in partition count, by topic
	Partitions int              // sum of the differences in Mismatched
}

// Compare fetches the partition counts of the source and compares them with the mirrored topics. It changes nothing. It
// returns route.ErrNoSource if no source is configured.
func (t *Term) Compare(ctx context.Context) (Discrepancy, error) {
	if t.deps.Source == nil {
		return Discrepancy{}, route.ErrNoSource
	}
	s := t.cluster.State()
	d := Discrepancy{Mismatched: map[string]int32{}}
	if len(s.Topics) == 0 {
		return d, nil
	}
	counts, err := t.deps.Source.Counts(ctx, s.TopicNames()...)
	if err != nil {
		return d, fmt.Errorf("list the source's topics: %w", err)
	}
	for name, topic := range s.Topics {
		n, ok := counts[name]
		switch diff := max(n-topic.Partitions, topic.Partitions-n); {
		case !ok:
			d.Missing++
		case diff != 0:
			d.Mismatched[name] = diff
			d.Partitions += int(diff)
		}
	}
	return d, nil
}

// validate is the periodic job that publishes the result of Validate as metrics.
func (t *Term) validate(context.Context) error {
	v := t.Validate()
	if v.Error > 0 || v.ErrorTopics > 0 {
		t.deps.Log.Warn("some partitions are in the ERROR state or are not running as assigned", "error_topics", v.ErrorTopics, "error_partitions", v.Error)
	}
	t.metrics.observe(v)
	return nil
}
