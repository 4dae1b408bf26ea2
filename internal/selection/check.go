package selection

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/status"
)

// Entry is one item of a topic list.
type Entry struct {
	Key  string // the config key or option that contains the item
	Text string
}

// Entries returns the items of one config key or option.
func Entries(key string, texts ...string) []Entry {
	entries := make([]Entry, len(texts))
	for i, text := range texts {
		entries[i] = Entry{Key: key, Text: text}
	}
	return entries
}

// Lists holds all settings in which an operator refers to source topics.
type Lists struct {
	Include, Exclude []Entry // RE2 patterns that must match the whole name
	Added            []Entry // names of topics that are mirrored without a pattern
	Rules            []Entry // the patterns of route.topics.rules
	Settings         []Entry // names of topics that have an entry in a mapping file
}

// Source describes the source cluster.
type Source struct {
	// Topics holds the sorted names of the source cluster's topics. Internal topics may be omitted.
	Topics []string
	// SkipReason returns why one of the topics is not mirrored, or "" if it is mirrored.
	SkipReason func(topic string) string
}

// Values of Problem.Reason.
const (
	ReasonMissing  = "does not exist on the source"
	ReasonInternal = "is an internal topic and cannot be mirrored"
	reasonNoMatch  = "matches no topic on the source"
)

// ReasonStopped is the result of Source.SkipReason for a topic that has left the route. The state does not record the cause.
const ReasonStopped = "it was stopped by a rebuild, a cutover or an operator"

// CollisionReason says why a topic is not mirrored if another source topic has the same target topic.
func CollisionReason(other, target string) string {
	return "topic " + other + " has the same target topic " + target
}

// CollisionHint is the remedy for a topic that cannot start because of a collision.
func CollisionHint(topic string) string {
	return "give topic " + topic + " another name with a first rule in route.topics.rules, or add it to route.topics.exclude"
}

// Problem describes a configured topic name or pattern that is probably a mistake.
type Problem struct {
	Entry

	Reason string
	Hint   string // the likely correction; may be empty
	// Blocking is true if a topic that the operator asked for is not mirrored. The route then cannot count as caught
	// up, and the Text field holds the name of the topic.
	Blocking bool
	// NotFound is true if the source lists no topic with this name or, unless Blocking is true, none that matches.
	NotFound bool
	// Deleted is true if a pattern has selected the topic, and the source no longer has it.
	Deleted bool
	// Stopped is true if the entry names a topic with ReasonStopped.
	Stopped bool
}

// String returns the problem as one line.
func (p Problem) String() string {
	text := p.Key + `: "` + p.Text + `" ` + p.Reason
	if p.Hint != "" {
		text += "; " + p.Hint
	}
	return text
}

// Missing reports whether the entry names a topic that the source does not list.
func (p Problem) Missing() bool { return p.NotFound && p.Blocking }

// harmless reports whether the entry is a pattern that looks correct, and whose topics may not exist yet.
func (p Problem) harmless() bool { return p.NotFound && !p.Blocking && p.Hint == "" }

// maxHints limits the number of corrections that one check suggests. Each suggestion compares an entry with every
// topic, and a mapping file that several routes share can have thousands of unused entries.
const maxHints = 20

// Check returns the configured topic names and patterns that are ignored or match no source topic. Each alternative of
// a pattern such as a|b is checked separately.
func (l Lists) Check(source Source) []Problem {
	checks := checker{Source: source, seen: map[Entry]bool{}}
	for _, e := range l.Include {
		for _, text := range alternatives(e.Text) {
			checks.include(Entry{Key: e.Key, Text: text})
			checks.wildcard(Entry{Key: e.Key, Text: text}, l.Include, true)
		}
	}

	for _, e := range l.Added {
		checks.required(e)
	}
	for _, e := range l.Exclude {
		for _, text := range alternatives(e.Text) {
			checks.exclude(Entry{Key: e.Key, Text: text})
			checks.wildcard(Entry{Key: e.Key, Text: text}, l.Exclude, false)
		}
	}
	for _, e := range l.Rules {
		for _, text := range alternatives(e.Text) {
			checks.rule(Entry{Key: e.Key, Text: text})
		}
	}
	for _, e := range l.Settings {
		checks.setting(e)
	}
	return checks.problems
}

type checker struct {
	Source

	problems []Problem
	seen     map[Entry]bool
}

func (c *checker) exists(topic string) bool {
	_, found := slices.BinarySearch(c.Topics, topic)
	return found
}

// add records a problem, unless it was already recorded. The hint function may be nil.
func (c *checker) add(p Problem, hint func(text string, topics []string) string) {
	id := p.Entry
	if p.Blocking {
		id.Key = "" // report a topic once, even if several settings name it
	}
	if c.seen[id] {
		return
	}
	c.seen[id] = true
	if hint != nil && len(c.problems) < maxHints {
		p.Hint = hint(p.Text, c.Topics)
	}
	c.problems = append(c.problems, p)
}

// required checks the name of a topic that must be mirrored.
func (c *checker) required(e Entry) {
	switch {
	case Internal(e.Text):
		c.add(Problem{Entry: e, Reason: ReasonInternal, Hint: "remove it from the list", Blocking: true}, nil)
	case !c.exists(e.Text):
		c.add(Problem{Entry: e, Reason: ReasonMissing, Blocking: true, NotFound: true}, NameHint)
	default:
		if reason := c.SkipReason(e.Text); reason != "" {
			c.add(Problem{Entry: e, Reason: "is not mirrored: " + reason, Stopped: reason == ReasonStopped}, nil)
		}
	}
}

func (c *checker) include(entry Entry) {
	name, isName := literal(entry.Text)
	if isName && c.exists(name) {
		c.required(Entry{Key: entry.Key, Text: name})
		return
	}
	found := Matching(entry.Text, c.Topics)
	switch {
	// Treat the entry as a literal topic name only if it matches no topic. If it matches a topic, its dots act as
	// wildcards, so it is a pattern.
	case isName && len(found) == 0:
		c.required(Entry{Key: entry.Key, Text: name})
	case len(found) == 0:
		c.add(Problem{Entry: entry, Reason: reasonNoMatch, NotFound: true}, patternHint)
	case !slices.ContainsFunc(found, func(topic string) bool { return c.SkipReason(topic) == "" }):
		reason := fmt.Sprintf("matches only topics that are not mirrored, such as %s: %s",
			found[0], c.SkipReason(found[0]))
		c.add(Problem{Entry: entry, Reason: reason}, nil)
	default:
		c.glob(entry, found)
	}
}

func (c *checker) exclude(e Entry) {
	if name, ok := literal(e.Text); ok && c.exists(name) {
		return
	}
	_, isName := literal(strings.TrimSuffix(e.Text, ".*"))
	_, isGlob := fromGlob(e.Text)
	switch found := Matching(e.Text, c.Topics); {
	case len(found) > 0:
		c.glob(e, found)
	// An exclude pattern is often a precaution, so it is a problem only if it looks like a glob or a mistyped name.
	case (isName || isGlob) && len(Matching(e.Text, internalTopics())) == 0 && patternHint(e.Text, c.Topics) != "":
		c.add(Problem{Entry: e, Reason: reasonNoMatch, NotFound: true}, patternHint)
	}
}

// wildcard reports a problem for a topic name such as a.b whose dot also matches another topic, such as a-b. The other
// topic is not a problem if another entry of the list matches it too, or if the list does not decide whether it is
// mirrored.
func (c *checker) wildcard(entry Entry, list []Entry, includes bool) {
	name, isName := literal(entry.Text)
	if !isName || !strings.Contains(strings.TrimRight(strings.ReplaceAll(entry.Text, `\.`, "_"), "."), ".") {
		return // a dot at the end is meant as a wildcard
	}
	for _, topic := range Matching(entry.Text, c.Topics) {
		if topic == name || includes && c.SkipReason(topic) != "" {
			continue
		}
		intended := func(text string) bool { return text != entry.Text && len(Matching(text, []string{topic})) > 0 }
		matchedByOther := slices.ContainsFunc(list, func(other Entry) bool {
			return slices.ContainsFunc(alternatives(other.Text), intended)
		})
		if !matchedByOther {
			hint := "a dot matches any character; " + didYouMean(strings.ReplaceAll(name, ".", `\.`))
			c.add(Problem{Entry: entry, Reason: "also matches topic " + topic, Hint: hint}, nil)
			return
		}
	}
}

// glob reports a problem for a pattern such as orders*. As a regular expression it matches the topic orders, but it was
// probably meant as a glob that also matches orders-eu.
func (c *checker) glob(e Entry, found []string) {
	meant, ok := fromGlob(e.Text)
	if !ok {
		return
	}
	for _, topic := range Matching(meant, c.Topics) {
		if !slices.Contains(found, topic) {
			c.add(Problem{Entry: e, Reason: "does not match topic " + topic}, patternHint)
			return
		}
	}
}

func (c *checker) rule(e Entry) {
	if name, isName := literal(e.Text); isName && !strings.HasSuffix(name, ".") {
		c.setting(Entry{Key: e.Key, Text: name})
		return
	}

	pattern, err := Compile(e.Text)
	if err != nil { // alternatives has split the pattern inside an escape sequence
		return
	}
	mirrored := func(topic string) bool { return pattern.MatchString(topic) && c.SkipReason(topic) == "" }
	if slices.ContainsFunc(c.Topics, mirrored) {
		if _, isGlob := fromGlob(e.Text); isGlob {
			c.glob(e, Matching(e.Text, c.Topics))
		}
		return
	}

	first := slices.IndexFunc(c.Topics, pattern.MatchString)
	if first < 0 {
		c.add(Problem{Entry: e, Reason: reasonNoMatch, NotFound: true}, patternHint)
		return
	}
	reason := fmt.Sprintf("has no effect, because it matches only topics that are not mirrored, such as %s: %s",
		c.Topics[first], c.SkipReason(c.Topics[first]))
	c.add(Problem{Entry: e, Reason: reason}, nil)
}

func (c *checker) setting(e Entry) {
	if !c.exists(e.Text) {
		c.add(Problem{Entry: e, Reason: "has no effect: the source has no such topic"}, NameHint)
	} else if reason := c.SkipReason(e.Text); reason != "" {
		stopped := reason == ReasonStopped
		c.add(Problem{Entry: e, Reason: "has no effect because the topic is not mirrored: " + reason, Stopped: stopped}, nil)
	}
}

// HiddenTopics returns an authorization error for each of the named topics that the principal may not describe.
type HiddenTopics func(ctx context.Context, topics ...string) (map[string]error, error)

// ExplainHidden checks whether configured topics only appear to be missing, and corrects the reported reason if so.
// Brokers omit a topic from their topic list if the principal lacks the Describe ACL. If the ACL check fails, the
// problems stay unchanged.
func ExplainHidden(ctx context.Context, problems []Problem, hidden HiddenTopics) {
	var missing []string
	for _, p := range problems {
		if p.Missing() {
			missing = append(missing, p.Text)
		}
	}
	if len(missing) == 0 {
		return
	}
	denied, _ := hidden(ctx, missing...) // after an error, the next topic discovery retries
	for i := range problems {
		if p := &problems[i]; p.Missing() && denied[p.Text] != nil {
			p.Reason = "cannot be described: " + denied[p.Text].Error()
			p.Hint = ""
		}
	}
}

// maxEvents limits the number of events that one update emits. Otherwise a large mapping file could push other events
// out of the event history.
const maxEvents = 100

// Reporter keeps the result of the latest check. The zero value is ready to use.
type Reporter struct {
	mu       sync.Mutex
	problems []Problem
}

// Update replaces the stored problems. It emits and logs an event for each configuration entry that had no problem
// before.
func (r *Reporter) Update(log *events.Log, problems []Problem) {
	r.mu.Lock()
	before := r.problems
	r.problems = problems
	r.mu.Unlock()
	known := make(map[Entry]bool, len(before))
	for _, p := range before {
		known[p.Entry] = true
	}

	emitted := 0
	for _, p := range problems {
		if known[p.Entry] || emitted == maxEvents {
			continue
		}
		emitted++
		e := events.Event{
			Type:     events.PatternMatchesNothing,
			Severity: events.Warning,
			Message:  "a topic or pattern is ignored, or does not match as intended",
			Reason:   p.String(),
		}
		if p.Blocking {
			e.Topic = p.Text
		} else if p.harmless() {
			e.Severity = events.Info
		}
		log.Emit(e)
	}
}

// Conditions returns a condition for each of the latest problems.
func (r *Reporter) Conditions() (all []status.Condition) {
	for _, p := range r.Problems() {
		all = append(all, p.Code().Of(status.ScopeTopic, p.Text, p.String()))
	}
	return all
}

// Code returns the code of a problem with a list of topics.
func (p Problem) Code() status.Code {
	switch {
	case p.Deleted:
		return status.SourceTopicDeleted
	case p.Blocking:
		return status.TopicMissing
	case p.Stopped:
		return status.TopicStopped
	case p.harmless():
		return status.TopicPatternUnmatched
	}
	return status.TopicPatternSuspicious
}

// Problems returns the latest problems. The caller must not change them.
func (r *Reporter) Problems() []Problem {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.problems
}
