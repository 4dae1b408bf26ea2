package registrytest_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/test/kit/registrytest"
)

func mustSend(t *testing.T, registry *registrytest.Registry, method, path, body string) string {
	t.Helper()
	status, response := send(registry, method, path, body)
	require.Equal(t, http.StatusOK, status, response)
	return response
}

func mustRegister(t *testing.T, registry *registrytest.Registry, subject, name string) int {
	t.Helper()
	id, err := registry.Register(subject, registrytest.Avro(name, "a"))
	require.NoError(t, err)
	return id
}

func listSchemas(t *testing.T, registry *registrytest.Registry, query string) []struct{ Subject string } {
	t.Helper()
	var page []struct{ Subject string }
	require.NoError(t, json.Unmarshal([]byte(mustSend(t, registry, "GET", "/schemas?"+query, "")), &page))
	return page
}

func TestListOfManyVersionsStopsAtTheLimit(t *testing.T) {
	registry := registrytest.New(registrytest.Confluent)
	for i := range 20_000 {
		mustRegister(t, registry, fmt.Sprint("s", i%5000), fmt.Sprint("R", i))
	}
	for offset := 0; offset < 20_000; offset += 1000 {
		require.Len(t, listSchemas(t, registry, fmt.Sprint("limit=5000&offset=", offset)), 1000)
	}
	require.Len(t, listSchemas(t, registry, ""), 1000)
	require.Empty(t, listSchemas(t, registry, "offset=20000"))
	require.Len(t, listSchemas(t, registry, "subjectPrefix=s4999"), 4)
}

func TestUnstableOrderRepeatsAVersionOnTheNextPage(t *testing.T) {
	registry := registrytest.New(registrytest.AxonOps)
	mustRegister(t, registry, "a", "Shared")
	mustRegister(t, registry, "b", "Shared")
	first := listSchemas(t, registry, "limit=1")
	second := listSchemas(t, registry, "limit=1&offset=1")
	require.Equal(t, first, second)
}

func TestSubjectNamesAreDecodedOnce(t *testing.T) {
	const subject = "a/b c%2F+"
	path := "/subjects/" + url.PathEscape(subject)
	registry := registrytest.New(registrytest.Confluent)
	mustSend(t, registry, "POST", path+"/versions", `{"schema":"\"int\""}`)
	mustSend(t, registry, "POST", path, `{"schema":"\"int\""}`)
	mustSend(t, registry, "GET", path+"/versions/latest", "")

	require.Equal(t, subject, registry.Versions()[0].Subject)
	require.Equal(t, []string{"POST " + path + "/versions"}, registry.Writes())
	reads, writes := registry.Requests()
	require.Equal(t, 2, reads)
	require.Equal(t, 1, writes)
}

func TestDeletedVersions(t *testing.T) {
	for _, product := range registrytest.Products {
		t.Run(product.Name, func(t *testing.T) {
			registry := registrytest.New(product)
			mustRegister(t, registry, "s", "A")
			id := mustRegister(t, registry, "s", "B")
			require.Error(t, registry.HardDelete("s", 2))
			require.NoError(t, registry.SoftDelete("s", 2))

			require.JSONEq(t, `[1]`, mustSend(t, registry, "GET", "/subjects/s/versions", ""))
			require.JSONEq(t, `[1,2]`, mustSend(t, registry, "GET", "/subjects/s/versions?deleted=true", ""))
			require.JSONEq(t, `[]`, mustSend(t, registry, "GET", "/schemas/ids/2/versions", ""))
			withDeleted := mustSend(t, registry, "GET", "/schemas/ids/2/versions?deleted=true", "")
			require.JSONEq(t, `[{"subject":"s","version":2}]`, withDeleted)

			require.NoError(t, registry.HardDelete("s", 2))
			_, found := registry.SchemaByID(id)
			require.Equal(t, product.HardDeleteKeepsID, found)
			require.Equal(t, id+1, mustRegister(t, registry, "s", "C"))
		})
	}
}

func TestConfluentPurgesSoftDeletedVersions(t *testing.T) {
	registry := registrytest.New(registrytest.Confluent)
	mustRegister(t, registry, "s", "A")
	require.NoError(t, registry.SoftDelete("s", 1))
	mustRegister(t, registry, "s", "A")
	require.JSONEq(t, `[2]`, mustSend(t, registry, "GET", "/subjects/s/versions?deleted=true", ""))

	require.NoError(t, registry.SoftDelete("s", 2))
	mustSend(t, registry, "PUT", "/mode", `{"mode":"IMPORT"}`)
	require.Empty(t, registry.Versions())
}

func TestConfigUpdates(t *testing.T) {
	expected := map[string]string{
		"Confluent": `{"compatibilityLevel":"NONE","alias":"other","normalize":true}`,
		"AxonOps":   `{"compatibilityLevel":"NONE","normalize":true}`,
		"Karapace":  `{"compatibilityLevel":"NONE"}`,
	}
	for _, product := range registrytest.Products {
		t.Run(product.Name, func(t *testing.T) {
			registry := registrytest.New(product)
			mustSend(t, registry, "PUT", "/config", `{"compatibility":"FORWARD"}`)
			mustSend(t, registry, "PUT", "/config/s", `{"compatibility":"FULL","alias":"other"}`)
			mustSend(t, registry, "PUT", "/config/s", `{"compatibility":"NONE","normalize":true}`)
			require.JSONEq(t, expected[product.Name], mustSend(t, registry, "GET", "/config/s", ""))
			mustSend(t, registry, "DELETE", "/config/s", "")
			require.Equal(t, "FORWARD", registry.Compatibility("s"))
		})
	}
}

func TestSubjectModeOverridesGlobalMode(t *testing.T) {
	registry := registrytest.New(registrytest.Confluent)
	registry.SetMode("", "IMPORT")
	registry.SetMode("open", "READWRITE")
	mustRegister(t, registry, "open", "A")

	_, err := registry.Register("closed", registrytest.Avro("A"))
	var rejected *registrytest.Error
	require.ErrorAs(t, err, &rejected)
	require.Equal(t, 42205, rejected.Code)
}

func TestApicurioIgnoresTheRequestedID(t *testing.T) {
	registry := registrytest.New(registrytest.Apicurio)
	mustSend(t, registry, "PUT", "/mode", `{"mode":"IMPORT"}`)
	response := mustSend(t, registry, "POST", "/subjects/s/versions", `{"schema":"\"int\"","id":7,"version":3}`)
	require.Equal(t, "IMPORT", registry.Mode(""))
	require.JSONEq(t, `{"id":1}`, response)
	require.Equal(t, 1, registry.Versions()[0].Version)
}

func TestUnavailableRegistryRejectsRequests(t *testing.T) {
	registry := registrytest.New(registrytest.Confluent)
	registry.SetUnavailable(true)
	status, _ := send(registry, "GET", "/mode", "")
	require.Equal(t, http.StatusServiceUnavailable, status)
	registry.SetUnavailable(false)
	mustSend(t, registry, "GET", "/mode", "")
}

func TestConcurrentUse(t *testing.T) {
	registry := registrytest.New(registrytest.Confluent)
	var group errgroup.Group
	for i := range 50 {
		group.Go(func() error {
			subject := fmt.Sprint("s", i)
			if _, err := registry.Register(subject, registrytest.Avro(subject)); err != nil {
				return err
			}
			send(registry, "GET", "/schemas", "")
			return registry.SoftDelete(subject, 1)
		})
	}
	require.NoError(t, group.Wait())
	require.Len(t, registry.Versions(), 50)
}
