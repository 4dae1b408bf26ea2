package local

import (
	"context"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/internal/control"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
)

// term implements coordination.Cluster.
type term struct {
	backend *Backend
	over    <-chan struct{}
}

// update is like Backend.update, but fails after this controller's leadership has ended.
func (t *term) update(change func(d *data) error) error {
	return t.backend.update(func(d *data) error {
		select {
		case <-t.over:
			return control.ErrNotLeader
		default:
			return change(d)
		}
	})
}

// State implements coordination.Cluster.
func (t *term) State() *coordination.State {
	d, _ := t.backend.snapshot()
	return &d.State
}

// Changed implements coordination.Cluster.
func (t *term) Changed() <-chan struct{} {
	_, changed := t.backend.snapshot()
	return changed
}

// Create implements coordination.Cluster.
func (t *term) Create(_ context.Context, topics ...coordination.Topic) error {
	return t.update(func(d *data) error {
		for _, topic := range topics {
			if _, ok := d.Topics[topic.Name]; ok {
				return &control.ExistsError{Topic: topic.Name}
			}
			topic.Version = 0
			d.Topics[topic.Name] = topic.Clone()
		}
		return nil
	})
}

func (t *term) Write(_ context.Context, topics []coordination.Topic) error {
	return t.update(func(d *data) error {
		for _, topic := range topics {
			if old, ok := d.Topics[topic.Name]; !ok || old.Version != topic.Version {
				return control.ErrConflict
			}
			topic.Version++
			d.Topics[topic.Name] = topic.Clone()
		}
		return nil
	})
}

// Drop implements coordination.Cluster.
func (t *term) Drop(_ context.Context, topics ...string) error {
	return t.update(func(d *data) error {
		for _, topic := range topics {
			delete(d.Topics, topic)
			delete(d.route.Topics, topic)
			deleteTopic(d.Pins, topic)
			deleteTopic(d.commands, topic)
			deleteTopic(d.rejections, topic)
		}
		return nil
	})
}

// Drain implements coordination.Cluster.
func (t *term) Drain(_ context.Context, worker string, on bool) error {
	return t.update(func(d *data) error {
		w, ok := d.Workers[worker]
		if !ok {
			return &control.NotFoundError{What: "worker", Name: worker}
		}
		w.Draining = on
		d.Workers[worker] = w
		return nil
	})
}

// SetBalancing implements coordination.Cluster.
func (t *term) SetBalancing(_ context.Context, on bool) error {
	return t.update(func(d *data) error {
		d.Balancing = on
		return nil
	})
}

// Exclude implements coordination.Cluster.
func (t *term) Exclude(_ context.Context, on bool, topics ...string) error {
	return t.update(func(d *data) error {
		for _, topic := range topics {
			setOrDelete(d.Excluded, topic, on)
		}
		return nil
	})
}

// Pin implements coordination.Cluster.
func (t *term) Pin(_ context.Context, p route.Partition, worker string) error {
	return t.update(func(d *data) error {
		setOrDelete(d.Pins, p, worker)
		return nil
	})
}

// Configure implements coordination.Cluster.
func (t *term) Configure(_ context.Context, topic string, change func(*control.Topic)) error {
	return t.update(func(d *data) error {
		settings := d.Settings[topic].Clone()
		change(&settings)
		d.Settings[topic] = settings
		if settings.IsZero() {
			delete(d.Settings, topic)
		}
		return nil
	})
}

// Command implements coordination.Cluster.
func (t *term) Command(_ context.Context, p route.Partition, c control.Command) error {
	return t.update(func(d *data) error {
		delete(d.rejections, p)
		if c.Replaces(d.commands[p].Command) {
			t.backend.serial++
			d.commands[p] = coordination.Command{Command: c, Partition: p, Version: t.backend.serial}
		}
		return nil
	})
}

// Pending implements coordination.Cluster.
func (t *term) Pending(context.Context) ([]coordination.Command, error) {
	d, _ := t.backend.snapshot()
	return slices.Collect(maps.Values(d.commands)), nil
}

// AwaitCommand implements coordination.Cluster.
func (t *term) AwaitCommand(ctx context.Context, p route.Partition, c control.Command) (string, error) {
	for {
		d, changed := t.backend.snapshot()
		if r := d.rejections[p]; r.command == c.String() {
			return r.reason, nil
		}
		if _, pending := d.commands[p]; !pending {
			return "", nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return "", ctx.Err()
		}
	}
}

// Reset implements coordination.Cluster.
func (t *term) Reset(_ context.Context, worker, topic string, partitions ...int32) error {
	return t.update(func(*data) error {
		m, resets := t.backend.members[worker], map[route.Partition]bool{}
		if m == nil {
			return coordination.ErrNotFailed
		}
		for _, n := range partitions {
			p := route.Partition{Topic: topic, Partition: n}
			if m.states[p] != coordination.Failed {
				return coordination.ErrNotFailed
			}
			resets[p] = true
		}
		maps.Copy(m.resets, resets)
		return nil
	})
}

// setOrDelete sets a map entry, or deletes it if the value is the zero value.
func setOrDelete[K, V comparable](m map[K]V, key K, value V) {
	var zero V
	if value == zero {
		delete(m, key)
	} else {
		m[key] = value
	}
}

// deleteTopic deletes the entries of all partitions of a topic.
func deleteTopic[V any](m map[route.Partition]V, topic string) {
	maps.DeleteFunc(m, func(p route.Partition, _ V) bool { return p.Topic == topic })
}
