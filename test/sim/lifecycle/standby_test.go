package lifecycle

// This file has the options and the actions with which the standby holds less than its source, or has other settings.

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/stretchr/testify/require"
)

const (
	cleanupPolicy  = "cleanup.policy"
	retentionMs    = "retention.ms"
	retentionBytes = "retention.bytes"
	timestampType  = "message.timestamp.type"

	// The three replication factors differ, so each shows where it has come from. The brokers' default is 1.
	standbyReplicas = 2
	ownReplicas     = 3

	// standbySizeLimit is the max.message.bytes of the option "size-limit". Only the records of produce-large exceed it.
	standbySizeLimit = 2000
	// secondRetention is the retention.ms of the source topic of the second deployment.
	secondRetention = "11000"
	// historyAge is more than the brokers' default retention.
	historyAge = 10 * 24 * time.Hour
	// previousMirror is the group of the option "start-group".
	previousMirror = "mirror-maker"
)

// shortfall is one way in which a standby holds less than its source.
type shortfall struct {
	options string
	step    string // makes the clusters differ; empty if the options are enough
}

var shortfalls = []shortfall{
	{"start-latest", ""},
	{"start-time", ""},  // between the old and the recent records that exist at the start
	{"start-group", ""}, // the same position, as the committed offsets of the previousMirror
	{"key-filter", ""},
	{"header-filter", ""},
	{"drop-tombstones", ""},
	{"append-time", ""},           // an override; the standby lacks the timestamps
	{"short-retention", "clean"},  // an override of retention.ms
	{"small-retention", "clean"},  // an override of retention.bytes
	{"standby-compacts", "clean"}, // an override of cleanup.policy
	{"exclude-retention", "clean"},
	{"existing-target existing-retention", "clean"}, // a conflict, unless the config is excluded or synced
	{"existing-target existing-retention exclude-retention", "clean"},
	{"existing-target existing-compacts", "clean"}, // cleanup.policy is excluded
	{"size-limit", "produce-large"},                // route.on.oversized is skip
	{"size-limit dead-letter", "produce-large"},
	{"", "skip"},
	{"", "purge"},
	{"add-headers", ""}, // nothing is missing
}

// settingOptions give the topics settings that a rebuild or a round trip could lose.
var settingOptions = []option{
	{"own-settings", 60},     // a replication factor and topic-level configs
	{"own-append-time", 15},  // the topics on the cluster a use LogAppendTime
	{"standby-replicas", 40}, // route.topics.replication_factor
	{"standby-segments", 30}, // an override that deletes nothing
	{"existing-target", 10},  // the topics exist on the cluster b before the mirror starts
	{"more-partitions", 15},  // the topics have one more partition on the cluster b
	{"sync-existing", 20},    // route.sync.configs.existing_topics
	{"add-headers", 15},
	{"no-export", 50}, // the operator exports nothing before a rebuild or `gaps accept`
}

// standbyActions have no weight, because only generateWithShortfalls chooses them.
func standbyActions() []action {
	var (
		topics = []string{"t1", "t2"}
		some   = []string{"all", "all", "t1", "t2"}
		codes  = []string{strandedRecords, onlyCopy}
	)
	return []action{
		{"clean", fault, 0, [][]string{topics, {"active", "standby"}}, func(w *world, a arguments) {
			w.clean(a.topic(), a.site())
		}},
		{"produce-large", application, 0, [][]string{topics}, func(w *world, a arguments) { w.produceLarge(a.topic()) }},
		{"skip", operator, 0, [][]string{topics}, func(w *world, a arguments) { w.skip(a.topic()) }},
		{"rebuild-accepting", operator, 0, [][]string{some, codes}, func(w *world, a arguments) {
			w.rebuildAccepting(a.selection(), a.values[1])
		}},
	}
}

func (s scenario) hasAny(options ...string) bool { return slices.ContainsFunc(options, s.has) }

// overrides returns the topic configs of the rules. No application sets these values by accident.
func (s scenario) overrides() map[string]string {
	overrides := map[string]string{}
	for option, override := range map[string]setting{
		"short-retention":  {retentionMs, "10000"},
		"small-retention":  {retentionBytes, "60"},
		"standby-compacts": {cleanupPolicy, "compact"},
		"append-time":      {timestampType, "LogAppendTime"},
		"size-limit":       {"max.message.bytes", strconv.Itoa(standbySizeLimit)},
		"standby-segments": {"segment.bytes", "50000000"},
	} {
		if s.has(option) {
			overrides[override.key] = override.value
		}
	}
	return overrides
}

// excludedConfigs returns route.sync.configs.exclude, which must not name an override.
func (s scenario) excludedConfigs() []string {
	excluded := []string{}
	if s.has("exclude-retention") && !s.has("short-retention") {
		excluded = append(excluded, retentionMs)
	}
	if s.has("existing-compacts") && !s.has("standby-compacts") {
		excluded = append(excluded, cleanupPolicy)
	}
	return excluded
}

// keepsOwnConfigs reports whether the two topics can have different configs that the route may not change.
func (s scenario) keepsOwnConfigs() bool {
	return !s.has("sync-existing") && s.hasAny("own-append-time", "existing-target", "more-partitions", "fewer-partitions")
}

// hasHistory reports whether the topics have records before the mirror starts.
func (s scenario) hasHistory() bool {
	return s.hasAny("start-latest", "start-time", "start-group", "exclude-retention")
}

func (s scenario) hasFilter() bool { return s.hasAny("key-filter", "header-filter", "drop-tombstones") }

// filters reports whether the route's filter drops a record.
func (s scenario) filters(r *record) bool {
	if r.topic == "t3" {
		return false
	}
	if r.tombstone && s.has("drop-tombstones") {
		return true
	}
	return s.has("key-filter") && r.key == droppedKey || r.private && !r.tombstone
}

// omits reports whether the configuration says that a record of a cluster is not copied. The reverse direction has no
// filter and no start position.
func (w *world) omits(s *site, r *record) bool {
	return s == w.sites[0] && (r.beforeStart || r.large || w.filters(r))
}

// reapplyStartTime marks the records that precede route.start. A route that has lost its state starts there again, even if
// a rebuild has copied the earlier records to the previous standby.
func (w *world) reapplyStartTime(t *topic) {
	for _, p := range t.on[w.sites[0]].partitions {
		for _, e := range p.entries {
			if time.Since(p.timestamps[e.offset]) < historyAge {
				break
			}
			e.beforeStart = true
		}
	}
}

// startedLate reports whether the cluster a has records that precede the start position.
func (w *world) startedLate(t *topic) bool {
	return slices.ContainsFunc(t.on[w.sites[0]].partitions, func(p *partition) bool {
		return slices.ContainsFunc(p.entries, func(e entry) bool { return e.beforeStart })
	})
}

// hasUnknownStart reports whether `verify --from mirror-start` finds no first record in a partition of the cluster b.
func (w *world) hasUnknownStart(t *topic) bool {
	empty := func(p *partition) bool { return len(p.entries) == 0 }
	return w.startedLate(t) && slices.ContainsFunc(t.on[w.sites[1]].partitions, empty)
}

// differsInReverse reports whether the cluster b has a record of its own that the forward direction would not have produced
// from the copy on a. `verify` compares as if every record came from a.
func (w *world) differsInReverse(t *topic) bool {
	if w.has("add-headers") && t.copiedBack { // the records on a have the header already
		return true
	}
	for _, p := range t.on[w.sites[0]].partitions {
		for _, e := range p.entries {
			if e.origin == w.sites[1] && (w.filters(e.record) || p.restamped(e) || w.has("add-headers")) {
				return true
			}
		}
	}
	return false
}

// startsWithConflict reports whether the route is degraded until the operator changes the retention on the standby.
func (s scenario) startsWithConflict() bool {
	return s.has("existing-retention") && !slices.Contains(s.excludedConfigs(), retentionMs)
}

// newDefinition returns the settings with which an application creates a topic.
func (w *world) newDefinition(t *topic, s *site) *definition {
	d := &definition{partitions: 1, replicas: 1, configs: map[string]string{}}
	if s.brokers != nil {
		d.replicas = ownReplicas
	}
	if w.has("two-partitions") {
		d.partitions = 2
	}
	if w.has("compacted") && t == w.topics[0] {
		d.configs[cleanupPolicy] = "compact"
		d.configs["segment.ms"] = strconv.FormatInt(segmentTime.Milliseconds(), 10)
	}
	if w.has("expiring") {
		d.configs[deleteRetentionMs] = strconv.FormatInt(deleteRetention.Milliseconds(), 10)
	}
	if w.has("equal-retention") {
		d.configs[retentionMs] = equalRetention
	}
	if w.hasHistory() || w.has("own-settings") {
		d.configs[retentionMs] = "-1"
	}
	if w.has("own-append-time") && s == w.sites[0] {
		d.configs[timestampType] = "LogAppendTime"
	}

	if w.has("own-settings") {
		d.replicas = s.cluster.replicas(ownReplicas)
		d.configs["max.message.bytes"] = "3000000"
		d.configs["segment.bytes"] = "200000000" // config sync does not copy it before a cutover
		if w.has("standby-replicas") {
			d.configs["min.insync.replicas"] = strconv.Itoa(s.cluster.replicas(standbyReplicas))
		}
	}
	return d
}

// prepareTopic does what precedes the first start of the mirror.
func (w *world) prepareTopic(t *topic) {
	source := w.sites[0]
	if w.hasHistory() {
		old := w.produceAs(t, source, 3, func(r *record) { r.age = historyAge })
		if w.has("start-group") {
			w.commitAsPreviousMirror(t)
		}
		recent := w.produce(t, source, 2)
		for _, r := range old {
			// With LogAppendTime, the broker has replaced the old timestamp.
			r.beforeStart = w.hasAny("start-latest", "start-group") || w.has("start-time") && !w.has("own-append-time")
		}
		for _, r := range recent {
			r.beforeStart = w.has("start-latest")
		}
	}
	if !w.hasAny("existing-target", "more-partitions", "fewer-partitions") {
		return
	}

	d := w.newDefinition(t, source.other)
	if w.has("more-partitions") {
		d.partitions++
		t.note("grown", source.other)
	} else if w.has("fewer-partitions") {
		d.partitions = 1
	}
	if w.has("existing-retention") {
		d.configs[retentionMs] = "12000"
		t.note("configured", source.other)
	}
	if w.has("existing-compacts") {
		d.configs[cleanupPolicy] = "compact"
	}
	w.createAs(t, source.other, d)
}

// commitAsPreviousMirror commits the log end offsets of a topic on the cluster a.
func (w *world) commitAsPreviousMirror(t *topic) {
	source := w.sites[0]
	w.retry(func(ctx context.Context) error {
		ends, err := source.admin.ListEndOffsets(ctx, w.nameOn(source, t))
		if err != nil {
			return err
		}
		return source.admin.CommitAllOffsets(ctx, previousMirror, ends.Offsets())
	})
}

// deletePreviousMirror deletes the group at whose offsets the topics have started, as the migration guide says.
func (w *world) deletePreviousMirror() {
	w.retry(func(ctx context.Context) error {
		_, err := w.sites[0].admin.DeleteGroup(ctx, previousMirror)
		return err
	})
}

// startSecondDeployment lets another deployment mirror a topic with a short retention into the copy of t1.
func (w *world) startSecondDeployment() {
	source := w.sites[0]
	_, err := source.admin.CreateTopic(w.t.Context(), 1, int16(w.newDefinition(w.topics[0], source).replicas), map[string]*string{retentionMs: new(secondRetention)}, secondSource)
	require.NoError(w.t, err)

	args := w.secondDeployment(secondSource, w.nameOn(source.other, w.topics[0]))
	w.stopSecond = w.startProcess(w.host(secondSource), args...).Terminate
}

// produceLarge writes records that the cluster a accepts, and that the mirror skips.
func (w *world) produceLarge(t *topic) {
	source := w.sites[0]
	limit, _ := strconv.Atoi(t.on[source].configs["max.message.bytes"]) // 0 if the topic does not exist
	if w.has("size-limit") && t.active == source && limit > standbySizeLimit {
		w.produceAs(t, source, 1, func(r *record) { r.large = true })
	}
}

// skip lets the operator move the mirror past some records.
func (w *world) skip(t *topic) {
	if !t.replicated() || t.paused || len(w.faults) > 0 {
		return
	}
	w.setTopicPaused(t, true)
	time.Sleep(time.Second)
	for _, r := range w.produce(t, t.active, 2) {
		r.skipped = true
	}
	w.read(true)

	for i := range t.on[t.active].partitions {
		w.resetPartition(t, remedy{route: t.route, partition: strconv.Itoa(i), position: "latest"})
	}
	w.setTopicPaused(t, false)
	w.settled = false
}

// pendingSkip is a reset to latest that the worker had not applied when the command returned.
type pendingSkip struct {
	topic     *topic
	source    *site
	partition int
	since     time.Time
}

func (w *world) notePendingSkip(t *topic, r remedy) {
	i, err := strconv.Atoi(r.partition)
	require.NoError(w.t, err)
	w.pendingSkips = append(w.pendingSkips, pendingSkip{topic: t, source: t.active, partition: i, since: time.Now()})
	w.settled = false
}

// learnSkipped notes the records that were produced while a reset was pending, if a gap lists them. It reports whether the
// reset must have been applied: the mirror has copied a later record, or has settled. The gap does not prove that, because
// a worker that fails to store the checkpoint reads the end offset again.
func (w *world) learnSkipped(reset pendingSkip) (applied bool) {
	t := reset.topic
	gaps, known := w.listGaps(t.route)
	if t.moving { // the other direction may have inherited the gaps
		inherited, _ := w.listGaps(opposite(t.route))
		gaps = append(gaps, inherited...)
	}

	var later []entry
	for _, r := range w.records { // the source may have deleted some of them
		sameLog := r.topicID == t.on[reset.source].id && r.origin == reset.source && r.partition == reset.partition
		if sameLog && !r.sent.Before(reset.since) {
			later = append(later, entry{r, r.firstOffset})
		}
	}
	slices.SortFunc(later, func(a, b entry) int { return cmp.Compare(a.offset, b.offset) })

	for _, e := range later {
		if e.copied {
			return known
		}
		if slices.ContainsFunc(gaps, func(g knownGap) bool { return g.Kind == "skipped" && g.has(t, reset.source, e) }) {
			e.skipped = true
			e.inGap = true
		}
	}
	return w.settled
}

func (r *replica) hasPolicy(policy string) bool {
	return strings.Contains(r.configs[cleanupPolicy], policy)
}

// expiresSoon reports whether a record has passed half of the retention.ms, so that a rebuild need not rely on it.
func (r *replica) expiresSoon(partition int, offset int64) bool {
	maxAge, _ := strconv.ParseInt(r.configs[retentionMs], 10, 64) // brokers always report it
	age := time.Since(r.partition(partition).timestamps[offset])
	return r.hasPolicy("delete") && maxAge >= 0 && age.Milliseconds() > maxAge/2
}

// isOlderThanRetention reports whether the retention.ms allows the deletion of a record with a timestamp.
func (r *replica) isOlderThanRetention(timestamp time.Time) bool {
	maxAge, _ := strconv.ParseInt(r.configs[retentionMs], 10, 64) // brokers always report it
	return maxAge >= 0 && time.Since(timestamp).Milliseconds() > maxAge
}

// clean applies the retention and the compaction that a topic has now, whoever has set them. The brokers never check the
// retention themselves, so that the scenario decides when records expire.
func (w *world) clean(t *topic, s *site) {
	if !usable(t, s) {
		return
	}
	r := t.on[s]
	if r.hasPolicy("compact") {
		s.cluster.compact(w.nameOn(s, t))
		if w.isIntended(t, s, cleanupPolicy) {
			t.removedOn = s
		}
	}
	if !r.hasPolicy("delete") {
		return
	}

	var starts []int64
	expired := false
	for _, p := range r.partitions {
		start := firstRetained(r, p)
		starts = append(starts, start)
		expired = expired || start > p.start
	}
	if !expired {
		return
	}
	reason := early
	if w.isIntended(t, s, cleanupPolicy) && w.isIntended(t, s, retentionMs) && w.isIntended(t, s, retentionBytes) {
		reason = byRetention
		t.removedOn = s
	}
	w.deleteRecords(t, s, starts, reason)
}

// firstRetained returns the log start offset after retention has run. Each record counts as a segment of 30 bytes.
func firstRetained(r *replica, p *partition) int64 {
	maxBytes, _ := strconv.Atoi(r.configs[retentionBytes]) // brokers always report it
	start := p.start
	for i, e := range p.entries {
		tooOld := r.isOlderThanRetention(p.timestamps[e.offset])
		tooMuch := maxBytes >= 0 && (len(p.entries)-i)*30 > maxBytes
		if !tooOld && !tooMuch {
			break
		}
		start = e.offset + 1
	}
	return start
}

// generateWithShortfalls returns round trips with a standby that holds less than its source. Most of them have a rebuild.
func (g *generator) generateWithShortfalls() scenario {
	shared := g.chance(7)
	g.choose(options)
	g.choose(settingOptions)
	g.applyProcessCount()
	if shared {
		return g.generateWithSecondDeployment()
	}

	steps := []string{g.pick([]string{"", "purge", "skip"})} // the options have no effect on the reverse direction
	for range 1 + g.IntN(2) {
		way := shortfalls[g.IntN(len(shortfalls))]
		g.options = append(g.options, strings.Fields(way.options)...)
		steps = append(steps, way.step)
	}
	g.options = slices.Compact(slices.Sorted(slices.Values(g.options)))

	// A log that loses a marker has a hanging transaction, which only an administrator can abort (KIP-664).
	transactions := g.chance(70)
	others := strings.Fields("grow configure produce-wrong accept-gaps restart kill recreate verify")
	if transactions {
		others = append(others, "transact", "transact")
	} else {
		others = append(others, "lose-newest", "lose-newest")
	}
	for _, name := range []string{"produce", "consume", g.pick(others), g.pick(others)} {
		g.enabled = append(g.enabled, actionNamed(name))
	}
	g.focus = g.pick([]string{"t1", "t1", "t2"})

	for range min(2, 1+g.IntN(3)) { // the second rebuild deletes the topics of the cluster b
		g.add("produce", g.focus, "active", "x9")
		if transactions {
			g.maybe(50, "transact", g.focus, "abort")
		}
		g.shortfallSteps(steps)
		topics, mirrored := g.cutover()
		if g.chance(30) { // the new active cluster deletes what the old source still has
			g.add("settle")
			g.add("clean", g.focus, "active")
		}
		if g.chance(80) {
			g.rebuildSteps(topics)
		} else if !mirrored {
			g.add("failback", topics, "accept")
		}
		if g.chance(30) { // an override that has reached the other cluster now deletes records there
			g.add("settle")
			g.add("clean", g.focus, "active")
			g.add("clean", g.focus, "standby")
		}
	}
	return g.scenario
}

// generateWithSecondDeployment lets the standby become the last cluster that has some records, and applies its retention.
// It has no round trip, because a shared topic is copy-only.
func (g *generator) generateWithSecondDeployment() scenario {
	g.options = append(g.options, "second-deployment")
	g.exclude("same-offsets") // the records of the other source take offsets
	g.exclude("compacted")    // the second deployment does not start a topic that keeps less than its source
	for range 2 + g.IntN(3) {
		g.add("produce", "t1")
		g.add("produce-second")
		g.add("settle")
		g.add("purge", "t1", "active")
		g.add(g.pick([]string{"restart", "reload", "wait"}))
		g.add("clean", "t1", "standby")
	}
	return g.scenario
}

func (g *generator) shortfallSteps(names []string) {
	for _, name := range names {
		switch name {
		case "":
		case "clean":
			g.add("settle")
			g.add(name, g.focus, "standby")
		case "purge":
			g.add(name, g.focus, "standby")
		default:
			g.add(name, g.focus)
		}
	}
}

// rebuildSteps adds a rebuild, often with a fault in it.
func (g *generator) rebuildSteps(topics string) {
	if last := len(g.steps) - 2; g.steps[last].postpones() && g.chance(70) { // it would take the place of the faults below
		g.steps = g.steps[:last]
	}
	g.maybe(15, "replace", g.focus)
	g.maybe(15, "accept-gaps", topics) // only an exact stranded gap then allows a deletion
	if g.chance(35) {
		if g.chance(40) { // the operator has not seen the effect of this step listed
			g.add("during", g.pick([]string{"300ms", "1s"}))
			late := strings.Fields(g.pick([]string{"produce-wrong standby", "purge active"}))
			g.add(late[0], g.focus, late[1])
		}
		g.add("rebuild-accepting", topics)
	}

	if g.chance(40) {
		g.add("at", deletionPhase, g.pick([]string{"1ms", "1ms", "1ms", "3ms", "6ms", "50ms"})) // a request takes 2 ms
		fault := strings.Fields(g.pick([]string{"kill-leader restart", "kill-leader restart", "restart"}))
		g.add(fault[0], fault[1:]...)
	} else if g.chance(30) { // a forgotten producer writes to a topic that the rebuild has just created, or is about to delete
		g.add("at", "after-delete", "1ms")
		g.add("produce-wrong", g.focus)
	}
	g.maybe(40, "rebuild", topics, "careful")
	g.add("rebuild", topics, "accept")
}
