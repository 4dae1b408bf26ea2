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
	// Forecast replaces Summary in a dry run or a refusal, if Summary would read as a change that was already made.
	Forecast string `json:"-" yaml:"forecast"`
	// Grace is true for an error that can end without an operator, for example when Kafka has replaced a lost broker. The
	// verdict shows it as a warning until the route's [Trouble] has lasted for [GracePeriod].
	Grace bool `json:"-" yaml:"grace"`
	// State is the state that is shown while this is the most important condition. It is empty if the code does not
	// change the state.
	State State `json:"state,omitempty" yaml:"state"`
	// Records is true if the target may lack records, whatever the offsets show. The subject is then not caught up.
	Records bool `json:"records" yaml:"records"`
	// Failover is the best readiness that a route with this condition can have, according to effects.txt. It is empty if
	// the code has no effect.
	Failover Readiness `json:"failover,omitempty" yaml:"-"`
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

// Procedure is a key of Entry.In. The six kinds of cutovers are also the columns of effects.txt.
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
		entry.Failover = effects()[rowKey{reason: entry.Code}].readiness
		entry.template = Text{Summary: entry.Summary, Remedy: entry.Remedy}
		general := entry.template.General()
		entry.Summary = general.Summary
		entry.Remedy = general.Remedy
		byCode[entry.Code] = entry
	}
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
