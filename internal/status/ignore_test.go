package status

import (
	"strings"
	"testing"
)

func TestIgnoredItemsDoNotLimitTheReadiness(t *testing.T) {
	t.Parallel()
	for entries, want := range map[string]Readiness{
		"":                             NotReady,
		"group_not_selected:test":      NotReady,
		"group_not_selected:test-.*":   NotReady,
		"group_not_selected":           ReadyWithLimits,
		"group_not_selected:test-.*|a": ReadyWithLimits,
		"group_not_selected:test-.* group_not_selected:a quota_missing": Ready,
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

func TestASpaceAfterTheColonIsNotPartOfThePattern(t *testing.T) {
	t.Parallel()
	entry, err := ParseIgnore("group_not_selected: a")
	if f := (&Facts{Ignore: []Ignore{entry}}); err != nil || !Ignored(f.Ignore, GroupNotSelected.Of(ScopeGroup, "a", "")) {
		t.Errorf("the group is not ignored: %v", err)
	}
}

func TestOnlyItemsOfTheInventoryCanBeIgnored(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"group_not_selectd": `did you mean "group_not_selected"`, "source_unreachable": "only items", "acl_missing:x": "only items",
		"quota_missing:": "a pattern must follow", "quota_missing:a)(b": "invalid pattern",
	} {
		if _, err := ParseIgnore(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", text, err)
		}
	}
	for _, e := range Catalogue() {
		if e.Ignorable && (e.Severity != Info || e.Records || e.State != "") {
			t.Errorf("%s affects the health, and must not be ignorable", e.Code)
		}
	}
}
