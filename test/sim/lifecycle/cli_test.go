package lifecycle

// This file has all command lines, and all parsing of the product's output.

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

// The directions of the route in the API.
const (
	forward  = "forward"
	backward = "reverse"
)

func opposite(direction string) string {
	if direction == forward {
		return backward
	}
	return forward
}

// commandTimeout is how long the operator waits for a command. It is far longer than every --timeout.
const commandTimeout = 90 * time.Second

// cutoverTimeout returns the --timeout of a cutover. It lets the command outlast the session of a lost broker.
func (s scenario) cutoverTimeout() string {
	if s.has("three-brokers") {
		return "30s"
	}
	return "20s"
}

func (w *world) path(name string) string { return filepath.Join(w.dir, name) }

// secondDeployment returns the arguments that run a deployment with one topic.
func (w *world) secondDeployment(source, target string) []string {
	text := fmt.Sprintf(`route:
  source: {name: a, bootstrap: [%[1]s]}
  target: {name: b, bootstrap: [%[2]s]}
  topics: {include: [%[3]s], rules: [{match: %[3]s, rename: %[4]s}], shared: %[5]t, discover_interval: 10s}
  sync: {configs: {existing_topics: true}}
worker: {memory: 2GiB, streams: 1, fetchers: 1}
coordination: {backend: kafka, name: second}
server: {listen: "127.0.0.1:8090"}
`, w.sites[0].bootstrapList(), w.sites[1].bootstrapList(), source, target, source == secondSource)
	file := w.path("second.yaml")
	require.NoError(w.t, os.WriteFile(file, []byte(text), 0o600))

	return []string{"run", "--config", file}
}

// neighborCommands returns the arguments that run the deployment of the neighborTopic, and those that promote the topic.
func (w *world) neighborCommands(reverses bool) (start []string, commands [][]string) {
	const address = "127.0.0.1:8091"
	text := fmt.Sprintf(`route:
  source: {name: a, bootstrap: [%s]}
  target: {name: b, bootstrap: [%s]}
  topics: {include: [%s]}
  readiness: {ignore: [acl_not_on_target]} # the wildcard ACLs of the option acls also cover its topic
worker: {memory: 2GiB, streams: 1, fetchers: 1}
coordination: {backend: kafka, name: neighbor}
`, w.sites[0].bootstrapList(), w.sites[1].bootstrapList(), neighborTopic)
	file := w.path("neighbor.yaml")
	require.NoError(w.t, os.WriteFile(file, []byte(text), 0o600))

	return []string{"run", "--config", file, "--listen", address}, [][]string{
		{"wait", "--timeout", "1m", "--api", "http://" + address},
		{"promote", "--yes", "--timeout", "1m", fmt.Sprint("--reverse=", reverses), "--api", "http://" + address},
	}
}

// neighborAlarm matches a warning or an error in a log that names the neighborTopic.
var neighborAlarm = regexp.MustCompile(`(WARN|ERROR).*` + neighborTopic + `.*`)

func (w *world) gatewayArgs(g *gateway) []string {
	api := []string{apiService}
	if g.stateful { // it has no load balancer
		api = w.apiAddresses()
	}
	args := []string{
		"gateway", "--upstream", w.sites[0].bootstrapList(), "--target-upstream", w.sites[1].bootstrapList(), "--api", strings.Join(api, ","),
		"--listen", g.address, "--advertise", gatewayService, "--port-range", "9100-9102",
	}
	if g.stateful {
		args = append(args, "--state", w.path(g.id))
	}
	if w.has("small-memory") {
		args = append(args, "--memory", "64MiB")
	}
	return append(args, w.tokenFlags("gateway")...)
}

var anyPhase = startOf(`\w+`)

// startOf matches the API response that starts a phase of the hold or the "switch", or the log line for "after-STEP".
func startOf(phase string) *regexp.Regexp {
	if name, ok := strings.CutPrefix(phase, "after-"); ok {
		return regexp.MustCompile(`cutover step finished.* step=` + name + ` `)
	}
	if phase == importPhase { // see noteMode
		return regexp.MustCompile(`^` + importMode + `$`)
	}
	if phase == "switch" {
		return regexp.MustCompile(`"switch":`)
	}
	return regexp.MustCompile(`"phase":\s*"` + phase + `"`)
}

// reportedUnmatchedRecords reports whether a worker has logged that it copies records of a topic again, because its
// takeover could not compare them with the target.
func (w *world) reportedUnmatchedRecords(t *topic) bool {
	return slices.ContainsFunc(w.duplicateEvents(), func(e duplicateEvent) bool { return e.topic == t.name && e.unmatched })
}

// duplicateEvent is an event duplicates_possible.
type duplicateEvent struct {
	partitionID

	at          time.Time
	source      *site
	firstOffset int64
	unmatched   bool // a takeover could not compare the records after the checkpoint
}

var duplicateLine = regexp.MustCompile(`^(\S+) .* type=duplicates_possible .* topic=(\S+) partition=(\d+) first_offset=(-?\d+) `)

// duplicateEvents returns the events that the workers have logged for single partitions.
func (w *world) duplicateEvents() (all []duplicateEvent) {
	for line := range strings.Lines(w.logs.String()) {
		if !strings.Contains(line, "type=duplicates_possible") { // much faster than the regular expression
			continue
		}
		match := duplicateLine.FindStringSubmatch(line)
		if match == nil {
			continue
		}

		event := duplicateEvent{at: w.logTime(match[1]), source: w.sites[0]}
		if strings.Contains(line, " direction="+backward) {
			event.source = w.sites[1]
		}
		event.unmatched = strings.Contains(line, "the target has records after the checkpoint")
		event.topic = modelName(match[2])
		event.partition, _ = strconv.Atoi(match[3]) // the pattern allows only digits
		event.firstOffset, _ = strconv.ParseInt(match[4], 10, 64)
		all = append(all, event)
	}
	return all
}

// reportedIncompleteDrain reports whether a worker has logged that it stopped a partition with unacknowledged batches.
func (w *world) reportedIncompleteDrain(t *topic) bool {
	return regexp.MustCompile(`type=drain_incomplete .*topic=\S*` + t.name + ` `).MatchString(w.logs.String())
}

// awaitsSourceRecords reports whether a takeover has found fewer records on the source than on the target.
func (s status) awaitsSourceRecords() bool {
	return strings.Contains(s.String(), "records after the checkpoint that were not found on the source")
}

var electionLine = regexp.MustCompile(`(\S+) \[INFO\] +\S+ elected as leader`)

// lastElection returns when a process last became the leader of a direction.
func (w *world) lastElection() time.Time {
	lines := electionLine.FindAllStringSubmatch(w.logs.String(), -1)
	require.NotEmpty(w.t, lines)
	return w.logTime(lines[len(lines)-1][1])
}

var balanceLine = regexp.MustCompile(`(\S+) \[INFO\] +\S+ partition reassigned: .* reason=balance`)

// balancedBetween reports whether a leader has reassigned a partition in an interval, to balance the load.
func (w *world) balancedBetween(start, end time.Time) bool {
	for line := range strings.Lines(w.logs.String()) {
		if !strings.Contains(line, "reason=balance") { // much faster than the regular expression
			continue
		}
		match := balanceLine.FindStringSubmatch(line)
		if len(match) > 1 && w.logTime(match[1]).After(start) && !w.logTime(match[1]).After(end) {
			return true
		}
	}
	return false
}

// recordedBefore reports whether a promotion had compared the logs and stored its cutover offsets before a time.
func (w *world) recordedBefore(c *cutover, limit time.Time) bool {
	finished := regexp.MustCompile(`(\S+) \[INFO\] +\S+ cutover step finished.* plan=` + c.id + ` step=record `)
	line := finished.FindStringSubmatch(w.logs.String())
	return len(line) > 1 && w.logTime(line[1]).Before(limit)
}

// moveIsFinal reports whether the pending command is a switch, and has finished the last step that can be canceled. Its
// destination is then no longer a standby.
func (w *world) moveIsFinal() bool {
	name, moves := map[string]string{promote: "drain", reverse: "drain", failover: "groups", undo: "offsets"}[w.pending.requested]
	if !moves {
		return false
	}
	finished := regexp.MustCompile(`(\S+) \[INFO\] +\S+ cutover step finished.* step=` + name + ` state=running`)
	return slices.ContainsFunc(finished.FindAllStringSubmatch(w.logs.String(), -1), func(line []string) bool {
		return len(line) > 1 && !w.logTime(line[1]).Before(w.pending.started)
	})
}

func (w *world) logTime(text string) time.Time {
	parsed, err := time.Parse("2006-01-02T15:04:05.000Z0700", text)
	require.NoError(w.t, err)
	return parsed
}

type listedGateway struct {
	ID, State, Cluster string
	Problems           []string
	Clients            []struct {
		ID          string `json:"client_id"`
		Connections int
	}
}

func (w *world) listGateways() (listed []listedGateway, text string) {
	out := w.command("gateways", "list", "-o", "json")()
	_ = json.Unmarshal(out.stdout, &listed) // the list then counts as empty
	return listed, out.text
}

func (w *world) removeGateway(id string) bool {
	return w.causeway("gateways", "remove", id, "--yes").ok
}

// leader returns the process that leads the direction of t1, or else the first process.
func (w *world) leader() *process {
	var status struct{ Leader string }
	w.get(&status, "status", w.topics[0].route)
	return w.processes[max(0, slices.IndexFunc(w.processes, func(p *process) bool { return p.id == status.Leader }))]
}

func (w *world) processArgs(p *process) []string {
	return []string{"run", "--config", w.path("causeway.yaml"), "--id", p.id, "--listen", p.address}
}

// progressLines matches the plan of a cutover, and all retries but the last.
var progressLines = regexp.MustCompile(`(retrying: .*\n)+|\[.*: done\n`)

// output is the result of a command.
type output struct {
	ok, hung bool
	stdout   []byte
	text     string // the command, its exit code and its standard error
}

// api returns the address of a process that works, if there is one.
func (w *world) api() string {
	return "http://" + w.processes[max(0, slices.IndexFunc(w.processes, func(p *process) bool { return p.stop != nil && !p.frozen }))].address
}

// command returns a function that runs a command. The function may run in another goroutine.
func (w *world) command(args ...string) func() output {
	flags := append(w.tokenFlags("operator"), "--api", w.api())
	return func() output {
		ctx, cancel := context.WithTimeout(context.Background(), commandTimeout)
		defer cancel()
		result := w.host("operator").Run(ctx, slices.Concat(args, flags)...)
		text := fmt.Sprintf("causeway %s: exit code %d\n%s", strings.Join(args, " "), result.Code, progressLines.ReplaceAllString(result.Stderr, "$1"))
		return output{result.Code == 0 && ctx.Err() == nil, ctx.Err() != nil, []byte(result.Stdout), strings.TrimSpace(text)}
	}
}

func (w *world) causeway(args ...string) output {
	out := w.command(args...)()
	w.logf("%s", out.text)
	if !out.ok {
		w.lastRefusal = out.text
	}
	return out
}

// get reads from the API, which takes far less CPU time than a command. It returns the HTTP status, or 0.
func (w *world) get(result any, path, direction string) int {
	return w.getWithin(15*time.Second, result, path, direction)
}

func (w *world) getWithin(timeout time.Duration, result any, path, direction string) int {
	client := http.Client{Timeout: timeout, Transport: w.transportOf("operator")}
	response, err := client.Get(w.api() + "/api/v1/" + path + "?direction=" + direction + "&route=" + w.routeName)
	if err != nil {
		return 0
	}
	defer response.Body.Close()
	if json.NewDecoder(response.Body).Decode(result) != nil && response.StatusCode == http.StatusOK {
		return 0
	}
	return response.StatusCode
}

// statusPoints reads the recovery points of a direction. It does not wait for a hanging leader, which would delay the steps.
func (w *world) statusPoints(direction string) recoveryPoints {
	const timeout = 20 * time.Millisecond
	type totals struct {
		Topic         string
		RecoveryPoint time.Time `json:"recovery_point"`
	}
	var status struct{ Route totals }
	var topics struct{ Items []totals }
	if w.getWithin(timeout, &status, "status", direction) == http.StatusOK {
		w.getWithin(timeout, &topics, "topics", direction)
	}

	claimed := recoveryPoints{ofAll: status.Route.RecoveryPoint, byTopic: map[string]time.Time{}}
	for _, one := range topics.Items {
		claimed.byTopic[modelName(one.Topic)] = one.RecoveryPoint
	}
	return claimed
}

// conditions returns those of a direction, or none if the API does not respond.
func (w *world) conditions(direction string) []condition {
	var status struct {
		Route struct{ Conditions []condition }
	}
	w.get(&status, "status", direction)
	return status.Route.Conditions
}

// sourceName is the name by which the route of a topic knows it.
func (w *world) sourceName(t *topic) string { return w.nameOn(t.source(), t) }

// selectionFlags omits --route if the operator knows of only one direction.
func (w *world) selectionFlags(s selection) (flags []string) {
	if s.route != s.topic.route || slices.ContainsFunc(w.topics, func(t *topic) bool { return t.route != s.route || t.removed }) || !w.settled {
		flags = []string{"--route", w.routeName}
	}
	source := w.sites[slices.Index([]string{forward, backward}, s.route)]
	if !s.whole {
		flags = append(flags, "--topics", w.nameOn(source, s.topic))
	}
	return flags
}

// cutoverFlags is like selectionFlags, but keeps a command for all topics of a direction away from the other direction.
func (w *world) cutoverFlags(kind string, s selection) []string {
	if kind == rebuildCopy {
		return w.topicArguments(s)
	}
	flags := w.selectionFlags(s)
	repeatsFailback := kind == rebuild && s.topic.phase == mirroring
	concernsOther := slices.ContainsFunc(w.topics, func(t *topic) bool {
		return t.route != s.topic.route && repeatsFailback || t.route != s.route && t.phase != mirroring
	})
	switch {
	case !s.whole || !concernsOther:
		return flags
	case promotes(kind):
		return append(flags, "--accept", riskOf("not_mirrored_back"))
	}

	var names []string
	for _, t := range w.selected(s) {
		if (t.phase == mirroring) == (s.topic.phase == mirroring) {
			names = append(names, w.nameOn(w.sites[0], t))
		}
	}
	return append(flags, "--topics", strings.Join(names, "|"))
}

// leaderless reports whether the command has retried a request because a direction had no leader.
func (r *cutoverResult) leaderless() bool { return strings.Contains(r.output, "(no_leader,") }

// topicArguments names the selected topics for a command that has no --topics.
func (w *world) topicArguments(s selection) []string {
	args := []string{"--route", w.routeName}
	for _, t := range w.selected(s) {
		if t == s.topic || t.replicated() {
			args = append(args, w.sourceName(t))
		}
	}
	return args
}

// destination returns the value of --to.
func (w *world) destination(s selection) string {
	return w.sites[slices.Index([]string{backward, forward}, s.route)].name
}

func (w *world) repeatCommand(last *repeatable, omitsDestination bool) output {
	args := slices.Concat(strings.Fields(last.kind), []string{"--yes", "--timeout", w.cutoverTimeout(), "--details"}, last.flags)
	if promotes(last.kind) && !omitsDestination {
		args = append(args, "--to", w.destination(last.selection))
	}
	out := w.command(args...)()
	w.logf("%s", out.text)
	return out
}

// cutoversSince returns the IDs of the plans that have started after a time, as far as a direction knows them.
func (w *world) cutoversSince(start time.Time, direction string) (ids []string) {
	var list struct {
		Items []struct {
			ID      string
			Started time.Time
		}
	}
	w.get(&list, "cutovers", direction)
	for _, listed := range list.Items {
		if !listed.Started.Before(start) {
			ids = append(ids, listed.ID)
		}
	}
	return ids
}

type readinessView struct {
	Ready    bool
	Failover string
	Problems []condition
}

func (w *world) readiness(route string) (view readinessView) {
	w.get(&view, "readiness", route)
	return view
}

func (w *world) caughtUp(within time.Duration) bool {
	ok, _ := w.waitForMirror(within)
	return ok
}

// waitForMirror runs `wait`. failedOver is true if the command warns of topics that no direction mirrors.
func (w *world) waitForMirror(within time.Duration) (ok, failedOver bool) {
	out := w.causeway("wait", "--timeout", within.String())
	return out.ok, strings.Contains(string(out.stdout), "failed over, not replicated")
}

func (w *world) verify(t *topic) (equal bool, text string) {
	args := []string{"verify", "--config", w.path("causeway.yaml"), "--route", w.routeName, "--timeout", "5s"}
	args = append(args, "--topics", w.nameOn(w.sites[0], t))
	if w.startedLate(t) {
		args = append(args, "--from", "mirror-start")
	}
	out := w.causeway(args...)
	return out.ok, out.text + "\n" + string(out.stdout)
}

// exportAndAccept returns the exported records, or nil without an export.
func (w *world) exportAndAccept(s selection) (exported exportedRecords) {
	file := w.path(w.unique("export"))
	if !w.has("no-export") && w.causeway(append([]string{"gaps", "export", "--all", file}, w.selectionFlags(s)...)...).ok {
		exported = readExport(file)
	}
	w.causeway(append([]string{"gaps", "accept", "--yes"}, w.selectionFlags(s)...)...)
	return exported
}

// exportedRecords has the highest exported offset of each record, by its ID.
type exportedRecords map[string]int64

func (e exportedRecords) has(id string) bool {
	_, found := e[id]
	return found
}

func readExport(file string) exportedRecords {
	lines, err := os.ReadFile(file)
	if err != nil {
		return nil
	}
	exported := exportedRecords{}
	for line := range bytes.Lines(lines) {
		var r struct {
			Offset  int64
			Value   []byte
			Headers []kgo.RecordHeader
		}
		_ = json.Unmarshal(line, &r) // the record then counts as missing
		id := recordID(r.Value, r.Headers)
		exported[id] = max(exported[id], r.Offset)
	}
	return exported
}

type knownGap struct {
	Topic, Cluster, Kind string
	Code                 string
	TopicID              string `json:"topic_id"`
	Partition            int
	From, To             int64
	Inexact              bool
	Accepted             time.Time
}

func (g knownGap) has(t *topic, s *site, e entry) bool {
	return modelName(g.Topic) == t.name && g.Cluster == s.name && g.Partition == e.partition && g.From <= e.offset && (e.offset < g.To || g.To < 0)
}

func (w *world) listGaps(route string) (gaps []knownGap, known bool) {
	var list struct{ Items []knownGap }
	known = w.get(&list, "gaps", route) == http.StatusOK
	return list.Items, known
}

// uniqueRange is a range in which a rebuild would delete records that the other cluster lacks.
type uniqueRange struct {
	Topic, Code string
	TopicID     string `json:"topic_id"`
	Partition   int
	From, To    int64
}

func (u uniqueRange) has(t *topic, c storedCopy) bool {
	sameTopic := modelName(u.Topic) == t.name && u.TopicID == base64.RawURLEncoding.EncodeToString(c.topicID[:])
	return sameTopic && u.Partition == c.partition && u.From <= c.offset && c.offset < u.To
}

// listUniqueRecords returns what the dry run of a rebuild lists.
func (w *world) listUniqueRecords(kind string, s selection, accept []string) []uniqueRange {
	var report struct {
		Unique []uniqueRange `json:"unique_records"`
	}
	args := append(w.cutoverArgs(kind, s, accept, ""), "--dry-run")
	_ = json.Unmarshal(w.command(args...)().stdout, &report) // the operator has then seen no list
	w.logf("the dry run lists %+v", report.Unique)
	return report.Unique
}

// offsetClaim is what the status says about the offsets of a partition.
type offsetClaim struct {
	Topic, Offsets string
	Partition      int
	Shifted        []struct{ From, To int64 } `json:"shifted_offsets"`
	Acked          int64
}

func (w *world) offsetClaims(t *topic) []offsetClaim {
	var list struct{ Items []offsetClaim }
	w.get(&list, "partitions", t.route)
	return slices.DeleteFunc(list.Items, func(c offsetClaim) bool { return modelName(c.Topic) != t.name || c.Offsets == "" })
}

var pauseVerbs = map[bool]string{true: "pause", false: "resume"}

func (w *world) setRoutePaused(paused bool) {
	w.causeway("routes", pauseVerbs[paused], w.routeName)
	if !paused {
		for _, p := range w.processes {
			p.stateOpened = time.Now()
		}
	}
}

func (w *world) setTopicPaused(t *topic, paused bool) {
	w.causeway("topics", pauseVerbs[paused], w.sourceName(t), "--route", w.routeName)
}

func (w *world) selectTopic(t *topic, selected bool) bool {
	command := map[bool][]string{true: {"topics", "add"}, false: {"topics", "remove", "--yes"}}[selected]
	out := w.causeway(append(command, w.sourceName(t), "--route", w.routeName)...)
	return out.ok || strings.Contains(out.text, "mirrored already")
}

// giveUp retires a topic that was deleted after its failback.
func (w *world) giveUp(t *topic) {
	if t.removed && !t.on[t.active].exists() {
		t.stopped = false // the operator no longer repeats its rebuild
		w.causeway("cutovers", "retire", "--yes", "--route", w.routeName, "--topics", w.nameOn(t.active.other, t))
	}
}

func (w *world) backUp() { w.causeway("backup", "--file", w.path("backup.json")) }

func (w *world) restore() {
	if _, err := os.Stat(w.path("backup.json")); err == nil {
		w.causeway("restore", w.path("backup.json"))
		w.settled = false
	}
}

func (w *world) syncGroup(group string) {
	w.causeway("groups", "sync", group, "--route", w.routeName)
}

func (w *world) resetTo(t *topic, r remedy) (ok, skipsLaterRecords bool) {
	args := []string{"partitions", "reset", "--yes", "--route", w.routeName, "--topic", w.sourceName(t), "--to", r.position}
	if r.partition != "" {
		args = append(args, "--partition", r.partition)
	}
	out := w.causeway(args...)
	return out.ok, bytes.Contains(out.stdout, []byte("records that are produced until then are skipped too"))
}

// lossCodes announce that the new active cluster may lack records of a topic or a partition, beyond the listed offsets.
var lossCodes = strings.Fields(`records_missing target_may_lack_records target_lost_records rebuild_interrupted
	rebuild_incomplete spill_not_written log_truncated cutover_offsets_rewound topic_recreated source_topic_recreated
	source_diverged partition_halted`)

// The codes of the blockers that concern gaps, groups and access.
var (
	gapBlockers    = regexp.MustCompile(`stranded_records|known_gaps|log_truncated|target_deleted_records`)
	groupBlockers  = regexp.MustCompile(`^group_`)
	accessBlockers = regexp.MustCompile(`^acl_|^access_`)
	// The operator never accepts these, because the clients of the gateways would lose a topic.
	topicBlockers = regexp.MustCompile(`^(topic_not_moved|topic_used_by_\w+|gateway_clients_unknown)$`)

	unresponsiveBlocker = regexp.MustCompile(`^gateway_unresponsive$`)
)

const (
	aclNotOnTarget      = "acl_not_on_target"
	failoverBlocked     = "failover_blocked"
	groupNotSynced      = "group_not_synced"
	groupsNotChecked    = "groups_not_checked"
	groupSkips          = "group_skips_records"
	groupRepeats        = "group_repeats_records"
	topicNotMirrored    = "topic_not_mirrored"
	failedOver          = "failed_over"
	groupOnBothClusters = "group_on_both_clusters"
	writtenAfterCutover = "source_written_after_cutover"
	destinationRequired = "destination_required"
	strandedRecords     = "stranded_records"
	knownGaps           = "known_gaps"
	offsetsDiffer       = "offsets_differ"
	offsetsInexact      = "cutover_offsets_inexact"
	topicRebuilt        = "topic_rebuilt"
	onlyCopy            = "only_copy"
	sourceReachable     = "source_reachable"
	stillWritten        = "source_still_written"
)

type condition struct {
	Code, Severity, Message, Remedy, Failover, Effect string
	Subjects                                          []string
	Risk                                              string
	Acceptable, Accepted                              bool
}

type groupReport struct {
	Group      string
	Partitions []struct {
		Topic, State, Problem string
		Partition             int
		SourceOffset          int64 `json:"source_offset"`
		Skips                 int64 // negative if the number is unknown
		Repeats               int64
		RepeatsAtMost         int64 `json:"repeats_at_most"`
	}
}

type plan struct {
	ID, Kind, State    string
	Reason             string
	Direction          string
	Reverse, Rebuild   bool
	WholeRoute         bool `json:"whole_route"`
	Topics, Remaining  []string
	Accept             []string
	Blockers, Warnings []condition
	Groups             []groupReport
	Decisions          decisions
	Clients            []struct {
		ID      string `json:"client_id"`
		Outcome string
	}
	Partitions []struct {
		Topic        string
		Partition    int
		SourceOffset int64 `json:"source_offset"`
		Missing      int64
		InGaps       int64 `json:"in_gaps"`
	}
	Totals struct {
		RecoveryPoint time.Time `json:"recovery_point"`
	}
	RecoveryPoints map[string]time.Time `json:"recovery_points"`
}

func (p *plan) recoveryPoints() recoveryPoints {
	claimed := recoveryPoints{ofAll: p.Totals.RecoveryPoint, byTopic: map[string]time.Time{}}
	for name, point := range p.RecoveryPoints {
		claimed.byTopic[modelName(name)] = point
	}
	return claimed
}

func (p *plan) command() string {
	switch {
	case p.Reverse:
		return reverse
	case p.Kind == "rebuild":
		return rebuildCopy
	case p.Rebuild:
		return rebuild
	case p.Kind == "undo", p.Kind == "retire":
		return "cutovers " + p.Kind
	}
	return p.Kind
}

type partitionID struct {
	topic     string // the name on the cluster a
	partition int
}

func modelNames(topics []string) (names []string) {
	for _, topic := range topics {
		names = append(names, modelName(topic))
	}
	return names
}

// exactness has the source offsets of the groups and partitions that are reported as exact.
type exactness map[string]map[partitionID]int64

func (e exactness) add(g groupReport) {
	e[g.Group] = map[partitionID]int64{}
	for _, p := range g.Partitions {
		if p.State == "exact" {
			e[g.Group][partitionID{modelName(p.Topic), p.Partition}] = p.SourceOffset
		}
	}
}

func (w *world) exactGroups(t *topic) exactness {
	exact := exactness{}
	for name, g := range t.groups {
		if report := (groupReport{}); g.started && w.get(&report, "groups/"+name, t.route) == http.StatusOK {
			exact.add(report)
		}
	}
	return exact
}

// stoppedNotice is in the reason of a plan that has ended early, and may have deleted its topics on the standby.
const stoppedNotice = "may not be mirrored until"

// cutoverResult is the outcome of a cutover command.
type cutoverResult struct {
	done, hung    bool
	took          time.Duration // without the later dry run
	disturbed     bool
	output        string
	topics        []string // by their names in the model
	planned       []string // like topics, but from the later dry run if previewed is set
	blockers      []condition
	warnings      []condition
	acceptedRisks []string
	decisions     decisions
	codes         []string // of the blockers
	previewed     bool     // the command has reported no blockers, so they are those of a later dry run without --accept
	refusedWith   []string // the codes that the command has printed, if it has started no plan
	acceptable    []string // the codes, if the operator can accept all blockers
	remedies      []remedy
	stopped       bool            // the topics may not be mirrored until the operator repeats the rebuild
	purged        bool            // the export has failed, because records of a gap were deleted
	inexact       []string        // the topics for which a blocker announces duplicates
	exported      exportedRecords // nil without an export
	announced     []uniqueRange   // see announcedRanges
}

// cutoverArgs returns a command line. A failback writes its export to a file, unless that is "".
func (w *world) cutoverArgs(kind string, s selection, accept []string, export string) []string {
	args := slices.Concat(strings.Fields(kind), []string{"--yes", "--timeout", w.cutoverTimeout(), "-o", "json", "--details"}, w.cutoverFlags(kind, s))
	if promotes(kind) {
		args = append(args, "--to", w.destination(s))
	}
	if mayRebuild(kind) && !w.withoutExport && export != "" {
		args = append(args, "--export-stranded", export)
	}
	if len(risksOf(accept)) > 0 {
		args = append(args, "--accept", strings.Join(risksOf(accept), ","))
	}
	if kind == failover && w.has("unchecked-groups") {
		args = append(args, "--accept", riskOf(groupsNotChecked))
	}
	return args
}

// dryRun runs a command with --dry-run. Its export does not count as a saved copy of a record.
func (w *world) dryRun(kind string, s selection, accept []string) plan {
	return w.readPlan(append(w.cutoverArgs(kind, s, accept, w.path(w.unique("dry-run"))), "--dry-run"))
}

// readPlan runs a command that prints a plan as JSON.
func (w *world) readPlan(args []string) (report plan) {
	_ = json.Unmarshal(w.command(args...)().stdout, &report) // the report then has no state
	return report
}

var printedBlocker = regexp.MustCompile(`(?m)^blocker: .*\((\w+)\)$`)

// refusalCodes returns the codes with which a command was refused.
func refusalCodes(out output) (codes []string) {
	if len(out.stdout) > 0 { // the report of a plan
		return nil
	}
	for _, match := range printedBlocker.FindAllStringSubmatch(out.text, -1) {
		codes = append(codes, match[1])
	}
	return codes
}

// expiredBlockers returns the blockers with a time limit that a command has printed, and that its later dry run lacks.
func expiredBlockers(out output, remaining []condition) (expired []condition) {
	for _, code := range without(refusalCodes(out), codesOf(remaining)...) {
		if code == "gateway_bypassed" || code == "gateway_clients_unknown" {
			expired = append(expired, condition{Code: code, Acceptable: strings.Contains(out.text, "--accept "+riskOf(code))})
		}
	}
	return expired
}

var (
	printedLoss  = regexp.MustCompile(`(?m)^warning: (.*) \((stranded_records|only_copy)\)$`)
	printedRange = regexp.MustCompile(`(\S+)-(\d+) \(\S+ records? at offsets (\d+) to (\d+)\)`)
)

// announcedRanges returns the ranges that a command has listed before its plan has deleted anything. The text has no
// topic IDs. If the text omits ranges, the report supplies them.
func announcedRanges(out output) (listed []uniqueRange) {
	var report struct {
		Unique []uniqueRange `json:"unique_records"`
	}
	_ = json.Unmarshal(out.stdout, &report) // a command that has lost its server prints no report

	for _, warning := range printedLoss.FindAllStringSubmatch(out.text, -1) {
		code := warning[2]
		for _, match := range printedRange.FindAllStringSubmatch(warning[1], -1) {
			partition, _ := strconv.Atoi(match[2]) // the pattern allows only digits
			from, _ := strconv.ParseInt(match[3], 10, 64)
			last, _ := strconv.ParseInt(match[4], 10, 64)
			listed = append(listed, uniqueRange{Topic: match[1], Code: code, Partition: partition, From: from, To: last + 1})
		}
		for _, one := range report.Unique {
			if one.Code == code && strings.HasSuffix(warning[1], " more") {
				listed = append(listed, one)
			}
		}
	}
	return listed
}

func (w *world) cutoverCommand(kind string, s selection, accept []string) func() cutoverResult {
	export := w.path(w.unique("export"))
	preview := w.command(append(w.cutoverArgs(kind, s, nil, ""), "--dry-run")...)
	command := w.command(w.cutoverArgs(kind, s, accept, export)...)
	return func() cutoverResult {
		start := time.Now()
		out, p := command(), plan{}
		_ = json.Unmarshal(out.stdout, &p) // a refused command prints no report
		result := cutoverResult{done: p.State == "done", hung: out.hung, output: strings.ReplaceAll(out.text, w.dir, ""), topics: modelNames(p.Topics)}
		result.took = time.Since(start)
		result.previewed = !result.done && !out.hung && len(p.Blockers) == 0
		if result.previewed {
			_ = json.Unmarshal(preview().stdout, &p)
			p.Blockers = append(p.Blockers, expiredBlockers(out, p.Blockers)...)
		}
		result.planned = modelNames(p.Topics)
		result.decisions = p.Decisions
		result.blockers = p.Blockers
		result.warnings = p.Warnings
		result.acceptedRisks = p.Accept
		result.announced = announcedRanges(out)
		result.refusedWith = refusalCodes(out)
		for _, b := range p.Blockers {
			result.codes, result.remedies = append(result.codes, b.Code), append(result.remedies, w.remediesOf(s.route, b)...)
			if b.Code == offsetsInexact {
				result.inexact = topicName.FindAllString(strings.Join(b.Subjects, " "), -1)
			}
		}
		if !slices.ContainsFunc(p.Blockers, func(b condition) bool { return !b.Acceptable || topicBlockers.MatchString(b.Code) }) {
			result.acceptable = result.codes
		}
		for _, found := range slices.Concat(p.Blockers, p.Warnings) {
			text := found.Message + strings.Join(found.Subjects, " ")
			if found.Code == "logs_not_compared" && strings.Contains(text, "a transaction is open at offset") {
				result.remedies = append(result.remedies, remedy{intent: abortOnStandby, route: s.route})
			}
		}
		if !result.done && mayRebuild(kind) { // a failed export has no blocker, and prints the command while it waits
			for _, abort := range abortCommand.FindAllStringSubmatch(out.text, -1) {
				t := w.topicNamed(modelName(abort[1]))
				result.remedies = append(result.remedies, remedy{intent: abortOnStandby, topic: t, route: s.route})
			}
		}
		result.stopped = strings.Contains(out.text, stoppedNotice)
		result.purged = strings.Contains(out.text, "has already deleted")
		if out.ok {
			result.exported = readExport(export)
		}
		return result
	}
}

// cutover is the report of a finished cutover.
type cutover struct {
	pendingCutover

	kind      string
	topics    []string
	remaining []string // the topics for which the cutover has ended early
	promoted  []string // the remaining topics of a `promote --reverse` that are promoted
	stopped   bool     // the remaining topics may not be mirrored until the operator repeats the rebuild

	gaps          map[partitionID]offsetRange
	missing       map[partitionID]int64 // also counts the known gaps before the cutover offset
	decisions     decisions
	sourceUnknown bool // the source could not be read, so it may also have other topics and partitions
	exact         exactness
	skipsNothing  map[string]map[partitionID]bool  // by group
	repeatsAtMost map[string]map[partitionID]int64 // by group; only the limits of unknown amounts
	points        recoveryPoints
	memberOutcome string              // what the cutover means for the running group member
	warnings      map[string][]string // the messages, by code
	subjects      map[string][]string // of the warnings, by code

	id        string // of the plan; it starts with the time
	direction string // that has run the plan
}

// warnsOf reports whether a warning with a code names a topic.
func (c *cutover) warnsOf(code string, t *topic) bool {
	return slices.Contains(topicName.FindAllString(strings.Join(c.warnings[code], " "), -1), t.name)
}

// warnsOfGroup reports whether a warning with a code names a group. If group sync has failed as a whole, group_not_synced
// names no group, and stands for all.
func (c *cutover) warnsOfGroup(name, code string) bool {
	subjects, warned := c.subjects[code]
	coversAllGroups := warned && len(subjects) == 0 && code == groupNotSynced
	return coversAllGroups || slices.Contains(subjects, name)
}

// warnsOfPartition reports whether a warning with one of the codes names a partition, or its whole topic.
func (c *cutover) warnsOfPartition(t *topic, partition int, codes ...string) bool {
	for _, code := range codes {
		for _, subject := range subjectName.FindAllStringSubmatch(strings.Join(c.subjects[code], " "), -1) {
			if subject[1] == t.name && (subject[2] == "" || subject[2] == strconv.Itoa(partition)) {
				return true
			}
		}
	}
	return false
}

// addGroup adds what the report says about a group.
func (c *cutover) addGroup(g groupReport) {
	c.exact.add(g)
	c.skipsNothing[g.Group] = map[partitionID]bool{}
	c.repeatsAtMost[g.Group] = map[partitionID]int64{}
	for _, p := range g.Partitions {
		if p.Repeats < 0 && p.RepeatsAtMost >= 0 {
			c.repeatsAtMost[g.Group][partitionID{modelName(p.Topic), p.Partition}] = p.RepeatsAtMost
		}
		c.skipsNothing[g.Group][partitionID{modelName(p.Topic), p.Partition}] = p.Skips == 0 && p.Problem == ""
	}
}

// leavesBehind reports whether the cutover has not waited for a gateway.
func (c *cutover) leavesBehind(g *gateway) bool {
	return strings.Contains(strings.Join(c.warnings["gateway_unresponsive"], " "), ":"+g.port())
}

// validUpTo returns the highest offset that an application may have stored outside Kafka.
func (c *cutover) validUpTo(t *topic, partition int) int64 {
	offset := int64(math.MaxInt64)
	pattern := regexp.MustCompile(fmt.Sprintf(`%s-%d\b[^(]*\(offset (\d+)`, t.name, partition)) // partitions may share an offset
	if match := pattern.FindStringSubmatch(strings.Join(c.warnings["stored_offsets_ahead"], " ")); match != nil {
		_, _ = fmt.Sscanf(match[1], "%d", &offset) // without a warning, every offset is valid
	}
	return offset
}

// warnsOfAccess reports whether a warning with a code names an access to a topic.
func (c *cutover) warnsOfAccess(code string, t *topic, access string) bool {
	principal, operation, _ := strings.Cut(access, " ")
	resource := `topic \S*` + t.name
	if principal == "group" {
		resource = "group " + groups[0]
	}
	return slices.ContainsFunc(c.warnings[code], regexp.MustCompile(`(?i)`+operation+` on `+resource+` for [^)]*User:`+principal).MatchString)
}

type offsetRange struct{ from, to int64 }

// listCutovers returns the finished cutovers that the model does not include yet. known is false while one is running.
func (w *world) listCutovers(route string) (finished []cutover, known bool) {
	var list struct{ Items []plan }
	code := w.get(&list, "cutovers", route)
	if code == http.StatusNotFound { // a reverse direction is removed when it has returned all topics
		route = opposite(route)
		code = w.get(&list, "cutovers", route)
	}
	if code != http.StatusOK {
		return nil, false
	}
	var promotions struct {
		Items []struct{ Topic, Plan string }
	}
	plans := slices.DeleteFunc(list.Items, func(p plan) bool { return w.cutovers[p.ID] })
	for i := range plans {
		p := &plans[i]
		if p.State == "running" || w.get(p, "cutovers/"+p.ID, route) != http.StatusOK ||
			p.Reverse && len(p.Remaining) > 0 && w.get(&promotions, "promotions", route) != http.StatusOK {
			return nil, false
		}
	}
	for _, p := range plans {
		w.cutovers[p.ID] = true
		c := cutover{
			id: p.ID, kind: p.command(), topics: modelNames(p.Topics), remaining: modelNames(p.Remaining),
			gaps: map[partitionID]offsetRange{}, exact: exactness{}, warnings: map[string][]string{},
			missing: map[partitionID]int64{}, decisions: p.Decisions, stopped: strings.Contains(p.Reason, stoppedNotice),
			direction: p.Direction, subjects: map[string][]string{}, skipsNothing: map[string]map[partitionID]bool{},
			repeatsAtMost: map[string]map[partitionID]int64{}, points: p.recoveryPoints(),
		}
		for _, one := range promotions.Items {
			if one.Plan == p.ID {
				c.promoted = append(c.promoted, modelName(one.Topic))
			}
		}
		for _, one := range p.Partitions {
			gap := offsetRange{one.SourceOffset, one.SourceOffset + one.Missing - one.InGaps}
			c.missing[partitionID{modelName(one.Topic), one.Partition}] = one.Missing
			if one.Missing < 0 {
				gap.to, c.sourceUnknown = math.MaxInt64, true
			}
			c.gaps[partitionID{modelName(one.Topic), one.Partition}] = gap
		}
		for _, client := range p.Clients {
			if client.ID == memberClient {
				c.memberOutcome = client.Outcome
			}
		}
		for _, g := range p.Groups {
			c.addGroup(g)
		}
		for _, warning := range p.Warnings {
			c.warnings[warning.Code] = append(c.warnings[warning.Code], warning.Message)
			c.subjects[warning.Code] = append(c.subjects[warning.Code], warning.Subjects...)
		}
		w.noteRemovedGateways(p.Reason)
		w.logf("report: %+v", p)
		finished = append(finished, c)
	}
	return finished, true
}

func (w *world) cancelCutovers() {
	var plans []struct{ ID, State, Route string }
	_ = json.Unmarshal(w.command("cutovers", "list", "-o", "json")().stdout, &plans) // without a list, nothing is canceled
	for _, p := range plans {
		if p.State == "running" {
			w.causeway("cutovers", "cancel", p.ID, "--route", p.Route)
		}
	}
}

// status is the verdict on the deployment.
type status struct {
	w       *world
	healthy bool
	routes  map[string]*routeStatus
}

// The values of a route's readiness for a failover.
const (
	ready           = "ready"
	readyWithLimits = "ready with limits"
	notAssessed     = "not assessed"
	notReady        = "not ready"
)

const unknownLag = -1

type routeStatus struct {
	failover      string
	possible      bool          // a failover would succeed
	blockers      []string      // of a failover
	lag           int64         // includes the records that an open transaction holds back
	recoveryPoint time.Duration // negative if it is unknown
	completeUntil time.Time     // the recovery point as a time
	limits        []string      // the codes that limit the readiness
	conditions    []condition
}

func (w *world) status() status {
	var list struct {
		Routes []struct {
			Direction string
			Status    struct {
				Route struct {
					Failover      string
					Conditions    []condition
					Possible      bool      `json:"failover_possible"`
					Blockers      []string  `json:"failover_blockers"`
					Lag           int64     `json:"lag_records"`
					HeldBack      int64     `json:"held_back_records"`
					RecoveryPoint float64   `json:"recovery_point_seconds"`
					CompleteUntil time.Time `json:"recovery_point"`
				}
			}
		}
	}
	out := w.command("status", "-o", "json")()
	s := status{w, out.ok, map[string]*routeStatus{}}
	_ = json.Unmarshal(out.stdout, &list) // without a response, there is no verdict on any route
	for _, one := range list.Routes {
		r := one.Status.Route
		route := &routeStatus{
			failover: r.Failover, possible: r.Possible, blockers: r.Blockers, lag: r.Lag, conditions: r.Conditions,
			recoveryPoint: time.Duration(r.RecoveryPoint * float64(time.Second)), completeUntil: r.CompleteUntil,
		}
		if r.Lag != unknownLag {
			route.lag += r.HeldBack
		}
		for _, c := range r.Conditions {
			if c.Failover != "" {
				route.limits = append(route.limits, c.Code)
			}
		}
		s.routes[one.Direction] = route
	}
	w.logf("status: %s", s)
	return s
}

func (s status) String() string {
	var text strings.Builder
	fmt.Fprint(&text, "healthy: ", s.healthy)
	for _, name := range slices.Sorted(maps.Keys(s.routes)) {
		fmt.Fprintf(&text, "\n  route %s: %s, lag: %d", name, s.routes[name].failover, s.routes[name].lag)
		for _, c := range s.routes[name].conditions {
			fmt.Fprintf(&text, "\n    %s %s %v: %s", c.Severity, c.Code, c.Subjects, c.Message)
		}
	}
	return text.String()
}

// problems returns the first problem of each route.
func (s status) problems() (codes []string) {
	if len(s.routes) == 0 {
		return []string{"no-response"}
	}
	for _, r := range s.routes {
		if i := slices.IndexFunc(r.conditions, func(c condition) bool { return c.Severity != "info" }); i >= 0 {
			codes = append(codes, r.conditions[i].Code)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(codes)))
}

// reportsDamagedState reports whether the status tells the operator to stop all processes because of the state topic.
func (s status) reportsDamagedState() bool {
	return strings.Contains(s.String(), "the state store is damaged")
}

func (s status) remedies() (all []remedy) {
	for _, name := range slices.Sorted(maps.Keys(s.routes)) {
		for _, c := range s.routes[name].conditions {
			if c.Severity != "info" || c.Code == "promoted" || c.Code == topicNotMirrored || c.Code == knownGaps || c.Code == keysDiffer {
				all = append(all, s.w.remediesOf(name, c)...)
			}
		}
	}
	return all
}

var (
	remedyCommand = regexp.MustCompile("causeway (failback --rebuild|failback|routes resume|topics rebuild|topics resume|topics remove|partitions reset|gaps accept)")
	configCommand = regexp.MustCompile(`kafka-configs.sh \S+ \S+ --alter --topic (\S+) --add-config '([^=]+)=\[?([^]']+)`)
	abortCommand  = regexp.MustCompile(`kafka-transactions.sh \S+ \S+ abort --topic (\S+)`)
	resetPosition = regexp.MustCompile(`--to (target|earliest|latest|\d+)`)
	topicName     = regexp.MustCompile(`\bt\d`)
	subjectName   = regexp.MustCompile(`\b(t\d)(?:-(\d))?\b`)
)

// manualFixes has the intents of the conditions whose fixes name no command. The operator does not edit the file, and
// instead restores a topic that it names.
var manualFixes = map[string]string{
	"config_conflict":          alignConfig,
	"topic_missing":            createTopic,
	"topic_pattern_suspicious": createTopic,
	"topic_stopped":            createTopic,
	"transaction_stalled":      abortOnSource,
	targetTransactionOpen:      abortOnStandby,
}

// remediesOf returns the first command that a condition names, for each of its topics or partitions.
func (w *world) remediesOf(route string, c condition) (all []remedy) {
	if command := configCommand.FindStringSubmatch(c.Message); c.Code == "sync_failed" && command != nil {
		t := w.topicNamed(modelName(command[1]))
		return []remedy{{intent: alterConfig, topic: t, route: route, config: command[2], value: command[3]}}
	}

	text := c.Message + "`" + c.Remedy
	r := remedy{route: route, intent: manualFixes[c.Code]}
	// The operator has tried to add the topic again, and prefers a rebuild if the message offers one.
	if strings.Contains(c.Message, "cutovers retire") && !strings.Contains(c.Message, rebuild+" --topics") {
		r.intent = retire
	}
	if abortable(c) || c.Code == "open_transaction" && strings.Contains(c.Message, "has lost the marker") {
		r.intent = abortOnSource
	}
	if c.Code == topicNotMirrored {
		r.intent = addTopic
	}
	if command := remedyCommand.FindStringSubmatch(text); r.intent == "" && command != nil {
		r.intent = command[1]
	}
	if r.intent == "" {
		return nil
	}
	position := resetPosition.FindStringSubmatch(text)
	if r.intent == reset {
		r.position = "earliest"
		// The offset at which a log has diverged applies only to the partition that the message names.
		if position != nil && (c.Code != "source_diverged" || len(c.Subjects) == 1) {
			r.position = position[1]
		}
	}
	subjects := subjectName.FindAllStringSubmatch(cmp.Or(strings.Join(c.Subjects, " "), c.Message), -1)
	if len(subjects) == 0 || r.intent == failback {
		return []remedy{r}
	}
	for _, subject := range subjects {
		r.topic = w.topicNamed(subject[1])
		if r.intent == reset && r.position != "target" {
			r.partition = cmp.Or(subject[2], "0")
		}
		all = append(all, r)
	}
	return all
}
