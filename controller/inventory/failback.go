package inventory

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/controller/metasync"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/kafka/statelog"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/internal/selection"
	"github.com/causeway-mirror/causeway/internal/status"
)

// This file finds out whether the clusters would let a failback mirror from the target to the source. It changes nothing.
//
// A broker logs each request that it denies, and a source may deny these for ever. The probe is therefore not part of a run,
// which every status request can start. That also keeps it from delaying a failover.

const (
	// subjectFailback is the subject of failback_impossible.
	subjectFailback = "failback"
	// probeInterval is the time between two probes. It is minProbeInterval after an error, and after a change of the topics or
	// of the ACLs.
	probeInterval    = 10 * time.Minute
	minProbeInterval = 15 * time.Second
)

// failbackItems returns the item for the obstacles of a failback, if there are any.
func failbackItems(obstacles []string) []status.Condition {
	if len(obstacles) == 0 {
		return nil
	}
	return []status.Condition{status.FailbackImpossible.Of(status.ScopeResource, subjectFailback, strings.Join(obstacles, "; "))}
}

// noteFailbackFacts checks what needs no request, and makes a probe due if the ACLs have changed.
func (j *Job) noteFailbackFacts(f *facts) {
	var refusal []string
	if j.deps.AllowsFailback != nil && len(f.topics) > 0 {
		if err := j.deps.AllowsFailback(f.topics); err != nil {
			refusal = []string{err.Error()}
		}
	}
	acls := map[admin.Binding]int{} // ACL sync copies an ACL, so both clusters can have it
	for _, acl := range slices.Concat(f.source.acls, f.target.acls) {
		acls[acl]++
	}

	j.mu.Lock()
	defer j.mu.Unlock()
	j.failbackRefusal = refusal
	if j.acls != nil && !maps.Equal(acls, j.acls) {
		j.aclsChanged.Store(true)
	}
	j.acls = acls
}

// watchFailback keeps the result of the probe current until ctx ends. A probe that fails keeps the previous result, so that a
// failover still reports it while the source is down.
func (j *Job) watchFailback(ctx context.Context) {
	var next, expires time.Time
	var probed []metasync.Topic
	backoff.Every(ctx, time.Second, func() {
		now := time.Now()
		if now.Before(next) {
			return
		}
		topics, known := j.deps.Topics()
		if !known || !j.aclsChanged.Swap(false) && slices.Equal(topics, probed) && now.Before(expires) {
			return
		}

		limited, cancel := context.WithTimeout(ctx, interval)
		defer cancel()
		obstacles, err := probeFailback(limited, j.cfg, j.deps, topics)
		if len(topics) > 0 {
			next = time.Now().Add(minProbeInterval)
		}
		expires = next
		if err != nil {
			j.deps.Log.Debug("failed to check the way back; retrying", "error", err, "backoff", minProbeInterval)
			return
		}
		probed = topics
		expires = now.Add(probeInterval)
		j.mu.Lock()
		defer j.mu.Unlock()
		j.failbackObstacles = obstacles
	})
}

// probeFailback returns why the clusters would not let the topics be mirrored back. Brokers before Kafka 2.3 do not report the
// operations that a principal may perform on a topic, so those count as allowed.
func probeFailback(ctx context.Context, cfg Config, deps Deps, topics []metasync.Topic) ([]string, error) {
	if len(topics) == 0 {
		return nil, nil
	}
	names := namesOf(topics, sourceName)
	state := cfg.FailbackState
	requested := names
	if state != "" {
		requested = append(slices.Clone(names), state, selection.AlternativeStateName(state))
	}
	source, err := deps.Source.Control.MetadataWithOperations(ctx, requested...)
	if err != nil {
		return nil, err
	}
	canBeTarget := source.CheckTarget() == nil
	if !canBeTarget {
		return []string{deps.Source.Config.Label() + " is older than Kafka 0.11, so it cannot be a target"}, nil
	}
	copies := namesOf(topics, targetName)
	target, err := deps.Target.Control.MetadataWithOperations(ctx, copies...)
	if err != nil {
		return nil, err
	}

	onSource := &probe{cluster: deps.Source, described: source}
	onSource.needTopics(kmsg.ACLOperationWrite, "Write", names)
	onSource.needGroup(ctx, lineage.GroupPrefix+"*")
	if state != "" {
		onSource.needState(ctx, state)
	}
	onTarget := &probe{cluster: deps.Target, described: target}
	onTarget.needTopics(kmsg.ACLOperationRead, "Read", copies)
	return slices.Concat(onSource.obstacles(), onTarget.obstacles()), onSource.err
}

// probe collects the obstacles of a failback on one cluster.
type probe struct {
	cluster   *clients.Set
	described *wire.Metadata

	missing []string // the ACLs
	others  []string
	err     error // the first error that a retry may fix
}

func (p *probe) obstacles() []string {
	if len(p.missing) == 0 {
		return p.others
	}
	id := p.cluster.Config.Identity()
	denial := fmt.Sprintf("%s denies %s to principal %s (see docs/reference/acls.md)",
		id.Cluster, human.And(p.missing), id.Principal)
	return append([]string{denial}, p.others...)
}

// denies reports whether the response shows that an operation on a topic is denied. A broker that reports the operations of a
// topic includes Describe.
func (p *probe) denies(topic string, op kmsg.ACLOperation) bool {
	allowed := p.described.Topics[topic].Operations
	return !allowed.Denies(kmsg.ACLOperationDescribe) && allowed.Denies(op)
}

func (p *probe) needTopics(op kmsg.ACLOperation, opName string, topics []string) {
	denied := slices.DeleteFunc(slices.Clone(topics), func(topic string) bool { return !p.denies(topic, op) })
	if len(denied) == 0 {
		return
	}
	text := cluster.TopicACL(opName, denied[0]).String()
	if len(denied) > 1 {
		text += " (and " + human.Plural(len(denied)-1, "other topic") + ")"
	}
	p.missing = append(p.missing, text)
}

func (p *probe) needGroup(ctx context.Context, group string) {
	denied, err := p.cluster.Control.DeniesGroupRead(ctx, group)
	if !errclass.DeniedOrUnsupported(err) {
		p.err = cmp.Or(p.err, err)
	}
	if denied {
		p.missing = append(p.missing, cluster.GroupACL("Read", group).String())
	}
}

// needState checks the state topic, and the group that has the topic's default name.
func (p *probe) needState(ctx context.Context, defaultName string) {
	p.needGroup(ctx, defaultName)
	name, findErr := statelog.Find(defaultName, statelog.InMetadata(p.described))
	if errclass.Of(findErr) == errclass.Authorization {
		p.missing = append(p.missing, cluster.TopicACL("Describe", name).String())
		return
	}
	p.needTopics(kmsg.ACLOperationRead, "Read", []string{name})
	p.needTopics(kmsg.ACLOperationWrite, "Write", []string{name})

	var err error
	switch {
	case findErr == nil:
		err = statelog.CheckTopic(ctx, p.cluster.Admin, name, len(p.described.Topics[name].Partitions))
	case errors.Is(findErr, kerr.UnknownTopicOrPartition) && p.denies(name, kmsg.ACLOperationCreate):
		// Create on the cluster resource is enough, and only a request that the broker validates shows that.
		err = p.cluster.Admin.TryTopics(ctx, statelog.Config{Topic: name}.Spec(1))[name]
	}
	if errors.Is(err, statelog.ErrUnsafe) || errclass.Of(err) == errclass.Authorization {
		p.others = append(p.others, fmt.Sprintf("topic %s cannot hold the state: %v", name, err))
	} else if errclass.Of(err) != errclass.Invalid {
		p.err = cmp.Or(p.err, err)
	}
}
