package controller

import (
	"context"
	"fmt"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
)

// Validator compares the assignment with the states that the workers report, and with the topics of the source. It
// changes nothing.
type Validator struct {
	log     hclog.Logger
	metrics *metrics
	cluster coordination.Cluster
	source  Kafka
}

// Validation is the result of comparing the desired assignment (the Helix ideal states) with the partition states that
// the workers report (the external views).
type Validation struct {
	Topics                 int
	ErrorTopics            int // the topics whose reported and assigned partition counts differ
	Partitions             int
	Online, Offline, Error int // the partitions that workers report in each state
	Ideal, External        map[string]int
}

// Validate compares the current ideal states with the external views. It does no I/O.
func (v *Validator) Validate() Validation {
	state := v.cluster.State()
	result := Validation{Topics: len(state.Topics), Ideal: map[string]int{}, External: map[string]int{}}
	for name, topic := range state.Topics {
		result.Partitions += int(topic.Partitions)
		for _, workers := range topic.Assigned {
			for id := range workers {
				result.Ideal[id]++
			}
		}

		view := state.Views[name]
		if len(view) != int(topic.Partitions) {
			result.ErrorTopics++
		}
		for _, workers := range view {
			for id, partitionState := range workers {
				result.External[id]++
				switch partitionState {
				case coordination.Online:
					result.Online++
				case coordination.Offline:
					result.Offline++
				case coordination.Failed:
					result.Error++
				}
			}
		}
	}
	return result
}

// Discrepancy describes how the mirrored topics differ from the source.
type Discrepancy struct {
	Missing    int              // number of topics that do not exist on the source
	Mismatched map[string]int32 // difference in partition count, by topic
	Partitions int              // sum of the differences in Mismatched
}

// Compare fetches the partition counts of the source and compares them with the mirrored topics. It changes nothing. It
// returns route.ErrNoSource if no source is configured.
func (v *Validator) Compare(ctx context.Context) (Discrepancy, error) {
	if v.source == nil {
		return Discrepancy{}, route.ErrNoSource
	}
	state := v.cluster.State()
	result := Discrepancy{Mismatched: map[string]int32{}}
	if len(state.Topics) == 0 {
		return result, nil
	}

	counts, err := v.source.Counts(ctx, state.TopicNames()...)
	if err != nil {
		return result, fmt.Errorf("list the source's topics: %w", err)
	}
	for name, topic := range state.Topics {
		n, ok := counts[name]
		switch diff := max(n-topic.Partitions, topic.Partitions-n); {
		case !ok:
			result.Missing++
		case diff != 0:
			result.Mismatched[name] = diff
			result.Partitions += int(diff)
		}
	}
	return result, nil
}

// publish is the periodic job that publishes the result of Validate as metrics.
func (v *Validator) publish(context.Context) error {
	result := v.Validate()
	if result.Error > 0 || result.ErrorTopics > 0 {
		v.log.Warn("some partitions are in the ERROR state or are not running as assigned",
			"error_topics", result.ErrorTopics, "error_partitions", result.Error)
	}
	v.metrics.observe(result)
	return nil
}
