package config_test

import (
	"cmp"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/app/controlplane"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/route"
)

const guardedRoutes = `
clusters: {a: {bootstrap: ["a:9092"]}, alias: {bootstrap: ["a:9092"]}, b: {bootstrap: ["b:9092"]}, c: {bootstrap: ["c:9092"]}}
routes:
  - name: a-b
    source: a
    target: b
    topics: {include: ['ord.*'], exclude: [salaries, ordeals], rename: 'a.{topic}', rules: [{match: orders, filter: {key: {matches: ^public}}}]}
    sync: {groups: {include: ['app.*'], exclude: [app-secret]}}
  - {name: a-b-2, source: a, target: b, topics: {include: [clicks]}}
  - {name: a-c, source: a, target: c, topics: {include: [audit]}, sync: {acls: {enabled: true}, configs: {existing_topics: true}}}
`

func loadText(t *testing.T, text string) *config.File {
	t.Helper()
	path, f := filepath.Join(t.TempDir(), "causeway.yaml"), config.Default()
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	require.NoError(t, f.Load(path))
	return &f
}

func TestFileDecidesWhichStoredRoutesAreAllowed(t *testing.T) {
	t.Parallel()
	const entry = "runtime_routes: {allow: [{source: b, target: a, topics: ['re.*'], exclude: [refunds]}]}"
	type spec = route.Spec
	list := func(texts ...string) []string { return texts }
	to := func(from, to string) map[string]string { return map[string]string{from: to} }
	for name, row := range map[string]struct {
		more    string
		spec    spec
		allowed bool
	}{
		"direction of the file":      {"", spec{Source: "a", Target: "b", Topics: list(".*"), Groups: list(".*")}, true},
		"other direction":            {"", spec{Source: "b", Target: "c"}, false},
		"excluded by another route":  {"", spec{Source: "a", Target: "b", Topics: list("x|salaries"), Like: "a-b-2"}, false},
		"excluded, in the mapping":   {"", spec{Source: "a", Target: "b", Mapping: to("salaries", "x")}, false},
		"internal topic":             {"", spec{Source: "a", Target: "b", Topics: list("__consumer_offsets")}, false},
		"ACL sync":                   {"", spec{Source: "a", Target: "b", SyncACLs: true}, false},
		"ACL sync through like":      {"", spec{Source: "a", Target: "b", Like: "a-c"}, false},
		"ACL sync of the file":       {"", spec{Source: "a", Target: "c", SyncACLs: true}, true},
		"offsets group":              {"", spec{Source: "a", Target: "b", OffsetsGroup: "billing"}, false},
		"failback":                   {"", spec{Name: "a-b", Direction: route.Reverse, Source: "b", Target: "a"}, true},
		"failback with ACL sync":     {"", spec{Name: "a-c", Direction: route.Reverse, Source: "c", Target: "a"}, true},
		"run-time failback":          {"", spec{Name: "x", Direction: route.Reverse, Source: "b", Target: "a", Topics: list(".*")}, true},
		"run-time failback, ACLs":    {"", spec{Name: "x", Direction: route.Reverse, Source: "b", Target: "a", SyncACLs: true}, false},
		"the same, ACLs of the file": {"", spec{Name: "x", Direction: route.Reverse, Source: "c", Target: "a", SyncACLs: true}, true},
		"failback of no direction":   {"", spec{Name: "x", Direction: route.Reverse, Source: "b", Target: "c"}, false},
		"failback, read-only":        {"server: {read_only: true}", spec{Name: "x", Direction: route.Reverse, Source: "b", Target: "a"}, false},
		"failback, entry":            {entry, spec{Name: "a-c", Direction: route.Reverse, Source: "c", Target: "a"}, false},
		"other route to the source":  {"", spec{Source: "b", Target: "a", Like: "a-b", Mapping: to("a.orders", "orders")}, false},
		"empty route to the source":  {"", spec{Source: "b", Target: "a"}, true},
		"groups to the source":       {"", spec{Source: "b", Target: "a", Groups: list(".*")}, false},
		"entry":                      {entry, spec{Source: "b", Target: "a", Topics: list("replies", "r.*")}, true},
		"entry replaces the default": {entry, spec{Source: "a", Target: "b"}, false},
		"entry, other topic":         {entry, spec{Source: "b", Target: "a", Topics: list("clicks")}, false},
		"entry, excluded topic":      {entry, spec{Source: "b", Target: "a", Topics: list("refunds")}, false},
		"entry, other target topic":  {entry, spec{Source: "b", Target: "a", Mapping: to("replies", "payouts")}, false},
		"entry, ACL sync":            {entry, spec{Source: "b", Target: "a", SyncACLs: true}, false},
		"entry with ACL sync":        {"runtime_routes: {allow: [{source: b, target: c, sync_acls: true}]}", spec{Source: "b", Target: "c", SyncACLs: true}, true},
		"empty list":                 {"runtime_routes: {allow: []}", spec{Source: "a", Target: "b"}, false},
		"read-only":                  {"server: {read_only: true}\n" + entry, spec{Source: "b", Target: "a"}, false},
	} {
		f := loadText(t, guardedRoutes+row.more)
		require.NoError(t, f.ValidateRoute(), name)
		row.spec.Name = cmp.Or(row.spec.Name, "stored")
		_, err := f.ForRoute(&row.spec)
		if row.allowed {
			require.NoError(t, err, name)
		} else {
			require.ErrorIs(t, err, route.ErrNotAllowed, name)
		}
	}
}

func TestReverseDirectionHasOnlyTheSettingsOfTheFile(t *testing.T) {
	t.Parallel()
	one, err := loadText(t, guardedRoutes).ForRoute(&route.Spec{
		Name: "a-b", Direction: route.Reverse, Source: "b", Target: "a", Topics: []string{".*"}, Groups: []string{".*"}, SyncACLs: true,
		Mapping: map[string]string{"evil": "orders"},
	})
	require.NoError(t, err)
	require.True(t, one.NeedsPromotion())
	require.False(t, one.Sync.ACLs.Enabled)
	require.Equal(t, []string{"app.*"}, one.Sync.Groups.Include)
	h, err := one.Handler()
	require.NoError(t, err)
	require.Equal(t, "orders", h.TargetName("a.orders"))
	discovery := controlplane.ControllerConfig(one, h).Discovery
	for topic, allowed := range map[string]bool{"a.orders": true, "orders": false, "evil": false, "a.payouts": false, "a.ordeals": false} {
		byHand := topic == "a.payouts" // an operator can add it to the forward direction, which may then promote it
		require.Equal(t, allowed || byHand, discovery.Permit(topic, h.TargetName(topic)) == nil, topic)
		require.Equal(t, allowed, discovery.SkipReason(topic) == "", topic)
	}
}

func TestReverseDirectionOfAStoredRouteKeepsTheExcludesOfTheFile(t *testing.T) {
	t.Parallel()
	one, err := loadText(t, guardedRoutes).ForRoute(&route.Spec{
		Name: "x", Direction: route.Reverse, Source: "b", Target: "a", Topics: []string{".*"}, Groups: []string{".*"}, Rename: "x.{topic}",
		Mapping: map[string]string{"ordeals": "evil"}, PreserveOffsets: true,
	})
	require.NoError(t, err)
	require.True(t, one.NeedsPromotion())
	require.True(t, one.PreserveOffsets)
	require.Equal(t, []string{"app-secret"}, one.Sync.Groups.Exclude)
	require.Equal(t, []handler.Rule{{Match: "ordeals", Rename: "evil"}}, one.Topics.Rules, "no filter is inherited")
	h, err := one.Handler()
	require.NoError(t, err)
	for topic, allowed := range map[string]bool{"x.payments": true, "x.salaries": false, "evil": false} {
		require.Equal(t, allowed, controlplane.ControllerConfig(one, h).Discovery.Permit(topic, h.TargetName(topic)) == nil, topic)
	}
}

func TestStoredRouteKeepsTheFiltersAndExcludesOfTheFile(t *testing.T) {
	t.Parallel()
	one, err := loadText(t, guardedRoutes).ForRoute(&route.Spec{Name: "x", Source: "a", Target: "b", Topics: []string{".*"}, Groups: []string{".*"}})
	require.NoError(t, err)
	require.Equal(t, []string{"app-secret"}, one.Sync.Groups.Exclude)
	discovery := controlplane.ControllerConfig(one, nil).Discovery
	require.Empty(t, discovery.SkipReason("payments"))
	require.NotEmpty(t, discovery.SkipReason("salaries"))
	require.ErrorIs(t, discovery.Permit("salaries", "salaries"), route.ErrNotAllowed)
	require.Empty(t, discovery.Lists.Settings)
	require.Empty(t, discovery.Lists.Rules, "an inherited filter for a topic that the route lacks is no mistake")

	f := loadText(t, guardedRoutes+"runtime_routes: {allow: [{source: alias, target: b, sync_acls: true}]}")
	one, err = f.ForRoute(&route.Spec{Name: "x", Source: "alias", Target: "b", Like: "a-c"})
	require.NoError(t, err)
	orders, err := one.HandlerWithoutFile().Topic("orders")
	require.NoError(t, err)
	require.Contains(t, orders.Rules, "filter")
	require.False(t, one.Sync.Configs.ExistingTopics)
}

func TestAllowListSurvivesPrintingAndNamesTheTargets(t *testing.T) {
	t.Parallel()
	for more, want := range map[string][]string{
		"":                            {"a", "b", "c"},
		"server: {read_only: true}":   nil,
		"runtime_routes: {allow: []}": nil,
		"runtime_routes: {allow: [{source: a, target: c}]}": {"c"},
	} {
		text, err := yaml.Marshal(loadText(t, guardedRoutes+more))
		require.NoError(t, err)
		require.Equal(t, want, loadText(t, string(text)).Authority().Targets(), more)
	}
	err := loadText(t, guardedRoutes+"runtime_routes: {allow: [{source: x, target: b, topics: ['(']}]}").ValidateRoute()
	require.ErrorContains(t, err, "runtime_routes.allow[0].source")
	require.ErrorContains(t, err, "runtime_routes.allow[0].topics[0]")
}
