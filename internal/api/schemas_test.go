package api

import (
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/schemasync"
)

// fakeSchemas returns the same slice of subjects to every request.
type fakeSchemas schemasync.Report

func (f *fakeSchemas) Report() schemasync.Report { return schemasync.Report(*f) }

func sampleSchemas() *fakeSchemas {
	return &fakeSchemas{
		Enabled:    true,
		Source:     schemasync.RegistryState{Cluster: "a", URL: "http://registry-a:8081", Mode: "READWRITE"},
		Target:     schemasync.RegistryState{Cluster: "b", URL: "http://registry-b:8081", Error: "connection refused"},
		ComparedAt: time.Now().Add(-time.Minute),
		Subjects: []schemasync.Subject{
			{Name: "com.example.Address", State: schemasync.NotSelected, Reason: "no topic", Versions: 1},
			{Name: "orders-eu-value", TargetName: "orders-eu-value", Topic: "orders-eu", State: schemasync.Synced},
			{Name: "orders-key", TargetName: "orders-key", Topic: "orders", State: schemasync.Synced},
			{Name: "orders-value", TargetName: "orders-value", Topic: "orders", State: schemasync.Conflict, Reason: "ID 7"},
		},
	}
}

func serverWithSchemas(t *testing.T, schemas SchemaReporter) *Server {
	t.Helper()
	server := serverOf(t, "controller", nil, unchanged)
	routeOf(server).deps.Schemas = schemas
	return server
}

func TestSubjectsAreFilteredSortedAndPaged(t *testing.T) {
	t.Parallel()
	schemas := sampleSchemas()
	original := slices.Clone(schemas.Subjects)
	server := serverWithSchemas(t, schemas)
	allStates := map[schemasync.State]int{schemasync.Synced: 2, schemasync.NotSelected: 1, schemasync.Conflict: 1}

	for _, c := range []struct {
		query string
		names []string
		next  string
	}{
		{query: "topic=orders", names: []string{"orders-key", "orders-value"}},
		{query: "topic=payments"},
		{query: "state=synced", names: []string{"orders-eu-value", "orders-key"}},
		{query: "topic=orders&state=synced", names: []string{"orders-key"}},
		{query: "filter=address", names: []string{"com.example.Address"}},
		{query: "sort=-state&limit=2", names: []string{"orders-value", "com.example.Address"}, next: "com.example.Address"},
		{query: "sort=-state&limit=2&after=com.example.Address", names: []string{"orders-eu-value", "orders-key"}},
	} {
		code, list := get[SubjectList](t, server, "/api/v1/schemas?"+c.query)
		require.Equal(t, http.StatusOK, code, c.query)
		var names []string
		for _, subject := range list.Items {
			names = append(names, subject.Name)
		}
		require.Equal(t, c.names, names, c.query)
		require.Equal(t, c.next, list.Next, c.query)
		require.Equal(t, allStates, list.States, c.query)
		require.GreaterOrEqual(t, list.AgeSeconds, time.Minute.Seconds(), c.query)
	}
	require.Equal(t, original, schemas.Subjects, "a request has modified the shared report")

	code, _ := get[ErrorResponse](t, server, "/api/v1/schemas?state=typo")
	require.Equal(t, http.StatusUnprocessableEntity, code)
}

func TestRouteWithoutSchemaSyncHasNoSubjects(t *testing.T) {
	t.Parallel()
	response := sendAs(t, serverWithSchemas(t, nil), "", http.MethodGet, "/api/v1/schemas", "")
	require.Equal(t, http.StatusOK, response.Code)
	require.JSONEq(t, `{"items":[],"next":"","enabled":false,"ended":false,"age_seconds":-1,"states":{}}`,
		response.Body.String())
}
