package status

import (
	"bytes"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/causeway-mirror/causeway/internal/cmdline"
)

func TestEveryCodeHasASummaryAndARemedy(t *testing.T) {
	t.Parallel()
	decoder := yaml.NewDecoder(bytes.NewReader(catalogueText))
	decoder.KnownFields(true)
	if err := decoder.Decode(new([]Entry)); err != nil {
		t.Fatal(err)
	}
	source, err := os.ReadFile("codes.go")
	if err != nil {
		t.Fatal(err)
	}
	procedures := []Procedure{
		InCutover, InPromote, InReverse, InFailover, InFailback, InRebuild, InUndo, InRetire, InHold, InCancel,
	}
	var declared, described []Code
	for _, match := range regexp.MustCompile(`Code = "(\w+)"`).FindAllSubmatch(source, -1) {
		declared = append(declared, Code(match[1]))
	}
	for _, e := range Catalogue() {
		described = append(described, e.Code)
		if e.Summary == "" || e.Remedy == "" || !slices.Contains([]Severity{Info, Warning, Error}, e.Severity) ||
			!slices.Contains([]Readiness{"", ReadyWithLimits, NotReady}, e.Failover) {
			t.Errorf("the entry of %s is incomplete: %+v", e.Code, e)
		}
		for procedure := range e.In {
			if !slices.Contains(procedures, procedure) {
				t.Errorf("%s has a text for the unknown procedure %s", e.Code, procedure)
			}
		}
		for _, consequence := range e.Explains {
			if consequence.Entry().Code != consequence {
				t.Errorf("%s explains the unknown code %s", e.Code, consequence)
			}
		}
	}
	slices.Sort(declared)
	slices.Sort(described)
	if !slices.Equal(declared, described) {
		t.Errorf("codes.go and catalogue.yaml differ:\n%v\n%v", declared, described)
	}
}

func TestEveryReasonBelongsToADescribedCondition(t *testing.T) {
	t.Parallel()
	var described, used []Type
	for _, entry := range Types() {
		described = append(described, entry.Name)
		require.NotEmpty(t, entry.Summary, entry.Name)
		require.NotEmpty(t, entry.Action, entry.Name)
	}

	for _, entry := range Catalogue() {
		used = append(used, entry.Type)
		require.Contains(t, described, entry.Type, "the condition of %s", entry.Code)
		if slices.Contains(described, Type(entry.Code)) {
			require.EqualValues(t, entry.Code, entry.Type, "a reason has the name of another condition")
		}
	}
	slices.Sort(used)
	require.ElementsMatch(t, described, slices.Compact(used))
}

func TestTheStatusNamesTheClusters(t *testing.T) {
	t.Parallel()
	for _, entry := range Catalogue() {
		got := Group([]Condition{entry.Code.OfRoute("")}, cmdline.Scope{Source: "sjc1", Target: "dca1"}, now)[0]
		template := entry.Text().Summary + entry.Text().Remedy
		for placeholder, name := range map[string]string{"{source}": "cluster sjc1", "{target}": "cluster dca1"} {
			require.Equal(t, strings.Count(template, placeholder), strings.Count(got.Summary+got.Remedy, name), entry.Code)
		}
	}
}

func TestTheUndoOfALaterWaveNamesItsTopics(t *testing.T) {
	t.Parallel()
	failedOver := FailedOver.OfRoute("")
	commands := func() []string {
		return cmdline.Commands(Group([]Condition{failedOver}, cmdline.Scope{}, now)[0].Remedy)
	}
	require.Contains(t, commands(), "causeway cutovers undo")

	failedOver.RemedyTopics = []string{"carts"}
	require.Contains(t, commands(), "causeway cutovers undo --topics carts")
	require.NotContains(t, commands(), "causeway cutovers undo")
}

func TestAnUnknownCodeIsAnError(t *testing.T) {
	t.Parallel()
	f := goodFacts()
	f.Reports["a"].Conditions = []Condition{{Code: "from_a_newer_release", Severity: Info, Scope: ScopeRoute}}
	if r := Evaluate(f, now).Route; r.Healthy || r.CaughtUp || r.Failover != NotReady {
		t.Fatalf("%+v", r)
	}
}

func TestRemediesNameTheRouteInCommandsThatChangeIt(t *testing.T) {
	t.Parallel()
	command := regexp.MustCompile("`causeway (promote|fail|cutovers|gaps|gateways|topics|partitions|groups|routes resume)[^`]*`")
	complete := regexp.MustCompile(` (list|describe|--dry-run|east)\b`)
	east := cmdline.Scope{Route: "east"}
	for _, entry := range Catalogue() {
		remedies := []string{Group([]Condition{entry.Code.OfRoute("")}, east, now)[0].Remedy}
		for _, text := range entry.In {
			remedies = append(remedies, east.Complete(text.Remedy))
		}
		for _, line := range command.FindAllString(strings.Join(remedies, " "), -1) {
			if !complete.MatchString(line) {
				t.Errorf("%s: %s lacks --route ROUTE", entry.Code, line)
			}
		}
	}
}

func TestRemediesNameTheTopicsOfTheirCondition(t *testing.T) {
	t.Parallel()
	chosenByOperator := regexp.MustCompile(`^causeway topics add `)
	for _, entry := range Catalogue() {
		conditions := []Condition{entry.Code.Of(ScopeTopic, "orders", ""), entry.Code.Of(ScopeTopic, "bills", "")}
		for _, line := range cmdline.Commands(Group(conditions, cmdline.Scope{}, now)[0].Remedy) {
			if strings.Contains(line, "TOPIC") && !chosenByOperator.MatchString(line) {
				t.Errorf("%s: %s is incomplete", entry.Code, line)
			}
		}
	}
}

func TestRemediesNameTheOnlyGroupOrPartitionOfTheirCondition(t *testing.T) {
	t.Parallel()
	for _, entry := range Catalogue() {
		for unwanted, condition := range map[string]Condition{
			"--partition N": entry.Code.Of(ScopePartition, "new-orders-3", ""),
			" GROUP":        entry.Code.Of(ScopeGroup, "billing", ""),
			"$(id)":         entry.Code.Of(ScopeGroup, "$(id)", ""),
		} {
			for _, line := range cmdline.Commands(Group([]Condition{condition}, cmdline.Scope{}, now)[0].Remedy) {
				if strings.Contains(line, unwanted) {
					t.Errorf("%s: %s has %s", entry.Code, line, unwanted)
				}
			}
		}
	}
}
