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
	"github.com/causeway-mirror/causeway/test/registrytest"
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
		require.Equal(t, "IMPORT", b.Mode(""))
		require.Equal(t, "FULL", b.Compatibility("orders-value"))
		require.Equal(t, "FORWARD", b.Compatibility(""))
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
		a.add("com.example.Unclear", "Unclear")
		a.add("eu-value", "Europe")
		a.add("us-value", "America")
		a.add(":.other:orders-value", "InAContext")
		cfg := schemasync.Config{Include: []string{".*Included"}, Exclude: []string{"orders-key"}}
		mirrored := map[string]string{"orders": "dr.orders", "eu": "all", "us": "all"}
		d := start(t, cfg, a, b, mirrored)

		require.Equal(t, codes(status.SchemaNotSelected), d.round())
		want := []string{"com.example.Included 1 5", "dr.orders-value 1 2", "eu-value 1 7", "prices-value 1 1", "us-value 1 8"}
		require.Equal(t, want, b.places())
		require.Equal(t, schemasync.NotSelected, d.subject("com.example.Unclear").State)
		require.Equal(t, schemasync.NotSelected, d.subject(":.other:").State)

		// The referenced subject gets another name, but the schema that references it stays the same.
		d.move(usage{mirrored: map[string]string{"orders": "dr.orders", "prices": "dr.prices"}})
		require.Equal(t, codes(status.SchemaNotSelected), d.round())
		require.Contains(t, b.places(), "dr.prices-value 1 1")
	})
}

func TestConflictsAreReportedAndNothingIsOverwritten(t *testing.T) {
	t.Parallel()
	forEachPair(t, registrytest.Products, func(t *testing.T, a, b *registry) {
		b.add("foreign", "HasID1")
		b.add("foreign", "HasID2")
		b.add("orders-key", "HasVersion1")
		require.NoError(t, b.SoftDelete("orders-key", 1))
		b.SetMode("", "IMPORT")
		before := b.places()
		a.add("money", "Money")
		a.add("unused-value", "Unused2")
		a.add("unused-value", "Unused3")
		a.add("orders-key", "Key")
		a.addSchema("orders-value", referring("Order", "money"))
		free := a.add("orders-com.example.Free", "Free")
		d := mirror(t, a, b)

		require.Equal(t, codes(status.SchemaConflict, status.SchemaImportFailed), d.round())
		require.Equal(t, schemasync.Conflict, d.subject("money").State)
		require.Equal(t, schemasync.Conflict, d.subject("orders-key").State)
		require.Equal(t, schemasync.Failed, d.subject("orders-value").State, "it must not reference the wrong schema")
		require.ElementsMatch(t, append(before, fmt.Sprint("orders-com.example.Free 1 ", free)), b.places())
		d.requireIdle()

		require.NoError(t, b.HardDelete("orders-key", 1))
		d.round()
		require.Equal(t, schemasync.Synced, d.subject("orders-key").State)
	})
}

func TestVersionThatTheListOmitsIsNotOverwritten(t *testing.T) {
	t.Parallel()
	a := newRegistry(t, "a", registrytest.Confluent)
	b := newRegistry(t, "b", registrytest.Confluent)
	a.add("other-value", "Other")
	a.add("orders-value", "Order")
	own := b.add("orders-value", "Own")
	b.SetMode("", "IMPORT")
	b.setIntercept(func(w http.ResponseWriter, r *http.Request) bool {
		if r.URL.Path == "/schemas" {
			_, _ = io.WriteString(w, "[]")
		}
		return r.URL.Path == "/schemas"
	})

	require.Equal(t, codes(status.SchemaConflict), mirror(t, a, b).round())
	require.Equal(t, []string{fmt.Sprint("orders-value 1 ", own)}, b.places())
}

func TestTargetThatCannotImportGetsNoSchema(t *testing.T) {
	t.Parallel()
	used := newRegistry(t, "b", registrytest.Confluent)
	used.add("foreign", "Order")
	for name, b := range map[string]*registry{"without the mode": newRegistry(t, "b", registrytest.Karapace), "in use": used} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a := newRegistry(t, "a", registrytest.Confluent)
			a.add("orders-value", "Order")
			before := b.places()

			report := schemasync.Check(t.Context(), schemasync.Config{}, a.address(), b.address(), topics("orders"))
			require.Contains(t, codesOf(report.Conditions), status.RegistryNotInImportMode)

			d := mirror(t, a, b)
			require.Equal(t, codes(status.RegistryNotInImportMode, status.SchemaImportFailed), d.round())
			require.Equal(t, before, b.places())
			require.Equal(t, "READWRITE", b.Mode(""))
			d.requireIdle()
		})
	}
}

func TestCheckChangesNothing(t *testing.T) {
	t.Parallel()
	forEachPair(t, registrytest.Products, func(t *testing.T, a, b *registry) {
		fill(t, a)
		report := schemasync.Check(t.Context(), schemasync.Config{}, a.address(), b.address(), topics("orders"))
		require.Empty(t, report.Conditions)
		require.Len(t, report.Subjects, 5)
		require.Empty(t, b.places())
		require.NotContains(t, b.Writes(), "PUT /mode", "a running mirror may be changing that mode")
		require.Equal(t, "READWRITE", b.Mode("causeway-check"))
	})
}

func TestTargetThatIgnoresIDsGetsOnlyOneImport(t *testing.T) {
	t.Parallel()
	a := newRegistry(t, "a", registrytest.Confluent)
	b := newRegistry(t, "b", registrytest.Apicurio)
	a.add("other-value", "Other")
	a.add("orders-key", "Key")
	a.add("orders-value", "Order")
	d := mirror(t, a, b)

	require.Contains(t, d.round(), status.SchemaImportChanged)
	d.changeLeader()
	require.Contains(t, d.thoroughRound(), status.SchemaImportChanged)
	require.Equal(t, []string{"orders-key 1 1"}, b.places())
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
	for name, change := range map[string][2]string{"text": {"amount", "age"}, "version": {`"version":1`, `"version":7`}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a := newRegistry(t, "a", registrytest.Confluent)
			b := newRegistry(t, "b", registrytest.Confluent)
			a.addSchema("orders-value", registrytest.Avro("Order", "amount"))
			replaceInImports(b, change[0], change[1])
			d := mirror(t, a, b)

			require.NotEmpty(t, d.round())
			require.Equal(t, codes(status.SchemaImportChanged), d.thoroughRound())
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
	require.NotContains(t, b.Versions()[0].Schema.Text, `{"type":"int"}`)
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
	require.Equal(t, "FORWARD", replacement.Compatibility(""))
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
		requireSwapped := func() {
			swapped := mirror(t, b, a)
			defer swapped.stop()
			require.Equal(t, codes(status.RegistriesSwapped), swapped.round())
			report := schemasync.Check(t.Context(), schemasync.Config{}, b.address(), a.address(), topics("orders"))
			require.Equal(t, codes(status.RegistriesSwapped), codesOf(report.Conditions))
		}
		a.add("orders-value", "Order")
		requireSwapped()

		d := mirror(t, a, b)
		require.Empty(t, d.round())
		d.stop()
		requireSwapped()
		require.Equal(t, codes(status.SourceRegistryInImportMode), mirror(t, b, b).round())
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

func TestIDOfASubjectThatRecordsMayUseConflicts(t *testing.T) {
	t.Parallel()
	forEachPair(t, registrytest.Products, func(t *testing.T, a, b *registry) {
		a.add("com.example.Payment", "Payment")
		b.add("people-value", "Person")
		b.SetMode("", "IMPORT")
		require.Equal(t, codes(status.SchemaNotSelected, status.SchemaConflict), mirror(t, a, b).round())
	})
}

func TestOwnModeOfATargetSubjectIsReported(t *testing.T) {
	t.Parallel()
	forEachPair(t, importers, func(t *testing.T, a, b *registry) {
		a.add("orders-value", "Order")
		d := mirror(t, a, b)
		require.Empty(t, d.round())
		b.SetMode("causeway-check", "IMPORT") // an interrupted check leaves it
		for _, mode := range []string{"IMPORT", "READWRITE", "READONLY"} {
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
		paths := []string{"/config", "/config/orders-value"}
		for _, path := range paths {
			b.send(http.MethodPut, path, `{"compatibility":"NONE","compatibilityGroup":"major"}`)
			a.send(http.MethodPut, path, `{"compatibility":"FULL"}`)
		}

		require.Empty(t, d.thoroughRound())
		for _, path := range paths {
			require.JSONEq(t, `{"compatibilityLevel":"FULL","compatibilityGroup":"major"}`, b.send(http.MethodGet, path, ""))
		}

		// Only a request that removes all settings of a subject can remove its level.
		a.SetCompatibility("orders-value", "")
		require.Equal(t, codes(status.SchemaDiffers), d.thoroughRound())
		require.Contains(t, b.send(http.MethodGet, "/config/orders-value", ""), "major")
		d.requireIdle()
	})
}

func TestConflictOfAReferencedSubjectConcernsEveryTopic(t *testing.T) {
	t.Parallel()
	forEachPair(t, importers, func(t *testing.T, a, b *registry) {
		for r, field := range map[*registry]string{a: "amount", b: "age"} {
			r.addSchema("prices-value", registrytest.Avro("Money", field))
			r.addSchema("orders-value", referring("Order", "prices-value"))
		}
		b.SetMode("", "IMPORT")

		conditions := start(t, schemasync.Config{}, a, b, topics("orders", "prices")).CatchUp(t.Context(), false)
		require.Equal(t, codes(status.SchemaConflict), codesOf(conditions))
		require.Empty(t, conditions[0].Topics, "a promote of orders alone must be refused")
	})
}

func TestRegistryThatExceedsTheMemoryLimitIsReportedAndCanBeActivated(t *testing.T) {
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

				b.SetMode("other-value", "READWRITE")
				for n := range 100 {
					a.add("other-value", fmt.Sprint("Other", n))
					b.add("other-value", fmt.Sprint("Other", n))
				}
				want := codes(status.SourceRegistryUnreachable, status.TargetRegistryUnreachable, status.SchemasNotCompared)
				require.Equal(t, want, d.round())
				require.Contains(t, d.Report().Source.Error, "worker.memory")

				require.Empty(t, d.promote().Warnings)
				require.Equal(t, 1_000_001, b.add("users-value", "User"))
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
		d := start(t, schemasync.Config{}, a, b, map[string]string{"orders": "dr.orders"})

		require.Equal(t, codes(status.SchemaNotSelected), d.round())
		require.Equal(t, []string{"dr.orders-order-created.v1 1 1"}, b.places())
		states := map[string]schemasync.State{}
		for _, subject := range d.Report().Subjects {
			states[subject.Name] = subject.State
		}
		require.Equal(t, map[string]schemasync.State{
			"orders-order-created.v1": schemasync.Synced,
			"com.my-shop.Order":       schemasync.NotSelected,
			"orders-placed":           schemasync.NotSelected,
			"com.example.Money":       schemasync.NotSelected,
		}, states)
	})
}
