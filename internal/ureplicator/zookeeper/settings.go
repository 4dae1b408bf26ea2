package zookeeper

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/ureplicator/helix"
)

// readSettings reads the topic settings. Like the workers, it logs and skips an unreadable record.
func (c *cluster) readSettings(ctx context.Context) error {
	tree := helix.NewSubtree(c.term.Session(), c.cluster.Property(propertyNode, topicsNode), 1, c.log)
	if err := tree.Refresh(ctx); err != nil {
		return fmt.Errorf("read the topic settings: %w", err)
	}
	settings := map[string]route.TopicSettings{}
	for topic, v := range tree.Records() {
		t, err := route.ReadTopicSettings(v.Record.Simple, v.Record.Map)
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
func (c *cluster) Configure(ctx context.Context, topic string, change func(*route.TopicSettings)) error {
	var now route.TopicSettings
	err := c.update(ctx, func(r *helix.Record) error {
		was, err := route.ReadTopicSettings(r.Simple, r.Map)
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

// forget removes the pending commands and the pins of dropped topics.
func (c *cluster) forget(ctx context.Context, topics []string) error {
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

// partitionKey is the path of a partition's record in the property store.
func partitionKey(node string, p route.Partition) []string {
	return []string{propertyNode, node, p.Topic, partitionName(p.Partition)}
}

// Command implements coordination.Cluster.
func (c *cluster) Command(ctx context.Context, p route.Partition, command route.Command) error {
	if err := c.term.Admin().RemoveProperty(ctx, partitionKey(rejectionsNode, p)...); err != nil {
		return translate(err)
	}
	return translate(c.update(ctx, func(r *helix.Record) error {
		if pending, err := route.ReadCommand(r.Simple); err != nil || command.Replaces(pending) {
			command.Write(r.Simple)
		}
		return nil
	}, partitionKey(commandsNode, p)...))
}

// Pending implements coordination.Cluster.
func (c *cluster) Pending(ctx context.Context) ([]coordination.Command, error) {
	tree := helix.NewSubtree(c.term.Session(), c.cluster.Property(propertyNode, commandsNode), 2, c.log)
	return readCommands(ctx, tree, func(key string, _ int32, err error) {
		c.log.Warn("skipping an unreadable command", "record", key, "error", err)
	})
}

// AwaitCommand implements coordination.Cluster.
func (c *cluster) AwaitCommand(ctx context.Context, partition route.Partition, command route.Command) (string, error) {
	session := c.term.Session()
	for {
		changed := make(chan struct{})
		_, _, err := session.Get(ctx, c.cluster.Property(partitionKey(commandsNode, partition)...), func() {
			close(changed)
		})
		if errors.Is(err, helix.ErrNotFound) {
			break
		}
		if err != nil {
			return "", translate(err)
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return "", ctx.Err()
		}
	}

	record, _, err := session.GetRecord(ctx, c.cluster.Property(partitionKey(rejectionsNode, partition)...), nil)
	if errors.Is(err, helix.ErrNotFound) || err == nil && record.Simple[fieldRejected] != command.String() {
		return "", nil
	}
	if err != nil {
		return "", translate(err)
	}
	return record.Simple[fieldReason], nil
}

// commands implements coordination.Commands for one session.
type commands struct {
	*helix.Subtree

	member  *Member
	session *helix.Session
}

func newCommands(m *Member, s *helix.Session) *commands {
	return &commands{
		Subtree: helix.NewSubtree(s, m.cfg.Cluster.Property(propertyNode, commandsNode), 2, m.log),
		member:  m,
		session: s,
	}
}

func (c *commands) path(node string, p route.Partition) string {
	return c.member.cfg.Cluster.Property(partitionKey(node, p)...)
}

// Pending implements coordination.Commands.
func (c *commands) Pending(ctx context.Context) ([]coordination.Command, error) {
	return readCommands(ctx, c.Subtree, c.member.logUnreadable)
}

// readCommands reads the records of the pending commands, and calls skip for each unreadable record.
func readCommands(
	ctx context.Context, tree *helix.Subtree, skip func(key string, version int32, err error),
) ([]coordination.Command, error) {
	if err := tree.Refresh(ctx); err != nil {
		return nil, err
	}
	var pending []coordination.Command
	for key, v := range tree.Records() {
		topic, name, _ := strings.Cut(key, "/")
		p, partitionErr := partitionOf(helix.Partition{Resource: topic, Name: name})
		command, err := route.ReadCommand(v.Record.Simple)
		if err = errors.Join(partitionErr, err); err != nil {
			skip(commandsNode+"/"+key, v.Version, err)
			continue
		}
		pending = append(pending, coordination.Command{Command: command, Partition: p, Version: v.Version})
	}
	return pending, nil
}

// SaveFrom implements coordination.Commands.
func (c *commands) SaveFrom(ctx context.Context, command *coordination.Command, from route.ProducerEpoch) error {
	at := c.path(commandsNode, command.Partition)
	record, _, err := c.session.GetRecord(ctx, at, nil) // read the record first, to keep its other fields
	if err != nil {
		return translate(err)
	}
	route.Command{To: command.To, From: &from}.Write(record.Simple)
	data, err := record.Encode()
	if err != nil {
		return err
	}
	stat, err := c.session.Set(ctx, at, data, command.Version)
	if err != nil {
		return translate(err)
	}
	command.Version = stat.Version
	return nil
}

// Complete implements coordination.Commands.
func (c *commands) Complete(ctx context.Context, command coordination.Command, rejection string) error {
	if rejection != "" { // store the rejection first, because AwaitCommand returns as soon as the command is removed
		at := c.path(rejectionsNode, command.Partition)
		err := c.session.Update(ctx, at, path.Base(at), func(r *helix.Record) error {
			r.Simple[fieldRejected] = command.String()
			r.Simple[fieldReason] = rejection
			return nil
		})
		if err != nil {
			return fmt.Errorf("store the rejection: %w", err)
		}
	}
	return translate(c.session.DeleteUnchanged(ctx, c.path(commandsNode, command.Partition), command.Version))
}
