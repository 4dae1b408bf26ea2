package cluster

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/test/kit/proxytest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestRegistrySettingsAreValidatedWithoutSecrets(t *testing.T) {
	t.Parallel()
	const secure = "https://registry"
	var all []SchemaRegistry
	for _, text := range []RegistryURL{
		"http://registry:8081", "HTTPS://Registry:443/", "http://[::1]:80/apis/ccompat/v7//", "http://registry:8080",
		"https://me:s3cr3t%2F@registry/a%20b", "https://me:s3cr3t,x@registry", "https://s3cr3t@registry",

		"registry:8081", "me:s3cr3t@registry", "me:s3cr3t@http://registry", "registry:8081:me:s3cr3t", "kafka://registry",
		"http://", "http://me:s3cr3t", "http://registry:0", "http://registry?key=s3cr3t", "http://registry#s3cr3t",
		"http://a:8081,http://b:8081", "http://a:8081, b:8081", "http://me:s3cr3t@a,http://me:s3cr3t@b",
		"http://registry/contexts/.dr/", "http://registry/contexts/dr", "http://registry/contexts/.dr/subjects",
		"http://me:1/s3cr3t@registry", "http://me:s3cr3t%@registry",
		"http://me:s3cr3t@registry\n", "http://:s3cr3t@registry", "http://a%3Ab:s3cr3t@registry",
	} {
		all = append(all, SchemaRegistry{URL: text})
	}
	all = append(all,
		SchemaRegistry{URL: secure, Username: "me", Password: "s3cr3t"},
		SchemaRegistry{URL: secure, Token: "s3cr3t"},
		SchemaRegistry{Token: "s3cr3t"},
		SchemaRegistry{URL: secure, Username: "me"},
		SchemaRegistry{URL: secure, Password: "s3cr3t"},
		SchemaRegistry{URL: secure, Username: "me", Password: "s3cr3t", Token: "s3cr3t"},
		SchemaRegistry{URL: "https://me:s3cr3t@registry", TokenFile: "/none"},
		SchemaRegistry{URL: "https://me:s3cr3t@registry", Username: "me"},
		SchemaRegistry{URL: secure, Username: "me", Password: "s3cr3t", PasswordFile: "/none"},
		SchemaRegistry{URL: secure, Username: "me", PasswordFile: "/none"},
		SchemaRegistry{URL: secure, TokenFile: "/none"},
		SchemaRegistry{URL: secure, TLS: TLS{CAFile: "/none"}},
		SchemaRegistry{URL: "http://registry", TLS: TLS{CAFile: "/none"}},
	)

	var report strings.Builder
	for _, registry := range all {
		cfg := Config{Bootstrap: []string{hiddenBroker}, SchemaRegistry: registry}
		err := cfg.Validate()
		if err == nil {
			fmt.Fprintf(&report, "%s is %s\n", registry.URL, registry.Address())
		} else {
			fmt.Fprintln(&report, err)
		}

		asJSON, jsonErr := json.Marshal(cfg)
		asYAML, yamlErr := yaml.Marshal(cfg)
		require.NoError(t, errors.Join(jsonErr, yamlErr))
		require.NotContains(t, fmt.Sprintf("%v %+v %#v %s %s %v", cfg, cfg, cfg, asJSON, asYAML, err), "s3cr3t")
	}
	testkit.Golden(t, "testdata/registry_settings.txt", report.String())
}

// echoAuthorization responds with the Authorization header of the request.
func echoAuthorization(w http.ResponseWriter, r *http.Request) {
	_, _ = io.WriteString(w, r.Header.Get("Authorization"))
}

func startRegistry(t *testing.T, handler http.HandlerFunc) *httptest.Server {
	t.Helper()
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return server
}

func newRegistryClient(t *testing.T, cfg Config) *http.Client {
	t.Helper()
	client := cfg.RegistryClient()
	t.Cleanup(client.CloseIdleConnections)
	return client
}

// getBody returns the body of the response to a GET request.
func getBody(ctx context.Context, client *http.Client, url string) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return "", err
	}
	response, err := client.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	return string(body), err
}

func TestRegistryClientAuthenticatesWithTheCurrentSecret(t *testing.T) {
	t.Parallel()
	server := startRegistry(t, echoAuthorization)
	address := RegistryURL(server.URL)
	withCredentials := RegistryURL(strings.Replace(server.URL, "//", "//me:a%2Fb@", 1))
	file := filepath.Join(t.TempDir(), "secret")

	for registry, headers := range map[SchemaRegistry][2]string{
		{URL: address}:         {"", ""},
		{URL: withCredentials}: {"Basic bWU6YS9i", "Basic bWU6YS9i"},
		{URL: address, Username: "me", Password: "a/b"}:    {"Basic bWU6YS9i", "Basic bWU6YS9i"},
		{URL: address, Username: "me", PasswordFile: file}: {"Basic bWU6b2xk", "Basic bWU6bmV3"},
		{URL: address, Token: "fixed"}:                     {"Bearer fixed", "Bearer fixed"},
		{URL: address, TokenFile: file}:                    {"Bearer old", "Bearer new"},
	} {
		client := newRegistryClient(t, Config{
			TLS:            TLS{Enabled: true},
			SASL:           SASL{Mechanism: MechanismPlain, Username: "kafka", Password: "kafka"},
			SchemaRegistry: registry,
		})
		for i, secret := range []string{"old\n", "new\n"} {
			require.NoError(t, os.WriteFile(file, []byte(secret), 0o600))
			header, err := getBody(t.Context(), client, registry.Address())
			require.NoError(t, err)
			require.Equal(t, headers[i], header)
		}
	}

	client := newRegistryClient(t, Config{SchemaRegistry: SchemaRegistry{URL: address, TokenFile: file + ".missing"}})
	_, err := getBody(t.Context(), client, server.URL)
	require.ErrorIs(t, err, os.ErrNotExist)
}

func TestRegistryClientUsesTheProxyAndItsOwnCertificates(t *testing.T) {
	t.Parallel()
	brokerCA := testkit.NewAuthority(t)
	registryCA := testkit.NewAuthority(t)
	certificate, err := tls.LoadX509KeyPair(registryCA.Files(t, "registry"))
	require.NoError(t, err)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, r.TLS.PeerCertificates[0].Subject.CommonName)
	}))
	server.Config.ErrorLog = log.New(io.Discard, "", 0) //nolint:forbidigo // net/http logs the failed handshake
	server.TLS = &tls.Config{
		Certificates: []tls.Certificate{certificate},
		ClientAuth:   tls.RequireAndVerifyClientCert,
		ClientCAs:    registryCA.Pool(),
	}
	server.StartTLS()
	t.Cleanup(server.Close)

	caFile := filepath.Join(t.TempDir(), "ca.pem")
	trust := func(ca *testkit.Authority) {
		text, err := os.ReadFile(ca.File)
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(caFile, text, 0o600))
	}
	certFile, keyFile := registryCA.Files(t, "mirror")
	address := strings.Replace(server.URL, "127.0.0.1", "registry.invalid", 1) // only the proxy resolves this name
	client := newRegistryClient(t, Config{
		Proxy: Proxy(proxytest.Start(t, brokerCA)),
		TLS:   TLS{CAFile: brokerCA.File},
		SchemaRegistry: SchemaRegistry{
			URL: RegistryURL(address),
			TLS: TLS{CAFile: caFile, CertFile: certFile, KeyFile: keyFile, ServerName: "localhost"},
		},
	})

	trust(brokerCA)
	_, err = getBody(t.Context(), client, address)
	require.ErrorAs(t, err, new(*tls.CertificateVerificationError))

	trust(registryCA)
	name, err := getBody(t.Context(), client, address)
	require.NoError(t, err)
	require.Equal(t, "mirror", name)

	_, err = getBody(t.Context(), client, "https://registry.invalid:1")
	require.ErrorAs(t, err, new(*ProxyError))
	require.NotContains(t, err.Error(), "broker")
}

func TestRegistryClientReusesConnectionsOfTheHostUntilTheyAreClosed(t *testing.T) {
	t.Parallel()
	server := startRegistry(t, echoAuthorization)
	dialed := make(chan string, registryIdleConnections)
	ctx := program.WithHost(t.Context(), program.Host{
		Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
			dialed <- address
			return new(net.Dialer).DialContext(ctx, network, server.Listener.Addr().String())
		},
	})
	const address = "http://registry.invalid:8081"
	client := newRegistryClient(t, Config{SchemaRegistry: SchemaRegistry{URL: address}})

	for range 2 {
		for range 3 {
			_, err := getBody(ctx, client, address)
			require.NoError(t, err)
		}
		require.Len(t, dialed, 1)
		require.Equal(t, "registry.invalid:8081", <-dialed)
		client.CloseIdleConnections()
	}
}

func TestRegistryClientDoesNotFollowRedirects(t *testing.T) {
	t.Parallel()
	other := startRegistry(t, func(http.ResponseWriter, *http.Request) { t.Error("the redirect was followed") })
	server := startRegistry(t, http.RedirectHandler(other.URL, http.StatusTemporaryRedirect).ServeHTTP)
	client := newRegistryClient(t, Config{SchemaRegistry: SchemaRegistry{URL: RegistryURL(server.URL), Token: "s3cr3t"}})

	_, err := getBody(t.Context(), client, server.URL)
	require.NoError(t, err)
}

func TestRegistryClientLimitsTheResponse(t *testing.T) {
	t.Parallel()
	server := startRegistry(t, func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, r.URL.Path) })
	client := newRegistryClient(t, Config{SchemaRegistry: SchemaRegistry{URL: RegistryURL(server.URL)}})
	transport, ok := client.Transport.(*registryTransport)
	require.True(t, ok)
	transport.maxResponseBytes = int64(len("/fits"))

	_, err := getBody(t.Context(), client, server.URL+"/fits")
	require.NoError(t, err)
	_, err = getBody(t.Context(), client, server.URL+"/fits.")
	require.ErrorIs(t, err, ErrRegistryResponseTooLarge)
}
