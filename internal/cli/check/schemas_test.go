package check

import (
	"cmp"
	"fmt"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
	"github.com/causeway-mirror/causeway/test/kit/registrytest"
)

// registries is a route from a source registry with three versions of the mirrored topic to an empty target registry.
type registries struct {
	*fixture

	route          *config.Route
	sourceRegistry *registrytest.Registry
	targetRegistry *registrytest.Registry
}

func newRegistries(t *testing.T) *registries {
	t.Helper()
	r := &registries{
		fixture:        newFixture(t, []kfake.Opt{kfake.SeedTopics(1, "orders", "clicks", config.RegistryTopic)}, nil),
		sourceRegistry: registrytest.New(registrytest.Confluent),
		targetRegistry: registrytest.New(registrytest.Confluent),
	}
	r.route = r.file(t, "include: ['.*'], exclude: [clicks]", "", "")
	r.route.Source.SchemaRegistry.URL = serveRegistry(t, r.sourceRegistry)
	r.route.Target.SchemaRegistry.URL = serveRegistry(t, r.targetRegistry)
	register(t, r.sourceRegistry, "orders-key", "Key")
	register(t, r.sourceRegistry, "orders-value", "Order", "LaterOrder")
	register(t, r.sourceRegistry, "clicks-value", "Click")
	return r
}

func serveRegistry(t *testing.T, registry *registrytest.Registry) cluster.RegistryURL {
	t.Helper()
	server := httptest.NewServer(registry)
	t.Cleanup(server.Close)
	return cluster.RegistryURL(server.URL)
}

// register adds a version to a subject for each name of an Avro record.
func register(t *testing.T, registry *registrytest.Registry, subject string, names ...string) {
	t.Helper()
	for _, name := range names {
		text := fmt.Sprintf(`{"type":"record","name":%q,"fields":[]}`, name)
		_, err := registry.Register(subject, registrytest.Schema{Text: text})
		require.NoError(t, err)
	}
}

// schemaFindings returns the severities of the findings about schemas, by their code or else by their value.
func schemaFindings(report *Report) map[string]Severity {
	found := map[string]Severity{}
	for _, finding := range report.Findings {
		if finding.Key == schemasKey {
			found[cmp.Or(string(finding.Code), finding.Value)] = finding.Severity
		}
	}
	return found
}

func TestCheckCountsTheSubjectsOfTheMirroredTopics(t *testing.T) {
	t.Parallel()
	r := newRegistries(t)

	report := r.check(t, r.route)
	require.Equal(t, map[string]Severity{"compared": OK}, schemaFindings(report))
	require.Contains(t, requireFinding(t, report, OK, schemasKey, "compared").Reason, "2 subjects with 3 versions")
	require.NotContains(t, problemsOf(report), config.RegistryTopic)
	require.Empty(t, r.sourceRegistry.Writes())
	require.Empty(t, r.targetRegistry.Versions())
	require.Equal(t, "READWRITE", r.targetRegistry.Mode(""))
}

func TestCheckFindsTheSubjectsThatRecordsUse(t *testing.T) {
	t.Parallel()
	r := newRegistries(t)
	id, err := r.sourceRegistry.Register("com.example.Payment", registrytest.Avro("Payment", "amount"))
	require.NoError(t, err)
	record := &kgo.Record{Topic: "orders", Value: []byte{0, 0, 0, 0, byte(id), 10}}
	producer := kfaketest.NewClient(t, r.source, kgo.DisableClientMetrics())
	require.NoError(t, producer.ProduceSync(t.Context(), record).FirstErr())
	r.reads = []string{"Fetch"}
	r.mu.Lock()
	r.changes = nil
	r.mu.Unlock()

	require.Contains(t, requireFinding(t, r.check(t, r.route), OK, schemasKey, "compared").Reason, "3 subjects")
}

func TestCheckFailsOnlyForSchemaConditionsThatAreNotReady(t *testing.T) {
	t.Parallel()
	conflict := func(t *testing.T, r *registries) {
		t.Helper()
		register(t, r.targetRegistry, "orders-key", "Other")
	}
	for _, row := range []struct {
		code     status.Code
		severity Severity
		prepare  func(*testing.T, *registries)
	}{
		{status.SchemaConflict, Error, conflict},
		{status.TargetRegistryNotWritable, Warning, func(_ *testing.T, r *registries) { r.targetRegistry.SetMode("", "READONLY") }},
		{status.TargetRegistryUnreachable, Error, func(_ *testing.T, r *registries) { r.targetRegistry.SetUnavailable(true) }},
		{status.SourceRegistryUnreachable, Warning, func(_ *testing.T, r *registries) { r.sourceRegistry.SetUnavailable(true) }},
	} {
		t.Run(string(row.code), func(t *testing.T) {
			t.Parallel()
			r := newRegistries(t)
			row.prepare(t, r)
			before := r.targetRegistry.Versions()

			report := r.check(t, r.route)
			require.Equal(t, row.severity, schemaFindings(report)[string(row.code)], problemsOf(report))
			require.NotContains(t, problemsOf(report), "{target}")
			require.Equal(t, before, r.targetRegistry.Versions())

			if row.code.Entry().Ignorable {
				r.route.Readiness.Ignore = []string{string(row.code.Type())}
				require.NotContains(t, schemaFindings(r.check(t, r.route)), string(row.code))
			}
		})
	}
}

func TestCheckFailsForAnEmptyRegistryWithoutImportMode(t *testing.T) {
	t.Parallel()
	r := newRegistries(t)
	r.route.Target.SchemaRegistry.URL = serveRegistry(t, registrytest.New(registrytest.Karapace))

	want := map[string]Severity{string(status.SchemaIDsNotReserved): Error, string(status.SchemaImportFailed): Error}
	require.Equal(t, want, schemaFindings(r.check(t, r.route)))
}

func TestCheckLeavesTheRegistriesToTheMirrorAfterACutover(t *testing.T) {
	t.Parallel()
	r := newRegistries(t)
	register(t, r.targetRegistry, "orders-key", "Key")

	report, err := Run(t.Context(), Config{Route: r.route, Running: &Running{Moved: true}})
	require.NoError(t, err)
	require.Equal(t, map[string]Severity{"not compared": OK}, schemaFindings(report))
}

func TestCheckSaysWhenSchemasAreNotCopied(t *testing.T) {
	t.Parallel()
	withTopic := newFixture(t, []kfake.Opt{kfake.SeedTopics(1, "orders", config.RegistryTopic)}, nil)
	withoutTopic := newFixture(t, []kfake.Opt{kfake.SeedTopics(1, "orders")}, nil)
	const registry = "http://registry.invalid"

	for name, row := range map[string]struct {
		clusters       *fixture
		topics         string
		source, target cluster.RegistryURL
		want           map[string]Severity
	}{
		"no registry":     {withoutTopic, "orders", "", "", map[string]Severity{}},
		"topic mirrored":  {withTopic, ".*|_schemas", "", "", map[string]Severity{}},
		"topic skipped":   {withTopic, "orders", "", "", map[string]Severity{"not synced": Warning}},
		"only the source": {withTopic, "orders", registry, "", map[string]Severity{string(status.TargetRegistryMissing): Warning}},
		"only the target": {withTopic, "orders", "", registry, map[string]Severity{"not synced": Warning}},
		"one registry":    {withTopic, "orders", registry, registry + "/", map[string]Severity{"shared": OK}},
	} {
		route := row.clusters.file(t, "include: ['"+row.topics+"']", "", "")
		route.Source.SchemaRegistry.URL = row.source
		route.Target.SchemaRegistry.URL = row.target
		require.Equal(t, row.want, schemaFindings(row.clusters.check(t, route)), name)
	}
}
