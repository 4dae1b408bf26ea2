package cutover

import (
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover/copyscan"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/cmdline"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// Kind is the kind of a cutover.
type Kind string

// The kinds of cutovers.
const (
	// Promote is a planned cutover. Both clusters are up, and no record is left on the source.
	Promote Kind = topicstate.KindPromote
	// Failover is a cutover without the source.
	Failover Kind = "failover"
	// Failback mirrors promoted topics in the opposite direction.
	Failback Kind = "failback"
	// Rebuild deletes the copies of mirrored topics on the target, and copies the topics again. It moves no client.
	Rebuild Kind = "rebuild"
	// Undo ends a promotion and resumes mirroring. If it accepts topic_rebuilt, it rebuilds the topics to which applications
	// have written on the target. Otherwise such a topic refuses it.
	Undo Kind = "undo"
	// Retire declares the move of promoted topics final, and accepts their known gaps. Their old source is then no longer
	// watched, and they no longer make the route unhealthy. Topics that are mirrored back lose their standby.
	// A later Failback or Undo ends the retirement.
	Retire Kind = "retire"
)

// HasDestination reports whether a cutover of this kind takes Options.To.
func (k Kind) HasDestination() bool { return k == Promote || k == Failover }

// Options are the parts of a Request that its Plan repeats.
type Options struct {
	Kind Kind `json:"kind"`
	// To is the name of the cluster that the clients use after a Promote or a Failover. Package destination resolves it.
	To string `json:"to,omitempty"`
	// Accept lists the risks whose blockers become warnings. It applies only to the blockers that are marked as
	// acceptable. The risks stranded_records and records_lost also accept the gaps that are known when the plan starts.
	Accept status.Accepted `json:"accept,omitempty"`
	// Reverse adds a failback to a Promote, so that the source becomes the standby.
	Reverse bool `json:"reverse,omitempty"`
	// Rebuild makes a Failback rebuild all its topics, and not only those that need it.
	Rebuild bool `json:"rebuild,omitempty"`
	// TimeoutSeconds limits the steps that change nothing; 0 means Config.Timeout.
	TimeoutSeconds float64 `json:"timeout_seconds,omitempty"`
}

// CommandFor returns the command with these options, for the topics that some patterns select.
func (o Options) CommandFor(routeName string, patterns []string) cmdline.Cutover {
	command := cmdline.Cutover{
		Kind:     string(o.Kind),
		To:       o.To,
		Reverse:  o.Reverse,
		Rebuild:  o.Rebuild,
		Patterns: patterns,
		Timeout:  o.timeout(),
		Route:    routeName,
	}
	for _, accepted := range o.Accept {
		command.Accept = append(command.Accept, string(accepted))
	}
	return command
}

func (o Options) timeout() time.Duration {
	return time.Duration(o.TimeoutSeconds * float64(time.Second))
}

// Policy returns what decides the effects of the facts about a request. Each kind has a column in the table of effects.
func (o Options) Policy() finding.Policy {
	return finding.Policy{Procedure: status.Procedure(o.Kind), Accepted: o.Accept}
}

// RebuildsAll reports whether the operator has requested the rebuild of all selected topics.
func (o Options) RebuildsAll() bool { return o.Kind == Rebuild || o.Rebuild }

// MayRebuild reports whether a plan with these options may delete topics.
func (o Options) MayRebuild() bool {
	decides := o.Kind == Failback || o.Kind == Undo
	return o.RebuildsAll() || decides && o.Accept.Covers(status.TopicRebuilt)
}

// Request asks for a cutover.
type Request struct {
	Options

	// Topics holds regular expressions that match whole source topic names. Each must match a topic. Without
	// patterns, the request covers the whole route.
	Topics []string `json:"topics,omitempty"`
	// Discard lists the records that a rebuild may delete, for example because the client has exported them. The entries
	// are from Report.UniqueRecords of a dry run. Unless it is nil, Accept covers no other record.
	Discard []copyscan.UniqueRange `json:"discard,omitzero"`
	// DryRun returns the plan and changes no topic. It may find and store known gaps.
	DryRun bool `json:"dry_run,omitempty"`
	// ByViewer marks a dry run whose background work must not delay an operator. The API sets it.
	ByViewer bool `json:"-"`
	// ResolveOnly lets a dry run end when its destination is known, without reading the clusters. A client that has no
	// destination can thereby get one that is safe to retry with.
	ResolveOnly bool `json:"resolve_only,omitempty"`
	// Omitted has the topics or patterns that the request has selected but does not cover, each with the reason. Package
	// destination sets it. Its only effect is a warning.
	Omitted map[string]string `json:"omitted,omitempty"`
}

// omissions returns the warnings for Omitted. The plan can include such a topic, because discovery runs after package
// destination has decided. Omitted can have the name of the topic on either cluster.
func (r *Request) omissions(chosen *selected) (found finding.Set) {
	omitted := maps.Clone(r.Omitted)
	for name, topic := range chosen.topics {
		delete(omitted, name)
		delete(omitted, topic.Target)
	}
	for _, name := range slices.Sorted(maps.Keys(omitted)) {
		found.AddSubject(finding.Of(status.TopicsOmitted), status.ScopeTopic, name, omitted[name])
	}
	return found
}

// NarrowerThan reports whether the patterns of the request have selected fewer topics than an earlier plan. The report of
// such a plan is no response to the request, because its commands apply to all of its topics.
func (r *Request) NarrowerThan(earlier, selected []string) bool {
	return len(r.Topics) > 0 && len(earlier) > len(selected)
}

// maxTimeout limits Options.TimeoutSeconds.
const maxTimeout = 24 * time.Hour

// Validate returns a *route.InvalidError if the request is invalid for every route.
func (r *Request) Validate() error {
	for _, risk := range r.Accept {
		if err := risk.Validate(); err != nil {
			return &route.InvalidError{Key: "accept", Value: risk, Reason: err.Error()}
		}
	}

	switch {
	case len(outlines.procedureFor(r.Options).Steps) == 0:
		return &route.InvalidError{
			Key:    "kind",
			Value:  r.Kind,
			Reason: "must be promote, failover, failback, rebuild, undo or retire",
		}
	case r.TimeoutSeconds < 0 || r.TimeoutSeconds > maxTimeout.Seconds():
		return &route.InvalidError{Key: "timeout_seconds", Value: r.TimeoutSeconds, Reason: "must be from 0 to 86400"}
	case r.To != "" && !r.Kind.HasDestination():
		return &route.InvalidError{Key: "to", Value: r.To, Reason: "applies only to a promote or a failover"}
	case r.ResolveOnly && !r.DryRun:
		return &route.InvalidError{Key: "resolve_only", Value: r.ResolveOnly, Reason: "applies only to a dry run"}
	case r.Reverse && r.Kind != Promote:
		return &route.InvalidError{Key: "reverse", Value: r.Reverse, Reason: "applies only to a promote"}
	case r.Rebuild && r.Kind != Failback:
		return &route.InvalidError{Key: "rebuild", Value: r.Rebuild, Reason: "applies only to a failback"}
	case r.Kind == Rebuild && len(r.Topics) == 0:
		return &route.InvalidError{Key: "topics", Value: "", Reason: "is required for a rebuild"}
	case len(r.Discard) > 0 && !r.MayRebuild():
		return &route.InvalidError{
			Key:    "discard",
			Value:  human.Plural(len(r.Discard), "range"),
			Reason: "applies only to a rebuild",
		}
	case slices.ContainsFunc(r.Discard, func(u copyscan.UniqueRange) bool { return !u.Valid() }):
		return &route.InvalidError{
			Key:    "discard",
			Value:  human.Plural(len(r.Discard), "range"),
			Reason: "must be unique_records of a dry run",
		}
	}
	return nil
}
