package zookeeper

import (
	"context"
	"errors"
	"fmt"
	"maps"

	"github.com/causeway-mirror/causeway/internal/control"
	"github.com/causeway-mirror/causeway/internal/coordination/helix"
	"github.com/causeway-mirror/causeway/internal/route"
)

// readSettings reads the topic settings. An unreadable record is logged and skipped, as the workers do.
func (c *cluster) readSettings(ctx context.Context) error {
	tree := helix.NewSubtree(c.term.Session(), c.cluster.Property(propertyFolder, topicsFolder), 1, c.log)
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
		if err != nil { // what can't be read is not kept
			c.log.Warn("settings of a topic could not be read and are replaced", "topic", topic, "error", err)
		}
		now = was.Clone()
		change(&now)
		now.Write(r.Simple, r.Map)
		return nil
	}, propertyFolder, topicsFolder, topic)
	if err != nil {
		return translate(err)
	}
	c.publish(func() { c.settings = withEntry(c.settings, topic, now, !now.IsZero()) })
	return nil
}

// update changes a record of the property store. One that can't be read is replaced: nobody could do what it asks for.
func (c *cluster) update(ctx context.Context, change func(*helix.Record) error, at ...string) error {
	err := c.term.Admin().UpdateProperty(ctx, change, at...)
	if !errors.Is(err, helix.ErrMalformed) {
		return err
	}
	c.log.Warn("a record can't be read and is replaced", "path", c.cluster.Property(at...), "error", err)
	if err = c.term.Admin().RemoveProperty(ctx, at...); err != nil {
		return err
	}
	return c.term.Admin().UpdateProperty(ctx, change, at...)
}

// forget removes what operators asked of a topic that is no more.
func (c *cluster) forget(ctx context.Context, topic string) error {
	err := c.update(ctx, func(r *helix.Record) error {
		delete(r.Map[fieldTopics], topic)
		return nil
	}, propertyFolder, routeNode)
	if err != nil {
		return translate(err)
	}
	for _, folder := range []string{topicsFolder, commandsFolder, rejectionsFolder, pinsFolder} {
		if err := c.term.Admin().RemoveProperty(ctx, propertyFolder, folder, topic); err != nil {
			return translate(err)
		}
	}
	c.publish(func() {
		c.pins, c.settings = maps.Clone(c.pins), withEntry(c.settings, topic, control.Topic{}, false)
		maps.DeleteFunc(c.pins, func(p route.Partition, _ string) bool { return p.Topic == topic })
	})
	return nil
}
