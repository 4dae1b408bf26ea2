package status

import (
	_ "embed"
	"slices"
	"sync"

	"go.yaml.in/yaml/v3"
)

// Type is one of a short, stable list of conditions. Alerts, route.readiness.ignore and the runbook use it.
type Type string

// Type returns the condition of which the code is a reason.
func (c Code) Type() Type { return c.Entry().Type }

// DegradesSource reports whether a reason is a fault of a source that still responds. Such a fault is what a failover is
// for, so it is the only kind of degraded cluster that leaves the route ready for one.
func (c Code) DegradesSource() bool {
	return c.Type() == SourcePartitionOffline.Type() && c.Entry().Failover == ReadyWithLimits
}

// CutsOffSource reports whether a reason means that a process can use no broker of the source. Only SourceUnreachable also
// means that the source may be lost.
func (c Code) CutsOffSource() bool { return c == SourceUnreachable || c == SourceAuthenticationFailed }

// CutsOffTarget is like CutsOffSource for the target.
func (c Code) CutsOffTarget() bool { return c == TargetUnreachable || c == TargetAuthenticationFailed }

// HindersSource reports whether a reason means that a process cannot use the source, or one of its brokers.
func (c Code) HindersSource() bool {
	return c.CutsOffSource() || c == SourceBrokerUnreachable || c == SourceBrokerAuthenticationFailed
}

// Ignorable reports whether route.readiness.ignore may name the condition.
func (t Type) Ignorable() bool {
	return slices.ContainsFunc(Catalogue(), func(e Entry) bool { return e.Type == t && e.Ignorable })
}

// TypeEntry describes a condition. Its texts are whole sentences in Markdown.
type TypeEntry struct {
	Name    Type   `yaml:"name"`
	Summary string `yaml:"summary"`
	Action  string `yaml:"action"` // what the operator must do
	// OfTopics is true for an ignorable condition whose subjects are all topics or partitions.
	OfTopics bool `yaml:"of_topics"`
}

// Chapter is a part of the runbook.
type Chapter struct {
	Title      string      `yaml:"title"`
	Intro      string      `yaml:"intro"` // optional
	Conditions []TypeEntry `yaml:"conditions"`
}

//go:embed conditions.yaml
var conditionsText []byte

//nolint:gochecknoglobals // a cache of the embedded file, which never changes
var chapters = sync.OnceValue(func() (all []Chapter) {
	if err := yaml.Unmarshal(conditionsText, &all); err != nil {
		panic(err) // the tests of this package read the file
	}
	return all
})

// Types returns all conditions, in the order of the runbook.
func Types() (all []TypeEntry) {
	for _, chapter := range chapters() {
		all = append(all, chapter.Conditions...)
	}
	return all
}
