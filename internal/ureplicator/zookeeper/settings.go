package zookeeper

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/internal/control"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/ureplicator/helix"
)

// readSettings reads the topic settings. Like the workers, it logs and skips an unreadable record.
func (c *cluster) readSettings(ctx context.Context) error {
	tree := helix.NewSubtree(c.term.Session(), c.cluster.Property(propertyNode, topicsNode), 1, c.log)
	if err := tree.Refresh(ctx); err != nil {
		return fmt.Errorf("read the topic settings: %w", err)
	}
	settings := map[string]control.Topic{}
	for topic, v := range tree.Records() {
		t, err := control.ReadTopic(v.Record.Simple, v.Record.Map)
		if err != nil {
			c.log.Warn("skipping unreadable topic settings", "topic", topic, "error", err)
			continue
		}
		settings[topic] = t
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.settings = settings
	return nil
}

// Configure implements coordination.Cluster.
func (c *cluster) Configure(ctx context.Context, topic string, change func(*control.Topic)) error {
	var now control.Topic
	err := c.update(ctx, func(r *helix.Record) error {
		was, err := control.ReadTopic(r.Simple, r.Map)
		if err != nil {
			c.log.Warn("replacing unreadable topic settings", "topic", topic, "error", err)
		}
		now = was.Clone()
		change(&now)
		now.Write(r.Simple, r.Map)
		return nil
	}, propertyNode, topicsNode, topic)
	if err != nil {
		return translate(err)
	}
	c.publish(func() { c.settings = withEntry(c.settings, topic, now, !now.IsZero()) })
	return nil
}

// update changes a record of the property store. It replaces a malformed record, which no worker could apply anyway.
func (c *cluster) update(ctx context.Context, change func(*helix.Record) error, at ...string) error {
	err := c.term.Admin().UpdateProperty(ctx, change, at...)
	if !errors.Is(err, helix.ErrMalformed) {
		return err
	}
	c.log.Warn("replacing an unreadable record", "path", c.cluster.Property(at...), "error", err)
	if err = c.term.Admin().RemoveProperty(ctx, at...); err != nil {
		return err
	}
	return c.term.Admin().UpdateProperty(ctx, change, at...)
}

// forget removes the pending commands and the pins of dropped topics, and their entries in the route record.
func (c *cluster) forget(ctx context.Context, topics []string) error {
	err := c.update(ctx, func(r *helix.Record) error {
		for _, topic := range topics {
			delete(r.Map[fieldTopics], topic)
		}
		return nil
	}, propertyNode, routeNode)
	if err != nil {
		return translate(err)
	}
	for _, node := range []string{commandsNode, rejectionsNode, pinsNode} {
		remove := func(topic string) error { return c.term.Admin().RemoveProperty(ctx, propertyNode, node, topic) }
		if err := eachTopic(topics, remove); err != nil {
			return translate(err)
		}
	}
	c.publish(func() {
		c.pins = maps.Clone(c.pins)
		maps.DeleteFunc(c.pins, func(p route.Partition, _ string) bool { return slices.Contains(topics, p.Topic) })
	})
	return nil
}
