package config

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/yamlconf"
)

const threeClusters = `clusters:
  a: {bootstrap: ["a:1"]}
  b: {bootstrap: ["b:1"]}
  c: {bootstrap: ["c:1"]}
`

func loadRoutes(t *testing.T, text string) (*File, error) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "causeway.yaml")
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	f := Default()
	err := f.Load(path)
	if f.Coordination.OnKafka() {
		err = errors.Join(err, f.ValidateCoordination())
	}
	return &f, errors.Join(err, f.ValidateRoute())
}

func TestNamedRoutesHaveDefaultsAndTheirOwnState(t *testing.T) {
	t.Parallel()
	f, err := loadRoutes(t, threeClusters+`routes:
  - {name: default, source: a, target: b, topics: {include: [orders]}}
  - {name: a-c, source: a, target: c, topics: {include: [orders]}, isolation: read_uncommitted}
`)
	require.NoError(t, err)
	f.Coordination.Backend, f.Offsets.Dir = BackendLocal, "state"
	specs := f.RouteSpecs()
	first, err := f.ForRoute(&specs[0])
	require.NoError(t, err)
	require.Equal(t, []string{"@a@b@1", "causeway", "causeway-a-b", "state/spill"},
		[]string{first.RouteName().String(), first.Coordination.Cluster, first.Group(), first.SpillDir()})
	second, err := f.ForRoute(&specs[1])
	require.NoError(t, err)
	require.Equal(t, []string{"a-c", "causeway-a-c", "causeway-a-c-a-c", "state/routes/a-c/spill"},
		[]string{second.RouteName().String(), second.Coordination.Cluster, second.Group(), second.SpillDir()})
	require.True(t, second.Topics.Create)
	require.Equal(t, []string{"c:1"}, second.Target.Bootstrap)

	back, err := f.ForRoute(&route.Spec{Name: "a-c", Direction: route.Reverse, Source: "c", Target: "a"})
	require.NoError(t, err)
	require.Equal(t, "read_uncommitted", back.Isolation)
	require.Equal(t, []string{"a:1"}, back.Target.Bootstrap)
}

func TestInvalidRoutesNameTheKey(t *testing.T) {
	t.Parallel()
	const ab = "  - {name: r, source: a, target: b, topics: {include: ['ord.*']}}\n"
	for text, key := range map[string]string{
		"routes:\n  - {name: r, source: a, target: d}":                                         "routes[r].target",
		"routes:\n  - {name: ../r, source: a, target: b}":                                      "routes[../r].name",
		"routes:\n  - {name: r, source: a, target: a}":                                         "routes[r].target",
		"routes:\n  - {name: r, source: a, target: b, isolation: x}":                           "routes[r].isolation",
		"routes:\n" + ab + "  - {name: R, source: a, target: c}":                               "routes[R].name",
		"routes:\n" + ab + "  - {name: s, source: a, target: b, topics: {include: ['ord.*']}}": "routes[s].topics",
		"routes:\n" + ab + "route: {isolation: read_uncommitted}":                              "route.isolation",
		"routes:\n" + ab + "coordination: {backend: kafka, kafka: {cluster: d}}":               "coordination.kafka.cluster",
		"  d: {}": "clusters.d",
	} {
		_, err := loadRoutes(t, threeClusters+text)
		require.ErrorContains(t, err, key, text)
	}
	_, err := loadRoutes(t, threeClusters+"routes:\n  - {name: r, source: a, target: b, topic: {}}")
	decodeErr, _ := errors.AsType[*yamlconf.DecodeError](err)
	require.Equal(t, "routes[0].topic", decodeErr.Key)
}

func TestSectionRouteIsShorthandForTheDefaultRoute(t *testing.T) {
	t.Parallel()
	const topics = "topics: {include: [orders]}"
	var resolved []Route
	for _, text := range []string{
		"route: {source: {name: a, bootstrap: ['a:1']}, target: {name: b, bootstrap: ['b:1']}, " + topics + "}",
		threeClusters + "routes: [{name: default, source: a, target: b, " + topics + "}]",
	} {
		f, err := loadRoutes(t, text)
		require.NoError(t, err)
		require.Len(t, f.RouteSpecs(), 1)
		one, err := f.ForRoute(&route.Spec{Name: "default"})
		require.NoError(t, err)
		resolved = append(resolved, *one)
	}
	require.Equal(t, resolved[0], resolved[1])
}
