package auth

import (
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func serve(t *testing.T, handlers map[string]http.HandlerFunc) string {
	t.Helper()
	mux := http.NewServeMux()
	for pattern, handler := range handlers {
		mux.HandleFunc(pattern, handler)
	}
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	return server.URL
}

func respond(body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, body)
	}
}

// deny responds like an issuer that repeats the credential in its error.
func deny(w http.ResponseWriter, _ *http.Request) {
	http.Error(w, `{"error":"invalid_client","error_description":"`+canary+`","error_codes":[700213]}`, http.StatusBadRequest)
}

func systemRoots() (*x509.CertPool, error) { return x509.NewCertPool(), nil }

// requireGoogleToken checks the format of Google's GcpLoginCallbackHandler.
func requireGoogleToken(t *testing.T, text, principal, accessToken string) {
	t.Helper()
	var parts []string
	for part := range strings.SplitSeq(text, ".") {
		decoded, err := base64.RawURLEncoding.DecodeString(part)
		require.NoError(t, err)
		parts = append(parts, string(decoded))
	}
	require.Len(t, parts, 3)
	require.JSONEq(t, `{"typ":"JWT","alg":"GOOG_OAUTH2_TOKEN"}`, parts[0])
	var claims struct {
		Sub, Scope string
		Iat, Exp   int64
	}
	require.NoError(t, json.Unmarshal([]byte(parts[1]), &claims))
	require.Equal(t, principal, claims.Sub)
	require.Equal(t, "kafka", claims.Scope)
	require.InDelta(t, 3600, claims.Exp-claims.Iat, 600)
	require.Equal(t, accessToken, parts[2])
}

func TestGoogleMetadataServer(t *testing.T) {
	const account = "/computeMetadata/v1/instance/service-accounts/default/"
	address := serve(t, map[string]http.HandlerFunc{
		account + "token": respond(`{"access_token":"ya29.pod","expires_in":3600,"token_type":"Bearer"}`),
		account + "email": respond("mirror@project.iam.gserviceaccount.com"),
	})
	setEnvironment(t, "GCE_METADATA_HOST", strings.TrimPrefix(address, "http://"))
	requireGoogleToken(t, token(t, Google{}.Source()), "mirror@project.iam.gserviceaccount.com", "ya29.pod")
	requireGoogleToken(t, token(t, Google{Principal: "other"}.Source()), "other", "ya29.pod")

	t.Setenv("GCE_METADATA_HOST", strings.TrimPrefix(serve(t, map[string]http.HandlerFunc{"/": deny}), "http://"))
	requireFailure(t, Denied, Google{}.Source())
}

func TestGoogleWorkloadIdentityFederation(t *testing.T) {
	address := serve(t, map[string]http.HandlerFunc{
		"/sts": func(w http.ResponseWriter, r *http.Request) {
			if r.FormValue("subject_token") != "pod-token" {
				deny(w, r)
				return
			}
			respond(`{"access_token":"federated","expires_in":3600,"token_type":"Bearer"}`)(w, r)
		},
		"/accounts/": respond(`{"accessToken":"ya29.account","expireTime":"` + time.Now().Add(time.Hour).Format(time.RFC3339) + `"}`),
	})
	credentials := func(subjectToken, more string) {
		setEnvironment(t, "GOOGLE_APPLICATION_CREDENTIALS", write(t, fmt.Sprintf(`{"type":"external_account","audience":"pool",
"subject_token_type":"urn:ietf:params:oauth:token-type:jwt","token_url":"%s/sts","credential_source":{"file":%q}%s}`,
			address, write(t, subjectToken), more)))
	}
	credentials("pod-token", `,"service_account_impersonation_url":"`+address+`/accounts/mirror@example.com:generateAccessToken"`)
	requireGoogleToken(t, token(t, Google{}.Source()), "mirror@example.com", "ya29.account")

	credentials("pod-token", "")
	requireFailure(t, NoCredentials, Google{}.Source()) // nothing names the principal
	t.Setenv("GOOGLE_MANAGED_KAFKA_AUTH_PRINCIPAL", "pool-subject")
	requireGoogleToken(t, token(t, Google{}.Source()), "pool-subject", "federated")

	credentials(canary, "")
	requireFailure(t, Denied, Google{}.Source())
	setEnvironment(t, "GOOGLE_APPLICATION_CREDENTIALS", `{"private_key":"`+canary+`"}`)
	requireFailure(t, NoCredentials, Google{}.Source())
}

func TestAzureWorkloadIdentity(t *testing.T) {
	const scope = "https://hubs.servicebus.windows.net/.default"
	address := serve(t, map[string]http.HandlerFunc{"POST /tenant/oauth2/v2.0/token": func(w http.ResponseWriter, r *http.Request) {
		if r.FormValue("client_id") != "client" || r.FormValue("scope") != scope || r.FormValue("grant_type") != "client_credentials" ||
			r.FormValue("client_assertion_type") != "urn:ietf:params:oauth:client-assertion-type:jwt-bearer" {
			deny(w, r)
			return
		}
		fmt.Fprintf(w, `{"access_token":"for-%s"}`, r.FormValue("client_assertion")) // no lifetime, so it is not cached
	}})
	file := write(t, "first\n")
	setEnvironment(t, "AZURE_AUTHORITY_HOST", address+"/", "AZURE_TENANT_ID", "tenant", "AZURE_CLIENT_ID", "client", "AZURE_FEDERATED_TOKEN_FILE", file)
	source := Azure{Scope: scope, Roots: systemRoots}.Source()
	require.Equal(t, "for-first", token(t, source))
	require.NoError(t, os.WriteFile(file, []byte("rotated"), 0o600))
	require.Equal(t, "for-rotated", token(t, source))

	_, err := Azure{ClientID: "other", Scope: scope, Roots: systemRoots}.Source().Token(t.Context())
	requireProblem(t, Denied, err)
	require.ErrorContains(t, err, "AADSTS700213")
	t.Setenv("AZURE_CLIENT_ID", "")
	requireFailure(t, NoCredentials, Azure{Scope: scope, Roots: systemRoots}.Source())
}

func TestAzureManagedIdentity(t *testing.T) {
	address := serve(t, map[string]http.HandlerFunc{"/": func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("X-Identity-Header") != canary || r.FormValue("client_id") == "unassigned" {
			deny(w, r)
			return
		}
		fmt.Fprintf(w, `{"access_token":"%s for %s","expires_on":"%d","token_type":"Bearer"}`,
			r.FormValue("client_id"), r.FormValue("resource"), time.Now().Add(time.Hour).Unix())
	}})
	setEnvironment(t, "IDENTITY_ENDPOINT", address, "IDENTITY_HEADER", canary)
	require.Equal(t, "client for https://hubs", token(t, Azure{ClientID: "client", Scope: "https://hubs/.default"}.Source()))
	requireFailure(t, Denied, Azure{ClientID: "unassigned", Scope: "https://hubs/.default"}.Source())
	t.Setenv("IDENTITY_ENDPOINT", "http://127.0.0.1:1")
	requireFailure(t, NoCredentials, Azure{Scope: "https://hubs/.default"}.Source())
}

func TestRejectionWithADifferentClockIsClockSkew(t *testing.T) {
	t.Parallel()
	address := serve(t, map[string]http.HandlerFunc{"/": func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Date", time.Now().Add(time.Hour).UTC().Format(http.TimeFormat))
		deny(w, r)
	}})
	requireFailure(t, ClockSkew, Endpoint{URL: address, Roots: systemRoots, Assertion: func() (string, error) { return canary, nil }}.Source())
}
