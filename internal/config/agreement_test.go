package config

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/handler"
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
	for _, k := range declaredKeys() {
		require.True(t, perProcess(k.Name) || !holdsSecret(k.value.Type()), k.Name)
	}
}

func TestFingerprintsDoNotGrowWithTheIncludeList(t *testing.T) {
	t.Parallel()
	f := Default()
	for i := range 600 {
		f.Route.Topics.Include = append(f.Route.Topics.Include, fmt.Sprint(strings.Repeat("t", 47), i))
	}
	text, err := json.Marshal(f.Fingerprints(nil))
	require.NoError(t, err)
	require.Less(t, len(text), 200)
}

func TestDisagreementNamesTheKeysThatConcernATopic(t *testing.T) {
	t.Parallel()
	same := func(*File) {}
	filter := func(f *File) {
		f.Route.Topics.Overrides = map[string]handler.TopicConfig{"orders": {Filter: &handler.FilterConfig{Tombstones: handler.DropTombstones}}}
	}
	mapping := func(from, to string) func(*File) {
		return func(f *File) { f.Route.Topics.Mapping = map[string]string{from: to} }
	}
	options := func(f *File) { f.Compat.NoCatalog, f.Route.Start = true, "latest" }
	for name, row := range map[string]struct {
		leader, worker func(*File)
		want           string
	}{
		"order of the patterns":             {same, func(f *File) { slices.Reverse(f.Route.Topics.Include) }, ""},
		"setting of a process":              {same, func(f *File) { f.Worker.Streams, f.Route.Source.ClientRack = 9, "a" }, ""},
		"feature of the leader":             {func(f *File) { f.Route.Sync.ACLs.Enabled = true }, same, ""},
		"filter of the leader":              {filter, same, route.KeyOverrides},
		"filter of the worker":              {same, filter, route.KeyOverrides},
		"mapping":                           {mapping("orders", "x"), mapping("orders", "y"), route.KeyMapping},
		"mapping of another topic":          {mapping("clicks", "x"), same, ""},
		"another topic shares the target":   {mapping("clicks", "orders"), same, route.KeyMapping},
		"leader without the mapping file":   {func(f *File) { f.Route.Topics.MappingFile = "absent" }, mapping("orders", "x"), ""},
		"the same leader with a filter":     {func(f *File) { f.Route.Topics.MappingFile = "absent"; filter(f) }, same, route.KeyOverrides},
		"policy":                            {same, func(f *File) { f.Route.On["oversized"] = "skip" }, "route.on"},
		"isolation":                         {func(f *File) { f.Route.Isolation = "read_uncommitted" }, same, "route.isolation"},
		"narrower patterns":                 {same, func(f *File) { f.Route.Topics.Include = []string{"clicks"} }, route.KeyInclude},
		"other patterns that select it":     {same, func(f *File) { f.Route.Topics.Include = []string{"ord.*"} }, ""},
		"worker without patterns":           {same, func(f *File) { f.Route.Topics.Include = nil }, ""},
		"exclusion":                         {same, func(f *File) { f.Route.Topics.Exclude = []string{"ord.*"} }, route.KeyExclude},
		"leader with uReplicator options":   {func(f *File) { f.Compat.MappingUnknown = true }, filter, ""},
		"worker with uReplicator options":   {mapping("orders", "x"), options, ""},
		"such a worker and a leader filter": {filter, options, route.KeyOverrides},
	} {
		build := func(change func(*File)) (*File, *handler.Handler) {
			f := Default()
			f.Route.Topics.Include = []string{"orders", "clicks"}
			change(&f)
			h, _ := f.Handler()
			return &f, h
		}
		leader, leaderHandler := build(row.leader)
		worker, h := build(row.worker)
		topic, err := h.Topic("orders")
		require.NoError(t, err)
		require.Equal(t, row.want, strings.Join(worker.Disagreement(h, leader.Fingerprints(leaderHandler))(topic), ","), name)
	}
}
