package mirrored

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/controller/boundary"
	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/controller/metasync"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/controller/reports"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/selection"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// Mapping is the topic mapping of a direction.
type Mapping interface {
	// TargetName returns the name of a source topic on the target.
	TargetName(topic string) string
	// Sources returns the source topics that get a target name literally, and those that get it from a template.
	Sources(target string) (named, derived []string)
	// Listed returns the source topics that the rules or the mapping file list by name.
	Listed() []string
	// RenamesByPattern reports whether a rule renames topics that it does not list.
	RenamesByPattern() bool
	// Describe describes a source topic. Its target is empty if the topic has no valid mapping.
	Describe(topic string, partitions int32) metasync.Topic
}

// Patterns is the part of route.topics that selects topics.
type Patterns struct {
	Include, Exclude []string
	Reversed         bool // the patterns match the names on the target
}

// Store reads the stored checkpoints.
type Store interface {
	boundary.CheckpointStore
	Inventory(ctx context.Context) (offsets.Inventory, error)
}

// Deps are the dependencies of Topics.
type Deps struct {
	Term    controller.CurrentTerm
	Workers *reports.Poller
	// Store is needed only for ForCutover and LostPromotions.
	Store Store
	// Mapping is nil if only the workers know the mapping.
	Mapping Mapping
	// Patterns returns the patterns after the latest reload.
	Patterns func() Patterns
	// Permit returns an error if the configuration does not allow copying a source topic to a target topic.
	Permit func(topic, target string) error
	// Copying returns the facts about a source topic that follow from the configuration. It also works without Mapping.
	Copying func(topic string) route.Copying
	// MayMergePartitions is true if the workers also copy to a target topic that has fewer partitions than its source.
	MayMergePartitions bool
	// Reloads returns a number that grows after each change of Mapping, Permit or Copying.
	Reloads func() uint64
}

// Topics describes the topics of one direction. It is safe for concurrent use. Only the leader knows any topics.
type Topics struct {
	deps     Deps
	copied   listing[[]metasync.Topic]
	byName   listing[map[string]groupsync.Topic]
	assigned listing[map[string]observe.Topic]
	copyOnly listing[copyOnlyTopics]
	stored   atomic.Pointer[storedFacts] // never nil
}

// New returns the Topics of a direction.
func New(deps Deps) *Topics {
	topics := &Topics{deps: deps}
	topics.stored.Store(&storedFacts{})
	return topics
}

// TargetName returns a topic's name on the target, or "" if only the workers know it.
func (t *Topics) TargetName(topic string) string {
	if t.deps.Mapping == nil {
		return ""
	}
	return t.deps.Mapping.TargetName(topic)
}

// Ambiguous reports whether discovery would give the target name of a source topic to another source topic as well.
func (t *Topics) Ambiguous(topic string) bool {
	term, err := t.deps.Term()
	if err != nil || t.deps.Mapping == nil {
		return false
	}
	_, derived := t.deps.Mapping.Sources(t.TargetName(topic))
	return slices.ContainsFunc(derived, func(other string) bool { return other != topic && term.Selection.WouldMirror(other) })
}

// CheckMapping returns an error unless the route gives a source topic the target topic that stored state claims.
func (t *Topics) CheckMapping(topic, target string) error {
	if own := t.TargetName(topic); t.deps.Mapping != nil && own != target {
		return fmt.Errorf("topic %s is stored with the target topic %s, but the route maps it to %q", topic, target, own)
	}
	return nil
}

// Excluded lists the topics that discovery skips, and the assigned topics that the workers do not copy.
func (t *Topics) Excluded() []status.Excluded {
	reasons := t.exclusions()
	out := make([]status.Excluded, 0, len(reasons))
	for _, topic := range slices.Sorted(maps.Keys(reasons)) {
		out = append(out, status.Excluded{Topic: topic, Reason: reasons[topic]})
	}
	return out
}

// exclusions returns the reasons of Excluded by topic.
func (t *Topics) exclusions() map[string]string {
	reasons := t.deps.Workers.Excluded()
	if term, err := t.deps.Term(); err == nil {
		maps.Copy(reasons, term.Selection.Excluded())
	}
	return reasons
}

// Stopped lists the topics that a cutover, a rebuild or an operator has stopped. The target may still have their copies.
func (t *Topics) Stopped() []string {
	term, err := t.deps.Term()
	if err != nil {
		return nil
	}
	return slices.Sorted(maps.Keys(term.State().Excluded))
}

// Copied lists the mirrored topics. It omits the topics that the workers do not copy, for example because of a
// replication loop.
func (t *Topics) Copied() []metasync.Topic {
	term, err := t.deps.Term()
	if err != nil {
		return nil
	}
	now := t.inputsOf(term)
	now.excluded = t.exclusions()
	return slices.Clone(t.copied.get(now, func() []metasync.Topic { return t.describeCopied(&now) }))
}

// CopiedByName is like Copied, with only the targets and the partition counts. The caller must not change the result.
func (t *Topics) CopiedByName() map[string]groupsync.Topic {
	term, err := t.deps.Term()
	if err != nil {
		return nil
	}
	now := t.inputsOf(term)
	now.excluded = t.exclusions()
	return t.byName.get(now, func() map[string]groupsync.Topic {
		copied := t.copied.get(now, func() []metasync.Topic { return t.describeCopied(&now) })
		topics := make(map[string]groupsync.Topic, len(copied))
		for _, topic := range copied {
			topics[topic.Source] = groupsync.Topic{Target: topic.Target, Partitions: topic.Partitions}
		}
		return topics
	})
}

func (t *Topics) inputsOf(term *controller.Term) inputs {
	return inputs{state: term.State(), polled: t.deps.Workers.Polled(), reloads: t.deps.Reloads()}
}

func (t *Topics) describeCopied(now *inputs) (topics []metasync.Topic) {
	for _, name := range now.state.TopicNames() {
		topic := metasync.Topic{Source: name, Partitions: now.state.Topics[name].Partitions}
		if t.deps.Mapping != nil {
			topic = t.deps.Mapping.Describe(name, topic.Partitions)
		}
		if topic.Target == "" {
			topic.Target = now.polled.TargetName(name)
		}

		_, skipped := now.excluded[name]
		if topic.Target != "" && !skipped && t.deps.Permit(name, topic.Target) == nil {
			topics = append(topics, topic)
		}
	}
	return topics
}

// Selected returns the target names of those of the source topics that are mirrored, or that discovery would add.
func (t *Topics) Selected(names []string) map[string]string {
	selected := map[string]string{}
	term, err := t.deps.Term()
	if err != nil {
		return selected
	}

	excluded := term.Selection.Excluded()
	state := term.State()
	for _, name := range names {
		_, assigned := state.Topics[name]
		if assigned || term.Selection.WouldMirror(name) && excluded[name] == "" {
			selected[name] = t.TargetName(name)
		}
	}
	for name := range t.deps.Workers.Excluded() {
		delete(selected, name)
	}
	return selected
}

// ForGroupSync describes those of the named source topics whose committed offsets group sync may translate.
func (t *Topics) ForGroupSync(names []string, stopped map[string]bool) map[string]groupsync.Topic {
	term, err := t.deps.Term()
	if err != nil {
		return nil
	}
	discovered := term.Selection.Discovered()
	state := term.State()
	known := t.deps.Workers.Current()
	copyOnly := t.listCopyOnly()

	topics := make(map[string]groupsync.Topic, len(names))
	for _, name := range names {
		// Until the source has responded, the assignment may lack topics whose checkpoints are still valid.
		assigned, mirrored := state.Topics[name]
		if !mirrored && !stopped[name] && (discovered || !term.Selection.WouldMirror(name)) {
			continue
		}

		topic := groupsync.Topic{
			Target:     cmp.Or(known.TargetName(name), t.TargetName(name)),
			Partitions: assigned.Partitions,
			Suspended:  map[int32]string{},
			Modulo:     t.deps.MayMergePartitions,
			CopyOnly:   copyOnly.reasons[name] != "" || t.CopyOnlyByConfig(name) != "",
		}
		if t.deps.Permit(name, topic.Target) != nil {
			continue
		}
		topic.Shared = t.otherWriters(name, topic.Target, copyOnly)

		for n := range assigned.Partitions {
			p := known.Partition(assigned.Owner(n), route.Partition{Topic: name, Partition: n})
			if p != nil && p.OffsetMapRisk() != nil {
				topic.Suspended[n] = p.OffsetMapRisk().String()
			}
		}
		topics[name] = topic
	}
	return topics
}

// ForCutover returns the standby topics. While the source is down, that includes the topics that only have checkpoints.
func (t *Topics) ForCutover(ctx context.Context) (map[string]observe.Topic, error) {
	term, err := t.deps.Term()
	if err != nil {
		return nil, err
	}

	discovered := term.Selection.Discovered()
	now := t.inputsOf(term)
	topics := maps.Clone(t.describeAssigned(now))
	unassigned := map[string]observe.Topic{}
	if !discovered { // without the source, the assignment may lack topics that have checkpoints
		stored, err := t.deps.Store.Inventory(ctx)
		if err != nil {
			return nil, fmt.Errorf("list the checkpoints: %w", err)
		}
		for _, p := range stored.Partitions {
			if p.Partition >= topics[p.Topic].Partitions && term.Selection.WouldMirror(p.Topic) {
				topics[p.Topic] = t.describe(now, p.Topic, p.Partition+1)
				unassigned[p.Topic] = topics[p.Topic]
			}
		}
	}

	merging, err := t.readMerging(ctx, topics, now)
	if err != nil {
		return nil, err
	}
	facts := t.keep(&storedFacts{unassigned: unassigned, merging: merging})
	for name := range t.classify(now, facts).reasons {
		delete(topics, name)
	}
	return topics, nil
}

// describeAssigned returns the topics of the assignment. The caller must not change the result.
func (t *Topics) describeAssigned(now inputs) map[string]observe.Topic {
	return t.assigned.get(now, func() map[string]observe.Topic {
		assigned := make(map[string]observe.Topic, len(now.state.Topics))
		for name, topic := range now.state.Topics {
			assigned[name] = t.describe(now, name, topic.Partitions)
		}
		return assigned
	})
}

func (t *Topics) describe(now inputs, name string, partitions int32) observe.Topic {
	target := now.polled.TargetName(name)
	if target == "" {
		target = t.TargetName(name)
	}
	return observe.Topic{Target: target, Partitions: partitions}
}

// LostPromotions returns the stopped topics that have checkpoints, and whose promotion only the lineage records show.
func (t *Topics) LostPromotions(ctx context.Context) (map[string]observe.Topic, error) {
	topics := map[string]observe.Topic{}
	term, err := t.deps.Term()
	if err != nil || len(term.Promotions.OnlyInLineage()) == 0 {
		return topics, err
	}
	stored, err := t.deps.Store.Inventory(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the checkpoints: %w", err)
	}

	// A failback would copy a partition without a checkpoint back in full. The count therefore ends before that
	// partition.
	for _, p := range slices.SortedFunc(slices.Values(stored.Partitions), route.Partition.Compare) {
		if term.Promotions.OnlyInLineage()[p.Topic] && p.Partition == topics[p.Topic].Partitions {
			topics[p.Topic] = observe.Topic{Target: t.TargetName(p.Topic), Partitions: p.Partition + 1}
		}
	}
	return topics, nil
}

// CheckStopped returns an error while a worker may still write one of the topics. Poll the workers first.
func (t *Topics) CheckStopped(topics []string) error {
	term, err := t.deps.Term()
	if err != nil {
		return err
	}

	state := term.State()
	stopped := map[string]bool{}
	for _, name := range topics {
		stopped[name] = true
		for _, workers := range state.Views[name] {
			for id, partitionState := range workers {
				if partitionState == coordination.Online {
					return fmt.Errorf("worker %s has not stopped topic %s yet", id, name)
				}
			}
		}
	}

	for id, r := range t.deps.Workers.Current().ByWorker {
		if r.Failed { // the coordination backend removes the worker when its session expires
			return fmt.Errorf("worker %s does not respond, so it may still be writing", id)
		}
		if i := slices.IndexFunc(r.Partitions, func(p *status.Partition) bool { return stopped[p.Topic] }); i >= 0 {
			return fmt.Errorf("worker %s has not stopped topic %s yet", id, r.Partitions[i].Topic)
		}
	}
	return nil
}

// MayDiscover returns a function that reports whether discovery may select a topic whose target topic has a prefix. If
// that is unknown, the function returns true. discovers is false after a cutover of the whole route. The topics in
// promoting are not discovered again.
func (t *Topics) MayDiscover(discovers bool, promoting []metasync.Topic) func(prefix string) bool {
	term, err := t.deps.Term()
	if err != nil || t.deps.Mapping == nil {
		return func(string) bool { return true }
	}
	if !discovers {
		return func(string) bool { return false }
	}

	if t.deps.Mapping.RenamesByPattern() { // the include patterns then do not show how the target names start
		return func(string) bool { return true }
	}

	patterns := t.deps.Patterns()
	rename := t.TargetName
	if patterns.Reversed {
		rename = func(name string) string { return name }
	}
	var targets []string
	for _, name := range selection.Literals(patterns.Include) {
		targets = append(targets, rename(name))
	}
	for _, name := range t.deps.Mapping.Listed() {
		targets = append(targets, t.TargetName(name))
	}
	named := map[string]bool{} // the target topics of the names in the configuration
	for _, target := range targets {
		literal, derived := t.deps.Mapping.Sources(target)
		named[target] = slices.ContainsFunc(append(literal, derived...), term.Selection.WouldMirror)
	}
	for _, topic := range promoting {
		delete(named, topic.Target)
	}

	return func(prefix string) bool {
		for name, selected := range named {
			if selected && strings.HasPrefix(name, prefix) {
				return true
			}
		}
		return selection.MayMatch(patterns.Include, patterns.Exclude, rename, prefix)
	}
}
