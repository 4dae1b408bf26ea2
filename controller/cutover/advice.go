package cutover

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/gaps"
	"github.com/causeway-mirror/causeway/controller/gateways"
	"github.com/causeway-mirror/causeway/internal/cmdline"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// advice is what Plan.Next depends on.
type advice struct {
	source, target string
	id             route.ID // of the direction that has the topics after the plan
	scope          cmdline.Scope
	switched       bool     // the plan has moved the clients of gateways
	omitted        []string // the gateways whose clients it may not have moved
	hasGateways    bool
	paused         bool // the direction that has the topics is paused
	stranded       bool // the topics have stranded records that are not accepted
	incomplete     bool // the target may lack the last records of a partition
	rebuilt        bool // the plan rebuilds topics
	wholeRoute     bool // the plan has the last topics of the forward direction
	// undo is the advice that ends a drill. It is empty unless the plan may be one.
	undo string
}

// adviceFor returns Plan.Next.
func adviceFor(data *planData, both directions, view *gateways.View) string {
	used := data.procedure()
	next := &advice{
		source:      data.Source,
		target:      data.Target,
		id:          route.ID{Name: data.Route, Direction: data.Direction},
		switched:    data.movesClients(),
		omitted:     data.omittedGateways(),
		hasGateways: len(view.Instances) > 0,
		wholeRoute:  data.WholeRoute && data.Direction == route.Forward,
		paused:      both.own.paused(),
		incomplete:  slices.ContainsFunc(data.Partitions, func(p Partition) bool { return p.Missing != p.InGaps }),
	}
	if used.Reverses {
		next.id = next.id.Opposite()
		next.paused = both.opposite != nil && both.opposite.paused()
	}

	renamed := false // the patterns then select other names in the opposite direction
	rebuilt := data.RebuiltTopics()
	next.rebuilt = len(rebuilt) > 0
	var copies []string
	for name, topic := range data.Topics {
		copies = append(copies, regexp.QuoteMeta(topic.Target))
		renamed = renamed || used.Reverses && topic.Target != name
		next.stranded = next.stranded || !rebuilt[name] && gaps.HasStranded(both.gapsOf(name, topic.Target))
	}
	next.scope.Route = next.id.Name
	next.scope.Patterns = data.Patterns
	if renamed && len(data.Patterns) > 0 {
		slices.Sort(copies)
		next.scope.Patterns = copies
	}
	next.undo = undoOfDrill(data, next.scope)
	return strings.TrimSpace(used.Next(next) + " " + data.CompanionAdvice)
}

// undoOfDrill returns advice.undo. A drill is a failover from a source that responds. An undo cannot move the clients of
// gateways back.
func undoOfDrill(data *planData, scope cmdline.Scope) string {
	sourceResponded := slices.ContainsFunc(data.Partitions, func(p Partition) bool { return p.Missing >= 0 })
	if !data.Accept.Covers(status.SourceReachable) || !sourceResponded || data.movesClients() {
		return ""
	}
	command := "causeway cutovers undo"
	if len(data.Skipped) > 0 { // the command must not undo an earlier wave
		command += " --topics TOPIC"
		scope.Topics = slices.Collect(maps.Keys(data.Topics))
	}
	return scope.Complete(" If this is a drill, end it with `" + command + " --route ROUTE`.")
}

// earlyAdviceFor returns Plan.StartClients. The steps after the release start the opposite direction, which takes longer than
// all others if there are thousands of partitions. A client switch runs those steps too while its clients use the target.
func earlyAdviceFor(stored *storedPlan) string {
	data := &stored.Data
	released := slices.ContainsFunc(stored.Steps, func(s planstate.Step) bool {
		return s.Name == releaseStepName && s.State == planstate.Done
	})
	// The operator must read a warning first, because it can name a missing ACL, an omitted topic or a worker to stop.
	warns := slices.ContainsFunc(stored.Warnings, func(f finding.Finding) bool { return !f.Accepted })
	if !released || warns || stored.State != planstate.Running || data.Kind != Promote || data.movesClients() {
		return ""
	}
	return strings.TrimSpace(fmt.Sprintf("Start the clients on %s now. The remaining steps make %s their standby. %s",
		data.Target, data.Source, data.CompanionAdvice))
}

// clients returns the sentence about the cluster that the clients use.
func (a *advice) clients(verb, cluster string) string {
	if len(a.omitted) > 0 {
		return "The clients of these gateways may still use the old cluster: " + human.FirstNames(a.omitted) + ". Stop each one unless `" +
			cmdline.Scope{Route: a.id.Name}.Line("gateways list") + "` shows that it forwards to " + cluster +
			" and has no problem. Delete the --state of a stopped gateway before you start it again."
	}
	if a.switched {
		return "The clients of the gateways now use " + cluster + "."
	}
	return verb + " the clients on " + cluster + "."
}

func (a *advice) resumeRoute() string {
	resume := cmdline.Scope{}.Line("routes resume " + a.id.Name)
	return " The route is paused, so new records have no second copy until you run `" + resume + "`."
}

func (a *advice) afterPromotion() string {
	return a.clients("Start", a.target) + " New records have no second copy until you run `" + a.scope.Line("failback") + "`."
}

// afterFailover cannot name the split transactions, because the copies on the target are not transactional.
func (a *advice) afterFailover() string {
	next := a.afterPromotion()
	if a.incomplete {
		next += " If producers use transactions, " + a.target + " can have only a part of a transaction."
	}
	return next + a.undo
}

func (a *advice) afterReverse() string {
	if a.paused {
		return a.clients("Run", a.target) + a.resumeRoute()
	}
	return a.clients("Start", a.target) + " Cluster " + a.source + " is now their standby."
}

// The advice for stranded records has two parts, so that NoteExport can replace the first.
const (
	exportAdvice = "Save the records that only "
	acceptAdvice = ", and then run "
)

// NoteExport removes the advice to export stranded records from a finished failback, because the client has saved all of
// them to a file. The server does not know of that export.
func (p *Plan) NoteExport(file string) {
	_, accept, found := strings.Cut(p.Next, acceptAdvice)
	if !found || !strings.HasPrefix(p.Next, exportAdvice) {
		return
	}
	p.Next = fmt.Sprintf("The records that only %s has are in %s. To confirm that %s lacks them, run %s",
		p.Source, file, p.Target, accept)
	for i := range p.Warnings {
		if warning := &p.Warnings[i]; warning.Code == status.StrandedRecords {
			warning.Remedy = ""
			warning.Commands = nil
		}
	}
}

func (a *advice) afterFailback() string {
	if a.stranded && !a.paused {
		export := fmt.Sprintf("%s%s has with `%s`", exportAdvice, a.source, a.scope.Line("gaps export FILE"))
		return export + acceptAdvice + "`" + a.scope.Line("gaps accept") + "`."
	}
	switch moveBack := a.scope.Line("promote --reverse --to " + a.source); {
	case a.paused:
		return a.clients("Run", a.target) + a.resumeRoute()
	case a.id.Direction == route.Forward:
		return fmt.Sprintf("Nothing more is needed. The route mirrors from %s to %s again.", a.target, a.source)
	case a.hasGateways:
		return fmt.Sprintf("To move the clients back to %s, run `%s`.", a.source, moveBack)
	default:
		return fmt.Sprintf("To move the clients back to %s, stop them and run `%s`.", a.source, moveBack)
	}
}

func (a *advice) afterRebuild() string {
	if a.paused {
		return a.clients("Keep", a.source) + a.resumeRoute()
	}
	return fmt.Sprintf("The copy on %s is incomplete until `%s` succeeds.", a.target, a.scope.Line("wait"))
}

func (a *advice) afterUndo() string {
	if a.paused {
		return a.clients("Keep", a.source) + a.resumeRoute()
	}
	next := a.clients("Keep", a.source) + " Cluster " + a.target + " is their standby again."
	if a.rebuilt {
		next += " " + a.afterRebuild()
	}
	return next
}

func (a *advice) afterRetire() string {
	if a.wholeRoute {
		return "The clients stay on " + a.target + ", and the route no longer needs " + a.source + ". When no other route or " +
			"gateway needs the mirror, stop it, and run `causeway state remove` with its configuration."
	}
	return "The clients stay on " + a.target + ", and the topics no longer need " + a.source + ". " +
		"If a replaced cluster loses the state, the route mirrors them again unless they are in route.topics.exclude."
}
