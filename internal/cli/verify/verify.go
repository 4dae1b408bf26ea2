package verify

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/controller/gaps"
	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/selection"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
	"github.com/causeway-mirror/causeway/offsets"
)

// maxConcurrentPartitions is how many partitions are read at the same time.
const maxConcurrentPartitions = 4

// A comparison restarts with new offsets if records are deleted before it reads them, for example because the mirror
// purges the copy of a repartition topic. A long comparison does not restart, because retention would probably
// interrupt it again.
const (
	maxRestarts   = 2
	restartWindow = time.Minute
)

// Config describes one comparison of two clusters.
type Config struct {
	// File is the validated configuration of the mirror.
	Route   *config.Route
	Timeout time.Duration // how long to wait for a record that is missing on the target
	Sample  float64       // the fraction of each topic's partitions to compare, in (0, 1]
	// Checkpoints loads the offsets at which the comparison starts. If it is nil, whole logs are compared.
	Checkpoints func(ctx context.Context, parts []route.Partition) (map[route.Partition]offsets.Checkpoint, error)
	// Since starts the comparison of each partition at the first source record whose timestamp is not earlier, unless
	// it is zero.
	Since time.Time
	// MirrorStart starts the comparison of each partition at the original of the target's first record.
	MirrorStart bool
	// Narrowed is true if flags have replaced the topic patterns of Route, so the route may also mirror other topics.
	Narrowed bool
	// OnlyPatterns omits the topics of Promotions that the include patterns of Route do not select.
	OnlyPatterns bool
	// Reversed is true if the route now mirrors from the target of File to its source. The comparison keeps the
	// direction of File.
	Reversed bool
	// Promotions has the topics of the running mirror, and replaces Reversed for them. Its keys are the source topics of File.
	Promotions map[string]Promotion
	// FailedBack lists the topics that a cutover has reversed, by their names on either cluster.
	FailedBack []string
	// Deleted lists the source topics of File that were deleted on their active cluster. Their copies are not compared.
	Deleted []string
	// Originals has the standby settings of the topics that were failed back. Its keys are the target topics of File.
	Originals map[string]topicconfig.Original
	Gaps      []gaps.Gap // the known gaps of the route
	// GapsUnknown is the reason why Gaps could not be read, or "".
	GapsUnknown string
}

// Promotion is the result of the latest cutover of a topic.
type Promotion struct {
	Reversed bool // see Config.Reversed
	// Offsets holds the cutover offsets, by partition of the cluster that the route has written to. Later records there
	// are from applications, and are not compared. It is nil if the topic is mirrored again.
	Offsets map[int32]route.Offset
}

// verification is one run of a comparison.
type verification struct {
	Config

	topics    config.Filter
	handler   *handler.Handler
	committed bool // the route mirrors only committed records
}

// Result is the result of a comparison.
type Result struct {
	Equal      bool   `json:"equal"`
	Topics     int    `json:"topics"`
	Partitions int    `json:"partitions"`
	Skipped    int    `json:"skipped_partitions"` // partitions skipped because of --sample
	Records    int64  `json:"records"`
	Bytes      int64  `json:"bytes"`
	Older      int64  `json:"older_on_target"`   // records that only the target has, because the source has deleted them
	Expired    int64  `json:"expired_on_target"` // records missing on the target, but tolerated because the source may delete them too
	Tables     int    `json:"table_partitions"`  // compacted partitions, compared by the latest record per key
	Difference string `json:"first_difference"`
	// BeforeStart lists the source offsets that were not compared, because they precede the start of the comparison.
	BeforeStart []Range `json:"before_start,omitempty"`
	// Gaps lists the known gaps of the compared partitions. They are differences only in a compacted partition.
	Gaps []gaps.Gap `json:"known_gaps,omitempty"`
	// Unchecked counts the records of inexact gaps for which no copy was confirmed. In a compacted partition, it counts
	// the differing keys whose latest record follows a cutover.
	Unchecked int64 `json:"unchecked,omitempty"`
	// GapsUnknown is the reason why the comparison did not have the known gaps.
	GapsUnknown string `json:"known_gaps_unknown,omitempty"`
	// IdenticalOffsets is set with route.preserve_offsets if every compared record has the same offset on both clusters.
	IdenticalOffsets bool `json:"identical_offsets,omitempty"`
	// NotCompared lists the topics and partitions that could not be compared, each with a reason. Equal is false if
	// there are any.
	NotCompared []string `json:"not_compared"`
	// AtRisk describes the target topics that delete data earlier than their source. Equal is false if there are any.
	AtRisk []string `json:"at_risk,omitempty"`
	// Warnings lists the configured topic names and patterns that are ignored or match no source topic, and why
	// Difference may be harmless.
	Warnings []string `json:"warnings,omitempty"`

	shifted string   // the first record with different offsets; reported only if the records are equal
	absent  []string // topics missing on the target; reported only if no other difference is found
}

// String returns the result as one line.
func (v Result) String() string {
	text := ""
	switch {
	case v.Difference != "" && v.GapsUnknown != "":
		text = "different: " + v.Difference + "; this may be a known gap, but " + v.GapsUnknown
	case v.Difference != "":
		text = "different: " + v.Difference
	case v.Equal:
		text = "equal"
		if len(v.Gaps) > 0 {
			text += " apart from " + human.Plural(len(v.Gaps), "known gap")
		}
		if v.IdenticalOffsets {
			text += ", with identical offsets"
		}
		return text + ": " + v.compared()
	}

	if len(v.NotCompared) > 0 {
		text = strings.TrimPrefix(text+"; not compared: "+strings.Join(v.NotCompared, "; "), "; ")
	}
	if len(v.AtRisk) > 0 {
		text = strings.TrimPrefix(text+"; at risk: "+strings.Join(v.AtRisk, "; "), "; ")
	}
	if v.Difference == "" && v.Partitions > 0 {
		text += "; otherwise equal: " + v.compared()
	}
	return text
}

// compared summarizes the records that were equal.
func (v Result) compared() string {
	text := fmt.Sprintf("%s in %s of %s", human.Plural(v.Records, "record"), human.Plural(v.Partitions, "partition"),
		human.Plural(v.Topics, "topic"))
	if v.Older > 0 {
		text += fmt.Sprintf(", plus %s older records that the source has already deleted", human.Count(v.Older))
	}
	if v.Expired > 0 {
		text += fmt.Sprintf("; the target has deleted %s past the source's retention", human.Plural(v.Expired, "record"))
	}
	if v.Tables > 0 {
		text += fmt.Sprintf("; %s compared by the latest value of each key",
			human.Plural(v.Tables, "compacted partition"))
	}
	if v.Unchecked > 0 {
		text += fmt.Sprintf("; %s in known gaps or after a cutover could not be checked",
			human.Plural(v.Unchecked, "record"))
	}
	if len(v.BeforeStart) > 0 {
		text += fmt.Sprintf("; the start of %s was not compared", human.Plural(len(v.BeforeStart), "partition"))
	}
	if v.Skipped > 0 {
		text += fmt.Sprintf("; %d more partitions were skipped by --sample", v.Skipped)
	}
	return text
}

// Run compares the selected topics and stops at the first difference. An error means that the topics could not be
// compared. The result's Warnings are set even after an error.
func Run(ctx context.Context, cfg Config) (Result, error) {
	r := cfg.Route
	topics, filterErr := cfg.Route.Filter()
	h, handlerErr := handler.New(r.Topics.Config, r.Source.Name, r.Target.Name)
	if err := errors.Join(filterErr, handlerErr); err != nil {
		return Result{}, err
	}
	v := &verification{Config: cfg, topics: topics, handler: h, committed: r.Isolation == "read_committed"}
	start := time.Now()
	found, err := v.run(ctx)
	for n := 0; errors.Is(err, errOutOfRange) && n < maxRestarts && time.Since(start) < restartWindow; n++ {
		found, err = v.run(ctx)
	}
	found.GapsUnknown = cfg.GapsUnknown
	return found, err
}

func (v *verification) run(ctx context.Context) (Result, error) {
	source, err := openSide(ctx, "source", v.Route.Source, v.committed, v.Timeout)
	if err != nil {
		return Result{}, err
	}
	defer source.close()
	target, err := openSide(ctx, "target", v.Route.Target, v.committed, v.Timeout)
	if err != nil {
		return Result{}, err
	}
	defer target.close()

	pairs, found, err := v.plan(ctx, source, target)
	if err != nil {
		return found, err
	}
	expected, err := v.checkRetention(ctx, source, target, &found)
	if err != nil {
		return found, err
	}
	if len(pairs)+len(found.absent)+len(found.AtRisk) == 0 {
		return found, errors.New(strings.Join(found.NotCompared, "; "))
	}
	if err = v.findPurged(ctx, target, pairs); err != nil {
		return found, err
	}

	for i := range pairs {
		pairs[i].retention = expected[pairs[i].source.Topic]
		v.applyHistory(source, target, &pairs[i], &found)
	}
	if err = v.findStarts(ctx, source, target, pairs); err != nil {
		return found, err
	}

	for i := range pairs {
		found.omit(pairs[i].source, pairs[i].sourceFrom, pairs[i].sourceStart)
		if pairs[i].startUnknown {
			found.NotCompared = append(found.NotCompared, pairs[i].describe(
				"the target partition is empty, so its start position is unknown (set --from to the time at which "+
					"the mirror started)",
			))
		}
	}

	if found, err = v.compareAll(ctx, source, target, pairs, found); err != nil {
		return found, err
	}
	if found.Difference != "" {
		found.Warnings = append(found.Warnings, v.possibleCauses(target)...)
	}
	if found.Difference == "" && len(found.absent) > 0 {
		found.Difference = fmt.Sprintf("topic %s does not exist on the target", strings.Join(found.absent, ", "))
		if found.Partitions > 0 {
			found.Difference += "; the other topics are equal: " + found.compared()
		}
	}
	if found.Difference == "" && found.shifted != "" {
		found.Difference = found.shifted + "; apart from the offsets, the topics are equal: " + found.compared()
	}

	startsLate := v.Checkpoints != nil || len(found.BeforeStart) > 0
	noProblem := found.Difference == "" && len(found.AtRisk) == 0
	if startsLate && found.Records == 0 && noProblem && len(found.NotCompared) == 0 {
		return found, fmt.Errorf("there are no records after the position of --from in %s, and earlier records are ignored; "+
			"use --from earliest to compare all records", human.Plural(found.Partitions, "partition"))
	}
	found.Equal = noProblem && len(found.NotCompared) == 0
	found.IdenticalOffsets = found.Equal && v.Route.PreserveOffsets
	return found, nil
}

// compareAll compares several partitions at a time. If a partition differs, only the comparisons of later partitions
// are canceled. The earlier ones are read to their end, so that the reported difference does not depend on timing.
// An error cancels all comparisons, because Run can restart only within restartWindow.
func (v *verification) compareAll(ctx context.Context, source, target *side, pairs []pair, found Result) (Result, error) {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(maxConcurrentPartitions)
	outcomes := make([]outcome, len(pairs))
	contexts := make([]context.Context, len(pairs))
	cancels := make([]context.CancelFunc, len(pairs))
	for i := range pairs {
		contexts[i], cancels[i] = context.WithCancel(ctx) //nolint:fatcontext // siblings, which group.Wait cancels
	}

	for i, p := range pairs {
		group.Go(func() error {
			out, err := compare(contexts[i], source, target, p) //nolint:contextcheck // a child of ctx
			if contexts[i].Err() != nil {
				return ctx.Err() // nil after a difference in an earlier partition
			}
			outcomes[i] = out
			if out.difference == "" {
				return err
			}
			if v.mayDiffer(&p) {
				return nil
			}
			for _, cancel := range cancels[i+1:] {
				cancel()
			}
			return nil
		})
	}
	err := group.Wait()

	for i, out := range outcomes {
		if out.difference != "" && v.mayDiffer(&pairs[i]) {
			found.Partitions--
			found.NotCompared = append(found.NotCompared, out.difference+" ("+pairs[i].failbackExplanation()+")")
			continue
		}
		found.Records += out.records
		found.Bytes += out.bytes
		found.Older += out.older
		found.Expired += out.expired
		found.Unchecked += out.unchecked
		found.Tables += out.tables
		found.shifted = cmp.Or(found.shifted, out.shifted)
		if out.difference == "" {
			continue
		}
		found.Difference = out.difference
		if pairs[i].filter != nil { // Config.FailedBack has only the recent cutovers of a running mirror
			found.Warnings = append(found.Warnings, pairs[i].failbackExplanation())
		}
		return found, nil
	}
	return found, err
}

// mayDiffer reports whether a correct copy can differ. After a round trip, nothing shows which direction has copied a record.
func (v *verification) mayDiffer(p *pair) bool {
	failedBack := slices.Contains(v.FailedBack, p.source.Topic) || slices.Contains(v.FailedBack, p.target.Topic)
	return failedBack && p.filter != nil
}

func (p *pair) failbackExplanation() string {
	return "topic " + p.source.Topic + " has a filter or a transform; a failback copies records unchanged, " +
		"so the records that it has copied can appear as a difference"
}

// plan pairs each source partition with its target partition and lists their offsets. It lists the standby's offsets
// first, because a mirror may be running. Otherwise the standby's range could include copies of records that are past the
// end of the other range.
func (v *verification) plan(ctx context.Context, source, target *side) ([]pair, Result, error) {
	if err := source.listTopics(ctx); err != nil {
		return nil, Result{}, err
	}
	if err := target.listTopics(ctx); err != nil {
		return nil, Result{}, err
	}

	topics, found, err := v.selected(ctx, source, target)
	if err != nil {
		return nil, found, err
	}

	listed := map[*side]map[route.Partition]logOffsets{source: {}, target: {}}
	for _, reversed := range []bool{false, true} {
		active := source
		standby := target
		if reversed {
			active, standby = standby, active
		}
		names := map[*side][]string{}
		for _, name := range slices.Sorted(maps.Keys(topics)) {
			if v.promotionOf(name).Reversed == reversed {
				names[source] = append(names[source], name)
				names[target] = append(names[target], topics[name].Target)
			}
		}

		held, err := v.heldBack(ctx, active, names[active])
		if err != nil {
			return nil, found, err
		}
		found.NotCompared = append(found.NotCompared, held...)
		for _, s := range []*side{standby, active} {
			some, err := s.listOffsets(ctx, names[s])
			if err != nil {
				return nil, found, err
			}
			maps.Copy(listed[s], some)
		}
	}

	var pairs []pair
	for _, name := range slices.Sorted(maps.Keys(topics)) {
		t := topics[name]
		some, pairErr := v.pairs(t, source.partitions[name], target.partitions[t.Target], listed[source], listed[target])
		if pairErr != nil {
			return nil, found, pairErr
		}
		pairs = append(pairs, some...)
		merged := v.mergedPartitions(t, source.partitions[name], target.partitions[t.Target], &found)
		found.Skipped += int(source.partitions[name]) - merged - len(some)
		pairs = append(pairs,
			v.extraTargetPartitions(t, source.partitions[name], target.partitions[t.Target], listed[target])...)
	}
	found.Partitions = len(pairs)
	err = v.fromCheckpoints(ctx, pairs, &found)
	return pairs, found, err
}

// skipReason returns why a source topic is not compared, or "".
func (v *verification) skipReason(topic string) string {
	if slices.Contains(v.Deleted, topic) {
		return "it was deleted, and only its copy is left"
	}
	if _, ofMirror := v.Promotions[topic]; ofMirror && !v.OnlyPatterns {
		return v.topics.Exclusion(topic)
	}
	return v.topics.SkipReason(topic, false)
}

// selected returns the topics to compare. It skips topics that cannot be compared or are missing on the target, and
// lists them in the result. It returns an error if no topic is selected.
func (v *verification) selected(ctx context.Context, source, target *side) (map[string]handler.Topic, Result, error) {
	topics := map[string]handler.Topic{}
	sharing := map[string][]string{}
	found := Result{NotCompared: []string{}}
	for _, name := range slices.Sorted(maps.Keys(source.partitions)) {
		if v.skipReason(name) != "" {
			continue
		}
		t, err := v.handler.Topic(name)
		if err != nil {
			found.NotCompared = append(found.NotCompared, err.Error())
			continue
		}
		topics[name] = t
		sharing[t.Target] = append(sharing[t.Target], name)
	}

	v.checkSelection(ctx, source, &found)
	target.readLineage(ctx)
	for _, shared := range slices.Sorted(maps.Keys(sharing)) {
		sources := sharing[shared]
		_, exists := target.partitions[shared]
		fanIn := target.fanIn(shared)
		switch {
		case !exists:
			found.absent = append(found.absent, shared)
		case len(sources) > 1:
			found.NotCompared = append(found.NotCompared, fmt.Sprintf(
				"topics %s share the target topic %s (a fan-in) and cannot be compared", human.And(sources), shared,
			))
		case v.Route.Loops == config.LoopsDrop:
			found.NotCompared = append(found.NotCompared, fmt.Sprintf(
				"topic %s interleaves the records of several clusters (route.loops is drop) and cannot be compared", shared,
			))
		case fanIn != "":
			found.NotCompared = append(found.NotCompared, fanIn)
		default:
			continue
		}
		for _, name := range sources {
			delete(topics, name)
		}
	}

	found.Topics = len(topics)
	if len(topics)+len(found.absent)+len(found.NotCompared) == 0 {
		return nil, found, errors.New("no source topic matches --topics")
	}
	return topics, found, nil
}

func (v *verification) pairs(
	topic handler.Topic, sourceCount, targetCount int32, sources, targets map[route.Partition]logOffsets,
) ([]pair, error) {
	align, err := v.handler.Align(topic.Source, sourceCount, targetCount)
	// A partition that the mirror had not seen before a cutover exists only on the source. It is paired with an empty
	// one.
	if latest := v.promotionOf(topic.Source); err != nil && (latest.Reversed || latest.Offsets != nil) {
		targetCount = sourceCount
		align, err = v.handler.Align(topic.Source, sourceCount, targetCount)
	}
	if err != nil {
		return nil, err
	}

	var all []pair
	for p := range sourceCount {
		if align.Counts.Merges(p) {
			continue // mergedPartitions reports it
		}
		q, _ := align.Target(p)
		s := route.Partition{Topic: topic.Source, Partition: p}
		d := route.Partition{Topic: topic.Target, Partition: q}
		all = append(all, pair{
			source:        s,
			target:        d,
			filter:        topic.Records,
			sameOffsets:   v.Route.PreserveOffsets,
			sourceFrom:    sources[s].start,
			sourceEnd:     sources[s].end,
			targetFrom:    targets[d].start,
			targetEnd:     targets[d].end,
			olderAllowed:  sources[s].start > 0,
			targetDeleted: targets[d].start > 0,
		})
	}

	if v.Sample < 1 && len(all) > 0 {
		rand.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
		all = all[:max(1, int(float64(len(all))*v.Sample))]
	}
	return all, nil
}

// extraTargetPartitions returns the non-empty target partitions that have no source partition. Each is paired with an
// empty source, so its records are reported as a difference.
func (v *verification) extraTargetPartitions(
	t handler.Topic, n, m int32, targets map[route.Partition]logOffsets,
) (all []pair) {
	for q := n; q < m && v.Checkpoints == nil; q++ {
		s := route.Partition{Topic: t.Source, Partition: q}
		d := route.Partition{Topic: t.Target, Partition: q}
		if x := targets[d]; x.end > x.start {
			all = append(all, pair{source: s, target: d, targetFrom: x.start, targetEnd: x.end})
		}
	}
	return all
}

// fromCheckpoints makes the comparison of each partition start at its checkpoint, which holds a source offset and the
// matching target offset.
func (v *verification) fromCheckpoints(ctx context.Context, pairs []pair, found *Result) error {
	if v.Checkpoints == nil || len(pairs) == 0 {
		return nil
	}
	parts := make([]route.Partition, len(pairs))
	for i := range pairs {
		parts[i] = pairs[i].source
	}

	stored, err := v.Checkpoints(ctx, parts)
	if err != nil {
		return fmt.Errorf("failed to load checkpoints: %w", err)
	}
	for i := range pairs {
		c, ok := stored[pairs[i].source]
		if !ok || c.SourceOffset < 0 || c.TargetOffset < 0 {
			return fmt.Errorf("%s has no checkpoint with a target offset", pairs[i].source)
		}
		found.omit(pairs[i].source, pairs[i].sourceFrom, int64(c.SourceOffset))
		pairs[i].sourceFrom = int64(c.SourceOffset)
		pairs[i].targetFrom = int64(c.TargetOffset)
		pairs[i].olderAllowed = false
		pairs[i].targetDeleted = false
		pairs[i].located = true
	}
	return nil
}

// checkSelection adds to the result the configured topic names and patterns that are ignored or match no source topic.
// If a topic is configured by its exact name and cannot be compared, the result is not "equal". Other problems are
// warnings.
func (v *verification) checkSelection(ctx context.Context, source *side, found *Result) {
	lists := v.topics.Lists()
	settings := selection.Lists{Rules: lists.Rules, Settings: lists.Settings}
	lists.Rules = nil
	lists.Settings = nil

	topics := selection.Source{
		Topics:     slices.Sorted(maps.Keys(source.partitions)),
		SkipReason: v.skipReason,
	}
	problems := lists.Check(topics)
	if v.Narrowed { // the settings of any existing topic may have an effect
		topics.SkipReason = func(string) string { return "" }
	}
	problems = append(problems, settings.Check(topics)...)
	if !v.OnlyPatterns { // the file may still name a deleted topic
		problems = slices.DeleteFunc(problems, func(p selection.Problem) bool { return slices.Contains(v.Deleted, p.Text) })
	}

	selection.ExplainHidden(ctx, problems, source.explain.Control.HiddenTopics)
	for _, problem := range problems {
		if !problem.Blocking {
			found.Warnings = append(found.Warnings, problem.String())
			continue
		}
		text := "topic " + problem.Text + " " + problem.Reason
		if problem.Hint != "" {
			text += " (" + problem.Hint + ")"
		}
		found.NotCompared = append(found.NotCompared, text)
	}
}

// heldBack waits for open transactions in the source topics, and describes the records that cannot be compared yet.
func (v *verification) heldBack(ctx context.Context, source *side, topics []string) (notCompared []string, err error) {
	if !v.committed || len(topics) == 0 {
		return nil, nil
	}
	listEnds := func(ctx context.Context, stable bool) (map[route.Partition]int64, error) {
		return source.listEnds(ctx, stable, topics)
	}
	held, err := logscan.AwaitTransactions(ctx, listEnds, v.Timeout)
	for _, h := range held {
		notCompared = append(notCompared, h.String())
	}
	return notCompared, err
}
