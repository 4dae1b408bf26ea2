package controller

import (
	"context"
	"slices"

	"github.com/causeway-mirror/causeway/internal/control"
	"github.com/causeway-mirror/causeway/internal/coordination"
)

func takenReason(route string) string {
	return "route " + route + " already copies it to the same target topic, so every record would be stored twice"
}

// rejectTaken returns a *control.InvalidError if another route copies a topic to the same target topic.
func (t *Term) rejectTaken(ctx context.Context, name string) error {
	if t.deps.TakenTopics == nil {
		return nil
	}
	if route := t.deps.TakenTopics(ctx)[name]; route != "" {
		return &control.InvalidError{Key: "topic", Value: name, Reason: takenReason(route) + "; remove the topic from that route first"}
	}
	return nil
}

// withoutTaken removes the topics that another route copies to the same target topic, and adds them to the report.
func (t *Term) withoutTaken(ctx context.Context, found []coordination.Topic, report *discoveryReport) []coordination.Topic {
	if t.deps.TakenTopics == nil || len(found) == 0 {
		return found
	}
	taken := t.deps.TakenTopics(ctx)
	return slices.DeleteFunc(found, func(topic coordination.Topic) bool {
		route := taken[topic.Name]
		if route != "" {
			report.excluded[topic.Name] = takenReason(route)
		}
		return route != ""
	})
}
