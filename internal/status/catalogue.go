package status

import (
	"cmp"
	_ "embed"
	"slices"
	"strings"
	"sync"

	"go.yaml.in/yaml/v3"
)

// Severity states how urgent a condition is.
type Severity string

// The severities. A route with a warning or an error is not healthy.
const (
	Info    Severity = "info"
	Warning Severity = "warning"
	Error   Severity = "error"
)

// Readiness states what a failover would do to the applications if the source were lost now.
type Readiness string

// The verdicts. The first three are in the order from best to worst.
const (
	// Ready means that every item of the source's inventory is covered, or is ignored by the configuration.
	Ready Readiness = "ready"
	// ReadyWithLimits means that no record is lost or skipped beyond the recovery point, but some items need attention.
	ReadyWithLimits Readiness = "ready with limits"
	// NotReady means that a failover would lose or skip more, or lock applications out, or that the mirror cannot tell.
	NotReady Readiness = "not ready"
	// NotAssessed means that all topics of the route are copy-only, so that it has nothing to fail over.
	NotAssessed Readiness = "not assessed"
)

// Entry describes a reason, and what a condition with that reason means for the verdict.
type Entry struct {
	Code     Code     `json:"code"     yaml:"code"`
	Type     Type     `json:"-"        yaml:"condition"`
	Severity Severity `json:"severity" yaml:"severity"`
	Summary  string   `json:"summary"  yaml:"summary"` // a lowercase phrase
	Remedy   string   `json:"remedy"   yaml:"remedy"`  // whole sentences, with commands in backquotes
	// State is the state that is shown while this is the most important condition. It is empty if the code does not
	// change the state.
	State State `json:"state,omitempty" yaml:"state"`
	// Records is true if the target may lack records, whatever the offsets show. The subject is then not caught up.
	Records bool `json:"records" yaml:"records"`
	// Failover is the best readiness that a route with this condition can have. It is empty if the code has no effect.
	Failover Readiness `json:"failover,omitempty" yaml:"-"`
	// OnPromote replaces the effect on a promote that follows from the other fields. It is usually empty.
	OnPromote PromoteEffect `json:"-" yaml:"-"`
	// Ignorable is true for an item of the inventory, which route.readiness.ignore covers if it names Type.
	Ignorable bool `json:"ignorable,omitempty" yaml:"ignorable"`
	// Explains lists the codes that are only consequences while this condition holds for the whole route. An entry
	// that lists its own code hides the conditions with that code that have a narrower scope.
	Explains []Code `json:"explains,omitempty" yaml:"explains"`
	// Errors lists the error names, of Kafka or of Causeway, that halt a partition with this code.
	Errors []string `json:"errors,omitempty" yaml:"errors"`
	// In words the same risk for a procedure in which Summary or Remedy would mislead. For example, the remedy for an
	// unreachable source is a failover, but not if the operator has asked for a failback.
	In map[Procedure]Text `json:"-" yaml:"in"`
	// Cases has the remedies that depend on the request.
	Cases map[Case]string `json:"-" yaml:"cases"`

	rank     int  // the position in the catalogue; a lower rank is more important
	template Text // Summary and Remedy with their placeholders
}

// PromoteEffect is what a promote does about a condition that makes the route not ready.
type PromoteEffect string

const (
	// PromoteWarns is for a condition that matters only if the source is lost, or whose risk a check of the promote decides
	// from newer facts.
	PromoteWarns PromoteEffect = "warns"
	// PromoteWaits is for a condition that does not change the state of the route, and that usually ends by itself.
	PromoteWaits PromoteEffect = "waits"
)

// Procedure is a key of Entry.In.
type Procedure string

// The procedures for which the catalogue can have texts.
const (
	InCutover  Procedure = "cutover" // all of the following
	InPromote  Procedure = "promote"
	InReverse  Procedure = "reverse" // promote --reverse
	InFailover Procedure = "failover"
	InFailback Procedure = "failback"
	InRebuild  Procedure = "rebuild" // topics rebuild
	InUndo     Procedure = "undo"
	InRetire   Procedure = "retire"
	InHold     Procedure = "hold" // the gateways have paused their clients
	InCancel   Procedure = "cancel"
)

// Case is a key of Entry.Cases.
type Case string

// The cases for which the catalogue can have remedies.
const (
	CasePromoted           Case = "promoted"             // no selected topic is on the source, and some are not mirrored back
	CaseMirroredBack       Case = "mirrored_back"        // the selected topics are mirrored back to the source
	CasePartlyMoved        Case = "partly_moved"         // some selected topics are still on the source
	CasePartlyMirroredBack Case = "partly_mirrored_back" // some are on the source, and some are mirrored back
	CaseLaterWave          Case = "later_wave"           // earlier cutovers have promoted other topics
	CaseRebuilding         Case = "rebuilding"           // a rebuild of the topics has ended early
	CaseSourceMissing      Case = "source_missing"       // the topics do not exist on the source
	CaseSyncing            Case = "syncing"              // a later round of group sync removes the risk
	CaseMembers            Case = "members"              // the group has members on the target
	CaseTargetOffset       Case = "target_offset"        // another client has committed the group's offset on the target
	CaseUnreadGap          Case = "unread_gap"           // the group has not read a known gap on the target
	CaseUsedOnTarget       Case = "used_on_target"       // clients of the group have used the target before a failover
	CaseStillMirrored      Case = "still_mirrored"       // the route still mirrors topics from a replaced source
	CaseDeleted            Case = "deleted"              // a failback would delete the records
	CaseSwitch             Case = "switch"               // a promote moves the clients of gateways
	CaseForcedSwitch       Case = "forced_switch"        // a failover moves them
	CaseLaterSwitch        Case = "later_switch"         // a failback prepares the cluster to which they would move back
	CaseAbortable          Case = "abortable"            // a client switch can abort the transaction
	CaseExported           Case = "exported"             // the command exports the records before it starts
)

// Text is a summary and a remedy. They may have the placeholders that catalogue.yaml describes.
type Text struct {
	Summary string `yaml:"summary"`
	Remedy  string `yaml:"remedy"`
}

// General returns the text for a reader who has no particular route in mind.
func (t Text) General() Text {
	return t.replace("{source}", "the source").replace("{target}", "the target").replace("{name}", "NAME").
		replace("{standby}", "the standby").replace("{active}", "the active cluster")
}

// For returns the text with the names of the clusters. A cluster without a name keeps the word for its role.
func (t Text) For(source, target string) Text {
	if source != "" {
		t = t.replace("{source}", "cluster "+source)
	}
	if target != "" {
		t = t.replace("{target}", "cluster "+target)
	}
	return t.General()
}

func (t Text) replace(placeholder, value string) Text {
	return Text{
		Summary: strings.ReplaceAll(t.Summary, placeholder, value),
		Remedy:  strings.ReplaceAll(t.Remedy, placeholder, value),
	}
}

// Text returns Summary and Remedy with their placeholders.
func (e *Entry) Text() Text { return e.template }

// TextIn returns the text for a cutover. Each part comes from the first of the procedures that has it, or else from
// InCutover, or else from the entry itself.
func (e *Entry) TextIn(procedures ...Procedure) Text {
	text := e.template
	for _, procedure := range slices.Backward(append(slices.Clip(procedures), InCutover)) {
		text.Summary = cmp.Or(e.In[procedure].Summary, text.Summary)
		text.Remedy = cmp.Or(e.In[procedure].Remedy, text.Remedy)
	}
	return text
}

//go:embed catalogue.yaml
var catalogueText []byte

//nolint:gochecknoglobals // a cache of the embedded file, which never changes
var catalogue = sync.OnceValues(func() ([]Entry, map[Code]*Entry) {
	var entries []Entry
	if err := yaml.Unmarshal(catalogueText, &entries); err != nil {
		panic(err) // every test of this package reads the file
	}
	byCode := make(map[Code]*Entry, len(entries))
	for i := range entries {
		entry := &entries[i]
		entry.rank = i
		entry.template = Text{Summary: entry.Summary, Remedy: entry.Remedy}
		general := entry.template.General()
		entry.Summary = general.Summary
		entry.Remedy = general.Remedy
		byCode[entry.Code] = entry
	}
	applyEffects(byCode)
	return entries, byCode
})

// Catalogue returns all entries, the most important first. The caller must not change them.
func Catalogue() []Entry {
	entries, _ := catalogue()
	return entries
}

// Entry returns the description of a code. The caller must not change it. A worker of a newer release may report a code
// that this process does not know. Such a code has the worst effect on the verdict.
func (c Code) Entry() *Entry {
	_, byCode := catalogue()
	if e := byCode[c]; e != nil {
		return e
	}
	return byCode[UnknownCode]
}

// CodeOfError returns the code whose entry lists an error name, such as MESSAGE_TOO_LARGE, or else the fallback.
func CodeOfError(name string, fallback Code) Code {
	entries := Catalogue()
	for i := range entries {
		if slices.Contains(entries[i].Errors, name) {
			return entries[i].Code
		}
	}
	return fallback
}
