package status

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/internal/cmdline"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/route"
)

// Scope is the kind of thing that a condition is about.
type Scope string

// The scopes.
const (
	ScopeDeployment Scope = "deployment"
	ScopeRoute      Scope = "route"
	ScopeTopic      Scope = "topic"     // the subjects are source topics
	ScopePartition  Scope = "partition" // the subjects are source partitions, such as orders-3
	ScopeGroup      Scope = "group"     // the subjects are consumer groups
	ScopeResource   Scope = "resource"  // the subjects are other things, such as ACLs, users or quotas
)

// Condition is a problem, or a fact that an operator should know. A component reports one condition for each subject,
// and [Group] combines the conditions that have the same code.
type Condition struct {
	// Type is the stable name of the condition. Code is its reason, which is more detailed and is not an interface.
	Type     Type     `json:"condition"`
	Code     Code     `json:"code"`
	Severity Severity `json:"severity"`
	Scope    Scope    `json:"scope"`
	// Subjects names at most MaxSubjects topics, partitions or groups. Count is the number of all subjects.
	Subjects []string `json:"subjects,omitempty"`
	Count    int      `json:"count,omitempty"`
	// Topics has the source topics that a condition of a group or a resource concerns. It is empty if they are unknown.
	Topics []string `json:"-"`
	// RemedyTopics has the topics that the commands of the remedy name, if those are not the topics of the condition.
	RemedyTopics []string `json:"-"`
	// Workers names the processes to which a condition of the route is limited. One of them may be the leader.
	Workers []string `json:"workers,omitempty"`
	// Since is when the condition began. A [Tracker] sets it if the component does not know it.
	Since time.Time `json:"since,omitzero"`
	// Message has the details, such as the broker and its error. It may be empty. No code decides on this text.
	Message string `json:"message"`

	// Group sets these three fields from the catalogue. Summary is one line, such as "cluster b is unreachable for 2 min".
	Summary  string    `json:"summary,omitempty"`
	Remedy   string    `json:"remedy,omitempty"`
	Failover Readiness `json:"failover,omitempty"`
}

// MaxSubjects is the maximum length of Condition.Subjects.
const MaxSubjects = 100

// OfRoute returns a condition of the whole route.
func (c Code) OfRoute(message string) Condition {
	return Condition{Type: c.Type(), Code: c, Severity: c.Entry().Severity, Scope: ScopeRoute, Message: message}
}

// Of returns a condition of one subject.
func (c Code) Of(scope Scope, subject, message string) Condition {
	return Condition{
		Type:     c.Type(),
		Code:     c,
		Severity: c.Entry().Severity,
		Scope:    scope,
		Subjects: []string{subject},
		Count:    1,
		Message:  message,
	}
}

// OfPartition returns a condition of a source partition.
func (c Code) OfPartition(p route.Partition, message string) Condition {
	return c.Of(ScopePartition, p.String(), message)
}

// From returns the condition with a start time.
func (c Condition) From(since time.Time) Condition {
	c.Since = since
	return c
}

// For returns the condition with the source topics that it concerns.
func (c Condition) For(topics ...string) Condition {
	c.Topics = topics
	return c
}

// SourceTopics returns the topics that the condition concerns. It returns none if the condition may concern any topic.
func (c *Condition) SourceTopics() (topics []string) {
	if c.Scope == ScopeTopic {
		return c.Subjects
	}
	if c.Scope != ScopePartition {
		return c.Topics
	}
	for _, partition := range c.Subjects {
		topics = append(topics, partition[:max(0, strings.LastIndexByte(partition, '-'))])
	}
	return topics
}

// String returns the summary and the message.
func (c Condition) String() string {
	summary := cmp.Or(c.Summary, c.Code.Entry().Summary)
	if c.Message == "" {
		return summary
	}
	return summary + ": " + c.Message
}

// Find returns the first condition that has a code.
func Find(conditions []Condition, code Code) (Condition, bool) {
	if i := slices.IndexFunc(conditions, func(c Condition) bool { return c.Code == code }); i >= 0 {
		return conditions[i], true
	}
	return Condition{}, false
}

// Has reports whether one of the conditions has a code.
func Has(conditions []Condition, code Code) bool {
	_, found := Find(conditions, code)
	return found
}

// HasAny reports whether the code of one of the conditions matches.
func HasAny(conditions []Condition, matches func(Code) bool) bool {
	return slices.ContainsFunc(conditions, func(c Condition) bool { return matches(c.Code) })
}

// Group combines the conditions that have the same code and scope, and sorts the result by importance. A combined
// condition has the earliest start time, and the message of the first condition. commands completes the remedies, and
// names the clusters.
func Group(conditions []Condition, commands cmdline.Scope, now time.Time) []Condition {
	grouped := []Condition{}
	for i := range conditions {
		c := &conditions[i]
		at := slices.IndexFunc(grouped, func(g Condition) bool { return g.Code == c.Code && g.Scope == c.Scope })
		if at < 0 {
			at = len(grouped)
			grouped = append(grouped, c.Code.OfRoute(""))
			grouped[at].Scope = c.Scope
		}
		grouped[at].add(c)
	}
	slices.SortStableFunc(grouped, func(a, b Condition) int { return cmp.Compare(a.Code.Entry().rank, b.Code.Entry().rank) })
	for i := range grouped {
		c := &grouped[i]
		e := grouped[i].Code.Entry()
		text := e.Text()
		scope := commands
		scope.Topics = c.SourceTopics()
		if len(c.RemedyTopics) > 0 {
			scope.Topics = c.RemedyTopics
			text.Remedy = cmp.Or(e.Cases[CaseLaterWave], text.Remedy)
		}
		text = text.For(commands.Source, commands.Target)
		c.Summary = c.summary(text.Summary, now)
		c.Remedy = c.FillSubject(scope.Complete(text.Remedy))
		c.Failover = e.Failover
	}
	return grouped
}

// FillSubject replaces the placeholder for a group or a partition in a remedy, if the condition has only one subject.
// It also completes the commands for gateways.
func (c *Condition) FillSubject(remedy string) string {
	if c.Scope == ScopeResource {
		return cmdline.WithGateways(remedy, c.Subjects...)
	}
	if len(c.Subjects) != 1 {
		return remedy
	}
	subject := c.Subjects[0]
	if c.Scope == ScopeGroup {
		return cmdline.WithGroup(remedy, subject)
	}
	if c.Scope == ScopePartition {
		return strings.ReplaceAll(remedy, "--partition N", "--partition "+subject[strings.LastIndexByte(subject, '-')+1:])
	}
	return remedy
}

func (c *Condition) add(other *Condition) {
	c.Count += other.Count
	for _, subject := range other.Subjects {
		if slices.Contains(c.Subjects, subject) { // two workers may report the same topic
			c.Count--
		} else if len(c.Subjects) < MaxSubjects {
			c.Subjects = append(c.Subjects, subject)
		}
	}
	if len(c.RemedyTopics) == 0 {
		c.RemedyTopics = other.RemedyTopics
	}
	c.Workers = append(c.Workers, other.Workers...)
	slices.Sort(c.Workers)
	c.Workers = slices.Compact(c.Workers)
	c.Message = cmp.Or(c.Message, other.Message)
	if c.Since.IsZero() || !other.Since.IsZero() && other.Since.Before(c.Since) {
		c.Since = other.Since
	}
}

// summary names the subjects of a condition. Without subjects, it states how long the problem has lasted.
func (c *Condition) summary(text string, now time.Time) string {
	if len(c.Workers) > 0 {
		text += " (process " + strings.Join(c.Workers, ", ") + ")"
	}
	switch {
	case c.Count > 1:
		return fmt.Sprintf("%s (%s)", text, human.AndMore(c.Subjects[0], c.Count-1))
	case c.Count == 1:
		return text + " (" + c.Subjects[0] + ")"
	case c.Severity != Info && !c.Since.IsZero() && now.Sub(c.Since) >= time.Second:
		return text + " for " + human.Duration(now.Sub(c.Since))
	}
	return text
}

// Tracker gives each condition the time at which it was first seen. The zero value is ready for use, and it is safe for
// concurrent use.
type Tracker struct {
	mu    sync.Mutex
	first map[trackerKey]time.Time
}

type trackerKey struct {
	code    Code
	subject string
}

func (c *Condition) key() trackerKey { return trackerKey{c.Code, cmp.Or(c.Subjects...)} }

// Stamp sets the missing start times of the conditions in some lists. Each call must have all current conditions, because
// the tracker forgets the others.
func (t *Tracker) Stamp(now time.Time, lists ...[]Condition) {
	t.mu.Lock()
	defer t.mu.Unlock()
	next := make(map[trackerKey]time.Time, len(t.first))
	for _, conditions := range lists {
		for i := range conditions {
			c := &conditions[i]
			key := c.key()
			c.Since = cmp.Or(c.Since, t.first[key], now)
			next[key] = c.Since
		}
	}
	t.first = next
}

// HaltError marks an error that a retry does not fix. A partition that fails to start with such an error is halted: it
// is still retried, but an operator has to change something.
type HaltError struct {
	error

	Code Code
}

// Unwrap returns the cause.
func (e *HaltError) Unwrap() error { return e.error }

// Halt marks err as a *HaltError with this code.
func (c Code) Halt(err error) error { return &HaltError{err, c} }

// Haltf is fmt.Errorf for a *HaltError with this code.
func (c Code) Haltf(format string, args ...any) error { return c.Halt(fmt.Errorf(format, args...)) }

// IsHalt reports whether err wraps a *HaltError.
func IsHalt(err error) bool {
	_, halt := HaltCode(err)
	return halt
}

// HaltCode returns the code of the *HaltError that err wraps, and false if there is none.
func HaltCode(err error) (Code, bool) {
	if halt, ok := errors.AsType[*HaltError](err); ok {
		return halt.Code, true
	}
	return "", false
}
