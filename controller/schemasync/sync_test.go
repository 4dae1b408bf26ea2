package schemasync_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/schemasync"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/registrytest"
)

// referring returns an Avro record that uses version 1 of a subject.
func referring(record, subject string) registrytest.Schema {
	return registrytest.Schema{
		Text:       `{"type":"record","name":"` + record + `","fields":[{"name":"f","type":"Money"}]}`,
		References: []registrytest.Reference{{Name: "Money", Subject: subject, Version: 1}},
	}
}

// fill registers one schema of each kind for the topic "orders".
func fill(t *testing.T, a *registry) {
	t.Helper()
	a.add("z/shared types", "Money") // its name sorts after its referrer, and needs escaping
	a.add("orders-value", "Old")
	a.addSchema("orders-value", referring("Order", "z/shared types"))
	a.addSchema("orders-key", registrytest.Schema{Type: "PROTOBUF", Text: `syntax="proto3"; /* note */ message P{int32 a=1;}`})
	a.addSchema("orders-com.example.Note", registrytest.Schema{Type: "JSON", Text: `{ "type": "object", "title": "J" }`})
	a.add("orders-com.example.Old", "Old") // one ID in two subjects
	require.NoError(t, a.SoftDelete("orders-value", 1))
	a.SetCompatibility("orders-value", "FULL")
	a.SetCompatibility("", "FORWARD")
}

func TestVersionsKeepTheirIDsAndNumbers(t *testing.T) {
	t.Parallel()
	forEachPair(t, registrytest.Products, func(t *testing.T, a, b *registry) {
		fill(t, a)
		d := mirror(t, a, b)

		require.Empty(t, d.round())
		require.Equal(t, a.places(), b.places())
		require.Equal(t, "READWRITE", b.Mode("orders-value"))
		require.Equal(t, "FULL", b.Compatibility("orders-value"))
		require.Equal(t, "FORWARD", b.Compatibility("orders-key"), "it inherits that level on the source")
		require.Empty(t, a.Writes())
		want := schemasync.Subject{Name: "orders-value", TargetName: "orders-value", Topic: "orders", State: "synced", Versions: 2, Copied: 2}
		require.Equal(t, want, d.subject("orders-value"))
		d.requireIdle()

		d.changeLeader()
		d.requireIdle()
		require.Empty(t, d.round())
	})
}

func TestLaterChangesAreCopiedExceptHardDeletes(t *testing.T) {
	t.Parallel()
	forEachPair(t, registrytest.Products, func(t *testing.T, a, b *registry) {
		first := a.add("orders-value", "First")
		a.SetCompatibility("orders-value", "FULL")
		d := mirror(t, a, b)
		require.Empty(t, d.round())

		a.add("orders-value", "Second")
		require.NoError(t, a.SoftDelete("orders-value", 1))
		a.SetCompatibility("orders-value", "")
		require.Empty(t, d.round())
		require.Equal(t, a.places(), b.places())
		require.Equal(t, "BACKWARD", b.Compatibility("orders-value"))

		require.NoError(t, a.HardDelete("orders-value", 1))
		require.Empty(t, d.round())
		b.requireRecord(first, "First")
		require.Equal(t, 1, d.subject("orders-value").OnlyOnTarget)
	})
}

func TestSubjectsFollowTheirTopics(t *testing.T) {
	t.Parallel()
	forEachPair(t, importers, func(t *testing.T, a, b *registry) {
		a.add("prices-value", "Money")
		a.addSchema("orders-value", referring("Order", "prices-value"))
		a.add("orders-eu-value", "OfAnotherTopic")
		a.add("orders-key", "Excluded")
		a.add("com.example.Included", "Included")
		a.add("com.example.Unused", "Unused")
		a.add("eu-value", "Europe")
		a.add("us-value", "America")
		cfg := schemasync.Config{Include: []string{".*Included"}, Exclude: []string{"orders-key"}}
		mirrored := map[string]string{"orders": "dr.orders", "eu": "all", "us": "all"}
		d := start(t, cfg, a, b, mirrored)

		require.Empty(t, d.round())
		want := []string{"com.example.Included 1 5", "dr.orders-value 1 2", "eu-value 1 7", "prices-value 1 1", "us-value 1 8"}
		require.Equal(t, want, b.places())

		// The referenced subject gets another name, but the schema that references it stays the same.
		d.move(usage{Mirrored: map[string]string{"orders": "dr.orders", "prices": "dr.prices"}})
		require.Empty(t, d.round())
		require.Contains(t, b.places(), "dr.prices-value 1 1")
	})
}

func TestConflictInALaterWaveStopsOnlyItsSubjects(t *testing.T) {
	t.Parallel()
	forEachPair(t, registrytest.Products, func(t *testing.T, a, b *registry) {
		b.add("foreign", "HasID1")
		a.add("money", "Money")
		a.add("users-value", "User")
		a.addSchema("orders-value", referring("Order", "money"))
		a.add("orders-key", "Key")
		d := start(t, schemasync.Config{Exclude: []string{"money"}}, a, b, topics("users"))
		require.Empty(t, d.round())

		d.move(usage{Mirrored: topics("users", "orders")})
		require.Equal(t, codes(status.SchemaConflict, status.SchemaImportFailed), d.round())
		require.Equal(t, schemasync.Conflict, d.subject("money").State)
		require.Equal(t, schemasync.Failed, d.subject("orders-value").State, "it must not reference the wrong schema")
		require.Equal(t, []string{"foreign 1 1", "orders-key 1 4", "users-value 1 2"}, b.places())
		d.requireIdle()
	})
}

func TestNewVersionAfterAHardDeleteIsCopied(t *testing.T) {
	t.Parallel()
	forEachPair(t, registrytest.Products, func(t *testing.T, a, b *registry) {
		old := a.add("orders-value", "Old")
		d := mirror(t, a, b)
		require.Empty(t, d.round())

		require.NoError(t, a.SoftDelete("orders-value", 1))
		require.NoError(t, a.HardDelete("orders-value", 1))
		for _, record := range []string{"Incompatible", "Later"} {
			id := a.add("orders-value", record)
			require.Subset(t, codes(status.SchemaRelocated), d.round())
			b.requireRecord(id, record)
			require.Contains(t, latest(b, "orders-value"), record)
		}
		b.requireRecord(old, "Old")
		d.requireIdle()
	})
}

func TestVersionThatTheListOmitsIsNotOverwritten(t *testing.T) {
	t.Parallel()
	a := newRegistry(t, "a", registrytest.Confluent)
	b := newRegistry(t, "b", registrytest.Confluent)
	a.add("other-value", "Other")
	id := a.add("orders-value", "Order")
	own := b.add("orders-value", "Own")
	b.setIntercept(func(w http.ResponseWriter, r *http.Request) bool {
		if r.URL.Path == "/schemas" {
			_, _ = io.WriteString(w, "[]")
		}
		return r.URL.Path == "/schemas"
	})

	require.Equal(t, codes(status.SchemaRelocated), mirror(t, a, b).round())
	require.Equal(t, []string{fmt.Sprint("orders-value 1 ", own), fmt.Sprint("orders-value 2 ", id)}, b.places())
}

func TestTargetThatCannotImportGetsNoSchema(t *testing.T) {
	t.Parallel()
	for _, product := range []registrytest.Product{registrytest.Karapace, registrytest.Apicurio} {
		a := newRegistry(t, "a", registrytest.Confluent)
		b := newRegistry(t, "b", product)
		a.add("other-value", "Other")
		a.add("orders-value", "Order")
		if product.RejectsModeChanges {
			report := schemasync.Check(t.Context(), schemasync.Config{}, a.address(), b.address(), schemasync.Topics{Targets: topics("orders")})
			require.Contains(t, codesOf(report.Conditions), status.SchemaIDsNotReserved)
		}

		d := mirror(t, a, b)
		require.Equal(t, codes(status.SchemaIDsNotReserved, status.SchemaImportFailed), d.round(), product.Name)
		d.requireIdle()
		d.changeLeader()
		require.Contains(t, d.thoroughRound(), status.SchemaIDsNotReserved)
		require.Empty(t, b.places())
		require.Equal(t, codes(status.SchemaIDsNotReserved), codesOf(d.promote().Warnings))
	}
}

func TestCheckChangesNothing(t *testing.T) {
	t.Parallel()
	forEachPair(t, registrytest.Products, func(t *testing.T, a, b *registry) {
		fill(t, a)
		report := schemasync.Check(t.Context(), schemasync.Config{}, a.address(), b.address(), schemasync.Topics{Targets: topics("orders")})
		require.Empty(t, report.Conditions)
		require.Len(t, report.Subjects, 5)
		require.Empty(t, b.Versions())
		require.Len(t, b.Writes(), 2, "it sets and removes the mode of an unused subject")
	})
}

// replaceInImports changes the text of each import before the registry gets it.
func replaceInImports(r *registry, old, next string) {
	r.setIntercept(func(_ http.ResponseWriter, request *http.Request) bool {
		if request.Method == http.MethodPost && strings.HasSuffix(request.URL.Path, "/versions") {
			body, _ := io.ReadAll(request.Body)
			request.Body = io.NopCloser(bytes.NewReader(bytes.ReplaceAll(body, []byte(old), []byte(next))))
		}
		return false
	})
}

func TestSilentlyChangedImportIsReported(t *testing.T) {
	t.Parallel()
	want := map[string]status.Code{"text": status.SchemaImportChanged, "version": status.SchemaRelocated}
	for name, change := range map[string][2]string{"text": {"amount", "age"}, "version": {`"version":1`, `"version":7`}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a := newRegistry(t, "a", registrytest.Confluent)
			b := newRegistry(t, "b", registrytest.Confluent)
			d := mirror(t, a, b)
			require.Empty(t, d.round())
			replaceInImports(b, change[0], change[1])
			a.addSchema("orders-value", registrytest.Avro("Order", "amount"))

			require.NotEmpty(t, d.round())
			require.Equal(t, codes(want[name]), d.thoroughRound())
			d.requireIdle()
		})
	}
}

func TestRegistryDecidesAboutATextThatItHasRewritten(t *testing.T) {
	t.Parallel()
	a := newRegistry(t, "a", registrytest.AxonOps)
	b := newRegistry(t, "b", registrytest.Confluent)
	a.addSchema("orders-value", registrytest.Schema{Text: `{"type":"record","name":"R","fields":[{"name":"f","type":{"type":"int"}}]}`})
	b.setIntercept(func(_ http.ResponseWriter, request *http.Request) bool { // in imports and in lookups
		body, _ := io.ReadAll(request.Body)
		request.Body = io.NopCloser(bytes.NewReader(bytes.ReplaceAll(body, []byte(`{\"type\":\"int\"}`), []byte(`\"int\"`))))
		return false
	})

	require.Empty(t, mirror(t, a, b).round())
	require.NotContains(t, latest(b, "orders-value"), `{"type":"int"}`)
}

func TestTwoIDsOfOneSchemaAreReportedIfTheTargetKeepsOne(t *testing.T) {
	t.Parallel()
	a := newRegistry(t, "a", registrytest.Confluent)
	b := newRegistry(t, "b", registrytest.AxonOps)
	schema := registrytest.Avro("Order", "f")
	a.addSchema("orders-value", schema)
	schema.Metadata = json.RawMessage(`{"properties":{"owner":"x"}}`)
	a.addSchema("orders-value", schema)
	later := a.add("orders-value", "Later")
	d := mirror(t, a, b)

	require.Equal(t, codes(status.SchemaImportChanged), d.round())
	b.requireRecord(later, "Later")
	d.requireIdle()
}

func TestDroppedMetadataAndRulesAreReported(t *testing.T) {
	t.Parallel()
	withMetadata := registrytest.Avro("Order", "f")
	withMetadata.Metadata = json.RawMessage(`{"properties":{"owner":"x"}}`)
	withRules := registrytest.Avro("Order", "f")
	withRules.RuleSet = json.RawMessage(`{"domainRules":[{"name":"r","kind":"CONDITION","mode":"WRITE","type":"CEL"}]}`)
	for _, test := range []struct {
		source, target registrytest.Product
		schema         registrytest.Schema
		want           []status.Code
	}{
		{registrytest.Confluent, registrytest.Confluent, withMetadata, nil},
		{registrytest.AxonOps, registrytest.Confluent, withMetadata, nil},
		{registrytest.Confluent, registrytest.AxonOps, withMetadata, codes(status.SchemaDiffers)},
		{registrytest.AxonOps, registrytest.Confluent, withRules, codes(status.SchemaDiffers)},
	} {
		a := newRegistry(t, "a", test.source)
		a.addSchema("orders-value", test.schema)
		d := mirror(t, a, newRegistry(t, "b", test.target))
		require.Equal(t, test.want, d.round(), "%s to %s", test.source.Name, test.target.Name)
		d.requireIdle()
	}
}

func TestRejectedVersionDoesNotStopTheOthers(t *testing.T) {
	t.Parallel()
	a := newRegistry(t, "a", registrytest.Karapace)
	b := newRegistry(t, "b", registrytest.AxonOps)
	a.addSchema("orders-key", registrytest.Schema{Text: `{"type":"record","name":"D","fields":[{"name":"d","type":"int","default":"x"}]}`})
	valid := a.add("orders-value", "Order")
	d := mirror(t, a, b)

	require.Equal(t, codes(status.SchemaImportFailed), d.round())
	b.requireRecord(valid, "Order")
	d.requireIdle()
}

func TestIdleRoundSendsOneRequestForEach100Versions(t *testing.T) {
	t.Parallel()
	const versions = 2500 // more than two pages
	for _, source := range registrytest.Products {
		t.Run(source.Name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { // no periodic round must be counted
				a := newRegistry(t, "a", source)
				b := newRegistry(t, "b", registrytest.Confluent)
				for n := range versions {
					a.add(fmt.Sprint("orders-com.example.R", n/5), fmt.Sprint("R", n))
				}
				d := mirror(t, a, b)
				defer d.stop()
				require.Empty(t, d.round())
				require.Equal(t, a.places(), b.places())
				synctest.Wait()

				readsOfA, _ := a.Requests()
				readsOfB, writes := b.Requests()
				d.round()
				laterOfA, _ := a.Requests()
				laterOfB, laterWrites := b.Requests()
				require.LessOrEqual(t, laterOfA-readsOfA, versions/100)
				require.LessOrEqual(t, laterOfB-readsOfB, versions/100)
				require.Equal(t, writes, laterWrites)
			})
		})
	}
}

func TestSettingsOfAllSubjectsAreReadInTurnAndBeforeAPromote(t *testing.T) {
	t.Parallel()
	a := newRegistry(t, "a", registrytest.Confluent)
	b := newRegistry(t, "b", registrytest.Confluent)
	const subjects = 12
	name := func(n int) string { return fmt.Sprint("orders-com.example.R", n) }
	setAll := func(level string) {
		for n := range subjects {
			a.SetCompatibility(name(n), level)
		}
	}
	requireAll := func(level string) {
		for n := range subjects {
			require.Equal(t, level, b.Compatibility(name(n)))
		}
	}
	for n := range subjects {
		a.add(name(n), "Order")
	}
	d := mirror(t, a, b)
	d.round()

	setAll("FULL")
	d.thoroughRound()
	requireAll("FULL")

	setAll("NONE")
	for range subjects {
		d.round()
	}
	requireAll("NONE")
}

// withoutList intercepts GET /schemas, like a registry that cannot list its schemas.
func withoutList(w http.ResponseWriter, r *http.Request) bool {
	if r.URL.Path == "/schemas" {
		w.WriteHeader(http.StatusNotFound)
	}
	return r.URL.Path == "/schemas"
}

func TestRegistryWithoutAListIsReadBySubject(t *testing.T) {
	t.Parallel()
	forEachPair(t, importers, func(t *testing.T, a, b *registry) {
		a.setIntercept(withoutList)
		b.setIntercept(withoutList)
		fill(t, a)
		d := mirror(t, a, b)

		require.Empty(t, d.round())
		require.Equal(t, a.places(), b.places())
		require.Empty(t, d.promote().Warnings)
	})
}

func TestVersionRegisteredBetweenTwoListsIsNotDeleted(t *testing.T) {
	t.Parallel()
	a := newRegistry(t, "a", registrytest.AxonOps)
	b := newRegistry(t, "b", registrytest.Confluent)
	a.add("orders-value", "First")
	a.setIntercept(func(_ http.ResponseWriter, r *http.Request) bool {
		if r.URL.Path == "/schemas" && r.URL.RawQuery == "" {
			_, _ = a.Register("orders-value", registrytest.Avro("Second", "f"))
		}
		return false
	})

	require.Empty(t, mirror(t, a, b).round())
	require.Equal(t, []string{"orders-value 1 1", "orders-value 2 2"}, b.places())
}

func TestOutagesAreReportedAndTheComparisonExpires(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := newRegistry(t, "a", registrytest.Confluent)
		b := newRegistry(t, "b", registrytest.Confluent)
		a.add("orders-value", "First")
		d := mirror(t, a, b)
		defer d.stop()
		readiness := func(assigned ...string) []status.Code {
			observed := d.Observation(assigned)
			return codesOf(observed.Current(time.Now(), status.SchemasNotCompared))
		}
		require.Empty(t, d.round())
		require.Empty(t, readiness("orders"))
		require.Equal(t, codes(status.SchemasNotCompared), readiness("orders", "new"))

		b.SetUnavailable(true)
		second := a.add("orders-value", "Second")
		require.Equal(t, codes(status.TargetRegistryUnreachable, status.SchemaNotOnTarget, status.SchemasNotCompared), d.round())
		missing := "# HELP causeway_schema_versions_missing Versions of the synced subjects that the target's registry lacks.\n" +
			"# TYPE causeway_schema_versions_missing gauge\ncauseway_schema_versions_missing{route=\"default\"} 1\n"
		require.NoError(t, testutil.GatherAndCompare(d.metrics, strings.NewReader(missing), "causeway_schema_versions_missing"))

		// The target still gets what the source had.
		a.SetUnavailable(true)
		b.SetUnavailable(false)
		letTimePass(t, 10*time.Second)
		b.requireRecord(second, "Second")
		require.Equal(t, codes(status.SourceRegistryUnreachable), readiness("orders"))
		letTimePass(t, time.Minute)
		require.Equal(t, codes(status.SourceRegistryUnreachable, status.SchemasNotCompared), readiness("orders"))

		a.SetUnavailable(false)
		letTimePass(t, 10*time.Second)
		require.Empty(t, readiness("orders"))
	})
}

func TestEmptiedTargetIsFilledAgain(t *testing.T) {
	t.Parallel()
	a := newRegistry(t, "a", registrytest.Confluent)
	b := newRegistry(t, "b", registrytest.AxonOps)
	fill(t, a)
	d := mirror(t, a, b)
	require.Empty(t, d.round())

	replacement := b.replace(registrytest.AxonOps)
	require.Empty(t, d.round())
	require.Equal(t, a.places(), replacement.places())
	require.Equal(t, "FULL", replacement.Compatibility("orders-value"))
	require.Equal(t, "FORWARD", replacement.Compatibility("orders-key"))
}

func TestReplacedSourceIsComparedAgain(t *testing.T) {
	t.Parallel()
	forEachPair(t, registrytest.Products, func(t *testing.T, a, b *registry) {
		a.add("orders-value", "Old")
		d := mirror(t, a, b)
		require.Empty(t, d.round())

		a.replace(registrytest.AxonOps).add("orders-value", "New")
		require.Equal(t, codes(status.SchemaConflict), d.round())
	})
}

func TestSwappedRegistriesAreReported(t *testing.T) {
	t.Parallel()
	forEachPair(t, importers, func(t *testing.T, a, b *registry) {
		a.add("orders-value", "Order")
		want := codes(status.WrongSourceRegistry)
		report := schemasync.Check(t.Context(), schemasync.Config{}, b.address(), a.address(), schemasync.Topics{Targets: topics("orders")})
		require.Equal(t, want, codesOf(report.Conditions))
		require.Equal(t, want, mirror(t, b, a).round())
		require.Empty(t, a.Writes())
	})
}

func TestListedVersionThatCannotBeReadIsCopied(t *testing.T) {
	t.Parallel()
	a := newRegistry(t, "a", registrytest.AxonOps)
	b := newRegistry(t, "b", registrytest.Confluent)
	id := a.add("orders-a;b", "Order")
	a.setIntercept(func(w http.ResponseWriter, r *http.Request) bool {
		single := strings.HasPrefix(r.URL.Path, "/subjects/")
		if single {
			w.WriteHeader(http.StatusNotFound)
		}
		return single
	})

	require.Empty(t, mirror(t, a, b).round())
	b.requireRecord(id, "Order")
}

func TestOwnModeOfATargetSubjectIsReported(t *testing.T) {
	t.Parallel()
	forEachPair(t, importers, func(t *testing.T, a, b *registry) {
		a.add("orders-value", "Order")
		d := mirror(t, a, b)
		require.Empty(t, d.round())
		for _, mode := range []string{"IMPORT", "READONLY"} {
			b.SetMode("orders-value", mode)
			require.Equal(t, codes(status.SchemaDiffers), d.thoroughRound(), mode)
		}
	})
}

func TestCredentialsInAResponseAreNotReported(t *testing.T) {
	t.Parallel()
	for _, code := range []int{http.StatusUnauthorized, http.StatusForbidden, http.StatusBadGateway} {
		a := newRegistry(t, "a", registrytest.Confluent)
		a.setIntercept(func(w http.ResponseWriter, _ *http.Request) bool {
			http.Error(w, "rejected the header Bearer s3cret", code)
			return true
		})
		d := mirror(t, a, newRegistry(t, "b", registrytest.Confluent))
		require.Contains(t, d.round(), status.SourceRegistryUnreachable)
		require.NotContains(t, fmt.Sprint(d.Report()), "s3cret")
	}
}

func TestCopyOfALevelKeepsTheOtherSettingsOfTheTarget(t *testing.T) {
	t.Parallel()
	forEachPair(t, importers, func(t *testing.T, a, b *registry) {
		a.add("orders-value", "Order")
		d := mirror(t, a, b)
		require.Empty(t, d.round())
		const path = "/config/orders-value"
		b.send(http.MethodPut, path, `{"compatibility":"NONE","compatibilityGroup":"major"}`)
		a.send(http.MethodPut, path, `{"compatibility":"FULL"}`)

		require.Empty(t, d.thoroughRound())
		require.JSONEq(t, `{"compatibilityLevel":"FULL","compatibilityGroup":"major"}`, b.send(http.MethodGet, path, ""))
		d.requireIdle()
	})
}

func TestConflictOfAReferencedSubjectConcernsTheTopicsThatUseIt(t *testing.T) {
	t.Parallel()
	forEachPair(t, importers, func(t *testing.T, a, b *registry) {
		for r, field := range map[*registry]string{a: "amount", b: "age"} {
			r.addSchema("prices-value", registrytest.Avro("Money", field))
			r.addSchema("orders-value", referring("Order", "prices-value"))
		}

		d := start(t, schemasync.Config{}, a, b, topics("orders", "prices", "clicks"))
		require.Equal(t, []string{"orders", "prices"}, d.topicsWith(status.SchemaConflict))
	})
}

func TestRegistryThatExceedsTheMemoryLimitIsReported(t *testing.T) {
	t.Parallel()
	for name, listsSchemas := range map[string]bool{"list": true, "by subject": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			forEachPair(t, registrytest.Products, func(t *testing.T, a, b *registry) {
				if !listsSchemas {
					a.setIntercept(withoutList)
				}
				a.add("orders-value", "Order")
				d := start(t, schemasync.Config{MaxRegistryBytes: 10_000}, a, b, topics("orders"))
				require.Empty(t, d.round())

				for n := range 100 {
					a.add("other-value", fmt.Sprint("Other", n))
					b.add("other-value", fmt.Sprint("Other", n))
				}
				want := codes(status.SourceRegistryUnreachable, status.TargetRegistryUnreachable, status.SchemasNotCompared)
				require.Equal(t, want, d.round())
				require.Contains(t, d.Report().Source.Error, "worker.memory")

				require.Empty(t, d.promote().Warnings)
			})
		})
	}
}

func TestSubjectsThatAreNamedAfterRecordsAreSyncedOrReported(t *testing.T) {
	t.Parallel()
	titled := func(title string) registrytest.Schema {
		return registrytest.Schema{Type: "JSON", Text: fmt.Sprintf(`{"type":"object","title":%q}`, title)}
	}
	forEachPair(t, registrytest.Products, func(t *testing.T, a, b *registry) {
		a.addSchema("orders-order-created.v1", titled("order-created.v1"))
		a.addSchema("orders-eu-Created", titled("Created"))
		a.addSchema("audit-entry-added", titled("entry-added"))
		a.addSchema("com.my-shop.Order", titled("com.my-shop.Order"))
		a.addSchema("orders-placed", titled("orders-placed"))
		for _, shared := range []string{"com.example.Money", "types"} {
			a.add(shared, "Money")
			a.addSchema("audit-value", referring("Audit", shared))
		}
		sampled := a.add("com.example.Sampled", "Sampled")
		d := start(t, schemasync.Config{}, a, b, map[string]string{"orders": "dr.orders"})
		d.records.set("orders", partlyUsing(sampled))

		require.Equal(t, codes(status.SchemaNotSelected), d.round())
		require.Contains(t, b.places(), "dr.orders-order-created.v1 1 1")
		states := map[string]schemasync.State{}
		for _, subject := range d.Report().Subjects {
			states[subject.Name] = subject.State
		}
		require.Equal(t, map[string]schemasync.State{
			"orders-order-created.v1": schemasync.Synced,
			"com.example.Sampled":     schemasync.Synced,
			"com.my-shop.Order":       schemasync.NotSelected,
			"orders-placed":           schemasync.NotSelected,
			"com.example.Money":       schemasync.NotSelected,
		}, states)
	})
}
