package status

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestIgnoredItemsDoNotLimitTheReadiness(t *testing.T) {
	t.Parallel()
	for entries, want := range map[string]Readiness{
		"":                             NotReady,
		"group_not_selected:test":      NotReady,
		"group_not_selected:test-.*":   NotReady,
		"group_not_selected":           ReadyWithLimits,
		"group_not_selected:test-.*|a": ReadyWithLimits,
		"group_not_selected:test-.* group_not_selected:a config_differs": Ready,
	} {
		f := goodFacts()
		f.Inventory.Conditions = []Condition{
			GroupNotSelected.Of(ScopeGroup, "test-1", ""), GroupNotSelected.Of(ScopeGroup, "a", ""), QuotaMissing.Of(ScopeResource, "user=a", ""),
		}
		for text := range strings.FieldsSeq(entries) {
			entry, err := ParseIgnore(text)
			if err != nil {
				t.Fatal(err)
			}
			f.Ignore = append(f.Ignore, entry)
		}
		if r := Evaluate(f, now).Route; r.Failover != want || !r.Healthy {
			t.Errorf("%q: %+v", entries, r)
		}
	}
}

func TestAnEntryDoesNotHideTheFaultsOfItsCondition(t *testing.T) {
	t.Parallel()
	entry, err := ParseIgnore("topic_not_mirrored")
	require.NoError(t, err)
	require.True(t, Ignored([]Ignore{entry}, TopicOnBothClusters.Of(ScopeTopic, "a", "")))
	require.False(t, Ignored([]Ignore{entry}, TopicMissing.Of(ScopeTopic, "a", "")))
}

func TestASpaceAfterTheColonIsNotPartOfThePattern(t *testing.T) {
	t.Parallel()
	entry, err := ParseIgnore("group_not_selected: a")
	if f := (&Facts{Ignore: []Ignore{entry}}); err != nil || !Ignored(f.Ignore, GroupNotSelected.Of(ScopeGroup, "a", "")) {
		t.Errorf("the group is not ignored: %v", err)
	}
}

func TestOnlyItemsOfTheInventoryCanBeIgnored(t *testing.T) {
	t.Parallel()
	testkit.NewTranscript(t).Replay(func(text string) string {
		_, err := ParseIgnore(text)
		require.Error(t, err, text)
		return err.Error()
	})
	for _, e := range Catalogue() {
		// Consumers on both clusters can be intended. Every other warning is a fault.
		isFault := e.Severity != Info && e.Code != GroupOnBothClusters
		if e.Ignorable && (isFault || e.Records || e.State != "") {
			t.Errorf("%s affects the health, and must not be ignorable", e.Code)
		}
	}
}
