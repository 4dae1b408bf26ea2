package topics

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/kafka/provision"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
	"github.com/causeway-mirror/causeway/offsets"
)

// Config configures a Manager.
type Config struct {
	Create            bool               // create missing topics
	AddPartitions     bool               // add missing partitions to existing topics
	ReplicationFactor int16              // replication factor of created topics; see Topic
	Policy            topicconfig.Policy // Deps.Handler supplies its Rules
	Selection         lineage.Selection  // the source topics that the route selects by name
	RequestTimeout    time.Duration
	DropLoops         bool     // the route has `loops: drop`
	TargetBootstrap   []string // for the commands in messages
}

// Deps are the clients that a Manager uses. The caller closes them.
type Deps struct {
	Log                      hclog.Logger
	Events                   *events.Log
	Handler                  *handler.Handler
	Store                    offsets.DocumentStore
	Source, Target           *wire.Client
	SourceAdmin, TargetAdmin *admin.Client
	Lineage                  lineage.Store // of the target
}

// Manager manages the target topics of one route on one worker. It is safe for concurrent use.
type Manager struct {
	cfg       Config
	deps      Deps
	selection atomic.Pointer[lineage.Selection] // the current topic selection; used instead of cfg.Selection

	mu            sync.Mutex // guards the maps, whose string keys are target topics
	cache         map[string]*cachedTopic
	tracked       map[route.Partition]string // the target topic of each source partition; see Track
	trackedCounts map[string]int
	unconfirmed   map[string]int32 // the partition count before a CreatePartitions request with an unknown outcome

	deadLetterTopics map[string]route.TopicID // the topics that checkDeadLetterTopic has accepted
}

// NewManager returns a Manager. It does no I/O.
func NewManager(cfg Config, deps Deps) *Manager {
	m := &Manager{
		cfg:           cfg,
		deps:          deps,
		cache:         map[string]*cachedTopic{},
		tracked:       map[route.Partition]string{},
		trackedCounts: map[string]int{},
		unconfirmed:   map[string]int32{},

		deadLetterTopics: map[string]route.TopicID{},
	}
	m.cfg.Policy.Rules = deps.Handler.Configs
	m.SetSelection(&cfg.Selection)
	return m
}

// SetSelection replaces Config.Selection.
func (m *Manager) SetSelection(s *lineage.Selection) { m.selection.Store(s) }

// Provision creates the missing target topics with one request. With Config.AddPartitions, it adds partitions to target
// topics that have fewer than their source topic. It returns the errors by source topic, and whether the target's
// metadata has changed.
func (m *Manager) Provision(
	ctx context.Context, pairs []*Pair, target *wire.Metadata,
) (failed map[string]error, changed bool) {
	failed = map[string]error{}
	missing := Groups{}
	for _, p := range pairs {
		want := int32(len(p.Source.Partitions))
		name := p.Mapping.Target
		switch have := int32(len(target.Topics[name].Partitions)); {
		case have >= want:
			m.confirmGrowth(ctx, p.Mapping, have)
		case have == 0 && !m.cfg.Create:
			failed[p.Mapping.Source] = status.ConfigurationInvalid.Haltf(
				"target topic %s: does not exist, and create-topics is false", name,
			)
		case have == 0:
			missing[name] = append(missing[name], p.Mapping.Source)
		case m.cfg.AddPartitions: // if that fails, the topic can still start if its partition mapping allows that
			p.growErr = m.addPartitions(ctx, p.Mapping, have, want)
			changed = changed || p.growErr == nil
		}
	}

	notCreated := m.createTargets(ctx, missing)
	for name, err := range notCreated {
		for _, source := range missing[name] {
			failed[source] = creationError(err)
		}
	}
	return failed, changed || len(notCreated) < len(missing)
}

// createTargets creates target topics with the configs of their source topics, and returns the errors by target topic.
func (m *Manager) createTargets(ctx context.Context, groups Groups) map[string]error {
	if len(groups) == 0 {
		return nil
	}
	describing, cancel := context.WithTimeout(ctx, m.cfg.RequestTimeout)
	defer cancel()
	failed := map[string]error{}
	var specs []Topic
	sets := m.describeSources(describing, groups)
	for target, sources := range sets {
		if errors.Is(sources.err, errclass.ErrUnsupported) { // unlike a missing ACL, an operator cannot fix this
			sources = m.assumeUnknownConfigs(target, sources)
		}
		topic := Topic{Name: target, Sources: sources.topics, Policy: sources.policy, SourceReplicas: sources.replicas}
		topic.ReplicationFactor = m.replicationFactor(groups[target][0])
		for _, s := range sources.topics {
			topic.Partitions = max(topic.Partitions, s.Partitions)
		}
		switch {
		case sources.err != nil:
			failed[target] = fmt.Errorf("topic %s needs the configs of its source topic, or must be created manually: %w",
				target, sources.err)
		case topic.Partitions == 0:
			failed[target] = errors.New("the source topic no longer has partitions")
		default:
			specs = append(specs, topic)
		}
	}

	if len(specs) == 0 {
		return failed
	}

	deviations, err := m.restoreOriginals(describing, specs, sets)
	if err != nil {
		for _, spec := range specs {
			failed[spec.Name] = err
		}
		return failed
	}

	record := func(ctx context.Context, specs []admin.TopicSpec) error { return m.recordCreation(ctx, specs, sets) }
	results := m.create(ctx, specs, groups, record)
	for name, result := range results {
		if result.Err != nil {
			failed[name] = result.Err
		}
	}
	m.confirmCreation(ctx, results)
	m.reportDeviations(ctx, deviations, groups, failed)
	return failed
}

// replicationFactor returns Topic.ReplicationFactor for the target topic of a source topic.
func (m *Manager) replicationFactor(source string) int16 {
	topic, _ := m.deps.Handler.Topic(source) // the topic is known to have a target topic
	return cmp.Or(topic.ReplicationFactor, m.cfg.ReplicationFactor)
}

// create creates topics, and reports the configs that the target has not applied. beforeCreate may be nil.
func (m *Manager) create(
	ctx context.Context, specs []Topic, groups Groups, beforeCreate func(context.Context, []admin.TopicSpec) error,
) map[string]provision.Result {
	// The ACL for this request is optional; the Creator also works without the broker defaults.
	broker, _ := m.deps.TargetAdmin.BrokerConfig(ctx)
	creator := Creator{
		Writer:          provision.Writer{Admin: m.deps.TargetAdmin, Defaults: topicconfig.BrokerDefaults(broker), BeforeCreate: beforeCreate},
		DefaultReplicas: m.deps.TargetAdmin.DefaultReplicas(ctx, specs[0].Name, broker),
	}
	results := creator.Create(ctx, specs)
	m.storeEvents(ctx, notAppliedEvents(specs, results, groups))
	return results
}

// notAppliedEvents returns one event for all created topics that have the same differences. If config sync is enabled, it
// reports the configs that the target lists or a rule sets, so the events have only the others.
func notAppliedEvents(specs []Topic, results map[string]provision.Result, groups Groups) (reports []events.Event) {
	byDifferences := map[string][]string{}
	isConflict := map[string]bool{} // by the same key
	for _, spec := range specs {
		result := results[spec.Name]
		byRule := func(d provision.Difference) bool { return spec.Policy.Overrides[d.Key] != "" }
		needsCorrection := func(d provision.Difference) bool { return byRule(d) || slices.Contains(spec.Required, d.Key) }
		differences := slices.DeleteFunc(slices.Clone(result.Differences), func(d provision.Difference) bool {
			return spec.Policy.Enabled && (result.Effective[d.Key] != "" || byRule(d))
		})
		if result.Created && len(differences) > 0 {
			text := provision.Describe(differences)
			byDifferences[text] = append(byDifferences[text], spec.Name)
			isConflict[text] = isConflict[text] || slices.ContainsFunc(differences, needsCorrection)
		}
	}

	for text, names := range byDifferences {
		first := slices.Min(names)
		report := events.OfUnappliedConfig(groups[first][0]).
			Because(fmt.Sprintf("created target topic %s without %s", human.AndMore(first, len(names)-1), text))
		if isConflict[text] {
			report = conflictEvent(report.Topic, report.Message, report.Reason)
		}
		reports = append(reports, report)
	}
	return reports
}

// creationError wraps a CreateTopics error. The partition halts if the error is permanent, for example a name
// collision.
func creationError(cause error) error {
	err := fmt.Errorf("create target topic: %w", cause)
	if rejected(cause) {
		return status.ConfigurationInvalid.Halt(err)
	}
	return err
}

// rejected reports whether a request fails until an operator changes something, such as an ACL.
func rejected(err error) bool {
	class := errclass.Of(err)
	return class == errclass.Authorization || class == errclass.Invalid
}

// retriable reports whether a request may succeed in a moment. NotFound counts, because a broker learns of a new topic
// a little later than its controller.
func retriable(err error) bool {
	class := errclass.Of(err)
	return err != nil && (class == errclass.Unreachable || class == errclass.NotFound || class == errclass.Authentication)
}

// Describe fills in each pair's target metadata and configs, and maps its source partitions to target partitions. It
// returns the errors of single pairs by source topic. The second error applies to all pairs.
//
// If the target denies DescribeConfigs, the pair has no configs. The worker then learns the size limits from rejected
// batches. If DescribeConfigs fails with a retriable error, Describe returns that error for the pair. Otherwise the
// partitions would use wrong settings until the next periodic check.
func (m *Manager) Describe(ctx context.Context, pairs []*Pair, target *wire.Metadata) (map[string]error, error) {
	// Request configs only for topics that exist. The call returns one error for all topics. A missing topic would make
	// that error retriable, even for topics that only lack the DescribeConfigs ACL.
	var existing []string
	for _, p := range pairs {
		p.Target = target.Topics[p.Mapping.Target]
		if len(p.Target.Partitions) > 0 {
			existing = append(existing, p.Mapping.Target)
		}
	}

	slices.Sort(existing)
	configs, configErr := m.deps.TargetAdmin.TopicConfigs(ctx, slices.Compact(existing)...)
	if configErr != nil && !retriable(configErr) {
		m.deps.Log.Warn("failed to read the configs of target topics", "error", configErr)
	}
	expiration, err := m.idExpiration(ctx)
	if err != nil {
		return nil, err
	}

	if err = m.findMerged(ctx, pairs); err != nil {
		return nil, err
	}

	noZstd := m.noZstd(ctx, target)
	failed := map[string]error{}
	for _, p := range pairs {
		p.Configs = configs[p.Mapping.Target]
		p.IDExpiration = expiration
		p.NoZstd = noZstd
		if err := m.align(p); err != nil {
			failed[p.Mapping.Source] = err
		} else if p.Configs == nil && retriable(configErr) {
			failed[p.Mapping.Source] = fmt.Errorf("target: %w", configErr)
		}
	}
	return failed, nil
}

func (m *Manager) align(p *Pair) (err error) {
	if len(p.Target.Partitions) == 0 {
		return fmt.Errorf("target topic %s: %w", p.Mapping.Target, cmp.Or(p.Target.Err, ErrUnknown))
	}
	p.Alignment, err = m.deps.Handler.Align(p.Mapping.Source, int32(len(p.Source.Partitions)),
		int32(len(p.Target.Partitions)))
	switch {
	case err == nil:
		return nil
	case rejected(p.growErr):
		return status.ConfigurationInvalid.Haltf("%w; adding partitions failed: %w", err, p.growErr)
	case p.growErr != nil: // for example, the controller is being restarted
		return fmt.Errorf("add partitions to the target topic: %w", p.growErr)
	}
	return status.ConfigurationInvalid.Halt(err)
}

// noZstd reports whether the target's brokers lack Produce v7, the first version that may carry zstd (KIP-110).
func (m *Manager) noZstd(ctx context.Context, target *wire.Metadata) bool {
	const produce, zstdVersion = 0, 7
	for id := range target.Brokers {
		if conn, err := m.deps.Target.Dial(ctx, id); err == nil {
			newest := conn.MaxVersion(produce)
			conn.Close()
			return newest < zstdVersion
		}
	}
	return false
}

// idExpiration returns the target's producer.id.expiration.ms, or Kafka's default if the target denies the request.
func (m *Manager) idExpiration(ctx context.Context) (time.Duration, error) {
	config, err := m.deps.TargetAdmin.BrokerConfig(ctx)
	if retriable(err) || errors.Is(err, context.Canceled) {
		return 0, err
	}
	if err != nil {
		// Many hosted services deny the request, and `causeway check` reports that.
		m.deps.Log.Debug("failed to read the target's broker config", "error", err)
	} else if ms, err := strconv.ParseInt(config["producer.id.expiration.ms"], 10, 64); err == nil && ms > 0 {
		return time.Duration(ms) * time.Millisecond, nil
	}
	return 24 * time.Hour, nil
}

// Pair is a source topic and its target topic during one attempt to start partitions. The caller sets Mapping and
// Source. Manager.Describe sets the other fields, which do not change afterwards.
type Pair struct {
	Mapping        handler.Topic
	Source, Target wire.TopicMetadata
	Alignment      handler.Alignment
	// Configs are the configs of the target topic. They are nil if the target denies DescribeConfigs.
	Configs map[string]string
	// IDExpiration is the target's producer.id.expiration.ms.
	IDExpiration time.Duration
	// NoZstd is set if the target's brokers are too old for zstd.
	NoZstd bool
	// Provenance is nil without `loops: drop`. Otherwise Mapping.Records includes it.
	Provenance *handler.Provenance

	merged  bool  // another source topic has the same target topic; see findMerged
	growErr error // why partitions could not be added to the target topic
}

// TargetOf returns the target partition of a source partition.
func (p *Pair) TargetOf(source route.Partition) route.Partition {
	number, _ := p.Alignment.Target(source.Partition)
	return route.Partition{Topic: p.Mapping.Target, Partition: number}
}

// CanKeepOffsets reports whether a source partition is the only one that is copied into its target partition now.
func (p *Pair) CanKeepOffsets(source route.Partition) bool {
	return !p.merged && !p.Alignment.Counts.Merges(source.Partition)
}

// MergesTarget reports whether other source partitions may be copied into the same target partition, now or later.
func (p *Pair) MergesTarget(source route.Partition) bool {
	_, merged := p.Alignment.Target(source.Partition)
	return merged
}

// Groups maps a target topic to the source topics that this worker mirrors into it.
type Groups map[string][]string

// ErrUnknown means that a metadata response has neither partitions nor an error for a topic.
var ErrUnknown = errors.New("does not exist, or the principal may not describe it")

// Leader returns the leader of a partition. The error is a *status.HaltError if the topic has no such partition.
func Leader(topic wire.TopicMetadata, p route.Partition) (int32, error) {
	for i := range topic.Partitions {
		if q := &topic.Partitions[i]; q.Partition == p.Partition {
			if q.Leader < 0 {
				return 0, fmt.Errorf("%s has no leader", p)
			}
			return q.Leader, nil
		}
	}
	return 0, status.PartitionHalted.Haltf("partition %s does not exist: the topic has %d partitions",
		p, len(topic.Partitions))
}
