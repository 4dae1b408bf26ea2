package agreement

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/route"
)

func holdsSecret(t reflect.Type) bool {
	switch t.Kind() { //nolint:exhaustive // the other kinds have no parts
	case reflect.Pointer, reflect.Slice, reflect.Map:
		return holdsSecret(t.Elem())
	case reflect.Struct:
		return slices.ContainsFunc(reflect.VisibleFields(t), func(f reflect.StructField) bool { return f.IsExported() && holdsSecret(f.Type) })
	}
	return t == reflect.TypeFor[cluster.Secret]()
}

func TestNoDigestOfASecretIsStored(t *testing.T) {
	t.Parallel()
	for _, k := range new(config.File).Keys() {
		require.True(t, perProcess(k.Name) || !holdsSecret(reflect.TypeOf(k.Field()).Elem()), k.Name)
	}
}

func TestFingerprintsDoNotGrowWithTheIncludeList(t *testing.T) {
	t.Parallel()
	f := new(config.Default()).SectionRoute()
	for i := range 600 {
		f.Topics.Include = append(f.Topics.Include, fmt.Sprint(strings.Repeat("t", 47), i))
	}
	text, err := json.Marshal(Fingerprints(f, nil))
	require.NoError(t, err)
	require.Less(t, len(text), 200)
}

func TestDisagreementNamesTheKeysThatConcernATopic(t *testing.T) {
	t.Parallel()
	same := func(*config.Route) {}
	filter := func(f *config.Route) {
		f.Topics.Rules = []handler.Rule{{Match: "orders", Filter: &handler.FilterConfig{Tombstones: handler.DropTombstones}}}
	}
	mapping := func(from, to string) func(*config.Route) {
		return func(f *config.Route) { f.Topics.Rules = []handler.Rule{{Match: from, Rename: to}} }
	}
	options := func(f *config.Route) { f.Compat.NoCatalog, f.Start = true, "latest" }
	for name, row := range map[string]struct {
		leader, worker func(*config.Route)
		want           string
	}{
		"order of the patterns":             {same, func(f *config.Route) { slices.Reverse(f.Topics.Include) }, ""},
		"setting of a process":              {same, func(f *config.Route) { f.Worker.Streams, f.Source.ClientRack = 9, "a" }, ""},
		"feature of the leader":             {func(f *config.Route) { f.Sync.ACLs.Enabled = true }, same, ""},
		"filter of the leader":              {filter, same, route.KeyFilters},
		"filter of the worker":              {same, filter, route.KeyFilters},
		"mapping":                           {mapping("orders", "x"), mapping("orders", "y"), route.KeyRenames},
		"mapping of another topic":          {mapping("clicks", "x"), same, ""},
		"another topic shares the target":   {mapping("clicks|orders", "orders"), same, route.KeyRenames},
		"leader without the mapping file":   {func(f *config.Route) { f.Topics.MappingFile = "absent" }, mapping("orders", "x"), ""},
		"the same leader with a filter":     {func(f *config.Route) { f.Topics.MappingFile = "absent"; filter(f) }, same, route.KeyFilters},
		"policy":                            {same, func(f *config.Route) { f.On["oversized"] = "skip" }, "route.on"},
		"isolation":                         {func(f *config.Route) { f.Isolation = "read_uncommitted" }, same, "route.isolation"},
		"narrower patterns":                 {same, func(f *config.Route) { f.Topics.Include = []string{"clicks"} }, route.KeyInclude},
		"other patterns that select it":     {same, func(f *config.Route) { f.Topics.Include = []string{"ord.*"} }, ""},
		"worker without patterns":           {same, func(f *config.Route) { f.Topics.Include = nil }, ""},
		"exclusion":                         {same, func(f *config.Route) { f.Topics.Exclude = []string{"ord.*"} }, route.KeyExclude},
		"leader with uReplicator options":   {func(f *config.Route) { f.Compat.MappingUnknown = true }, filter, ""},
		"worker with uReplicator options":   {mapping("orders", "x"), options, ""},
		"such a worker and a leader filter": {filter, options, route.KeyFilters},
	} {
		build := func(change func(*config.Route)) (*config.Route, *handler.Handler) {
			f := new(config.Default()).SectionRoute()
			f.Topics.Include = []string{"orders", "clicks"}
			change(f)
			h, _ := f.Handler()
			return f, h
		}
		leader, leaderHandler := build(row.leader)
		worker, h := build(row.worker)
		topic, err := h.Topic("orders")
		require.NoError(t, err)
		require.Equal(t, row.want, strings.Join(Disagreement(worker, h, Fingerprints(leader, leaderHandler))(topic), ","), name)
	}
}

func TestProcessesMustAgreeOnSchemaSyncButNotOnTheAddresses(t *testing.T) {
	t.Parallel()
	withTarget := func(url cluster.RegistryURL) route.Digests {
		cfg := new(config.Default()).SectionRoute()
		cfg.Source.SchemaRegistry.URL = "http://source"
		cfg.Target.SchemaRegistry.URL = url
		return Fingerprints(cfg, nil)[route.AllTopics]
	}
	syncing := withTarget("http://target")
	require.Empty(t, syncing.Differences(withTarget("https://me:password@target.example.com")))
	require.Equal(t, []string{route.KeySchemaRegistry}, syncing.Differences(withTarget("")))
}
