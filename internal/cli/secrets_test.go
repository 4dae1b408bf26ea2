package cli

import (
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// canary is the secret that every test case uses. Some settings change the letter case of a value, so the output is
// converted to lower case before it is searched.
const canary = "c4Nary7Qx"

func requireNoCanary(t *testing.T, output string) {
	t.Helper()
	require.NotEmpty(t, output)
	require.NotContains(t, strings.ToLower(output), strings.ToLower(canary))
}

// TestNoOutputContainsASecret checks that no command prints a secret. It configures the secret in every supported way,
// and also with common typos.
func TestNoOutputContainsASecret(t *testing.T) {
	t.Setenv("CANARY_SECRET", canary)
	ca, err := os.ReadFile(testkit.NewAuthority(t).File)
	require.NoError(t, err)
	echo := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, secret, _ := r.BasicAuth()
		w.WriteHeader(http.StatusUnauthorized)
		fmt.Fprintf(w, `{"error":"wrong secret %s"}`, secret)
	}))
	brokers, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.EnableSASL(), kfake.Superuser("PLAIN", "me", "other"))
	require.NoError(t, err)
	t.Cleanup(brokers.Close)
	fill := strings.NewReplacer("${CANARY_SECRET}", "${CANARY_SECRET}", "SECRET", canary, "ECHO", echo, "CERT", strings.ReplaceAll(string(ca), "\n", " "),
		"PEMKEY", "-----BEGIN PRIVATE KEY----- AAAA/"+canary+" -----END PRIVATE KEY-----").Replace
	route := []string{"--source", brokers.ListenAddrs()[0], "--target", "127.0.0.1:2", "--topics", "orders"}
	// Each helper takes one way of configuring a secret, and returns the command lines that could print that secret.
	configured := func(flags ...string) [][]string {
		return [][]string{
			append([]string{"config", "show"}, flags...), append([]string{"config", "show", "-o", "json"}, flags...),
			append([]string{"check", "--timeout", "200ms", "--log-level", "trace"}, flags...),
		}
	}
	file := func(text string) [][]string {
		return configured(append(route, "--config", writeFile(t, fill(text)))...)
	}
	source := func(text string) [][]string { return file("route:\n  source:\n    " + text) }
	properties := func(text string) [][]string {
		return configured(append(route, "--source-config", writeFile(t, fill(text)))...)
	}
	flags := func(line string) [][]string { return [][]string{strings.Split(fill(line), "|")} }
	const (
		plain = "sasl: {mechanism: PLAIN, username: me, "
		oauth = "sasl: {mechanism: OAUTHBEARER, client_id: me, "
		sasl  = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n"
		jaas  = "sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username=\"me\" "
	)
	for name, commands := range map[string][][]string{
		"password":                        source(plain + "password: SECRET }"),
		"password from the environment":   source(plain + `password: "${CANARY_SECRET}"}`),
		"password as a file name":         source(plain + `password_file: "SECRET"}`),
		"environment as a file name":      source(plain + `password_file: "${CANARY_SECRET}"}`),
		"password with a comma":           source(plain + "password: abc,SECRET }"),
		"password without a space":        source(plain + "password:SECRET }"),
		"password like an alias":          source(plain + "password: *SECRET }"),
		"password with a tag":             source(plain + "password: !!int SECRET }"),
		"password like a placeholder":     source(plain + `password: "a${` + canary + `}b"}`),
		"password in a list":              source(plain + "password: [SECRET]}"),
		"password under a misspelt key":   source(plain + "pasword: SECRET }"),
		"text instead of the section":     source("sasl: SECRET"),
		"token instead of a boolean":      source(plain + "password: a, delegation_token: SECRET }"),
		"bearer token":                    source("sasl: {mechanism: OAUTHBEARER, token: SECRET }"),
		"SASL extension":                  source("sasl: {mechanism: OAUTHBEARER, token: a, extensions: {apiKey: SECRET }}"),
		"client secret that is echoed":    source(oauth + `client_secret: SECRET, token_endpoint: "ECHO"}`),
		"token endpoint with a query":     source(oauth + `client_secret: a, token_endpoint: "ECHO/token?code=SECRET"}`),
		"token endpoint with userinfo":    source(oauth + `client_secret: a, token_endpoint: "https://me:SECRET@idp/token"}`),
		"store passwords":                 source("tls: {key_password: SECRET, keystore: {location: /none, password: SECRET }}"),
		"inline key":                      source(`tls: {keystore: {certificates: "CERT", key: "PEMKEY"}}`),
		"key among inline certificates":   source(`tls: {truststore: {certificates: "CERT PEMKEY"}}`),
		"inline key as a file name":       source(`tls: {cert_file: "CERT PEMKEY", key_file: "PEMKEY"}`),
		"inline server key as file name":  file(`server: {tls: {cert_file: /none, key_file: "PEMKEY"}}`),
		"named token as a file name":      file("server: {auth: {tokens: [{name: ci, role: operator, token_file: SECRET }]}}"),
		"named token inline":              file("server: {auth: {tokens: [{name: ci, role: operator, token: SECRET }]}}"),
		"named token as a string":         file("server: {auth: {tokens: [ SECRET ]}}"),
		"API token as a file name":        file("server: {auth: {token_file: SECRET }}"),
		"API token instead of a section":  file("server: {auth: SECRET }"),
		"ZooKeeper password":              file(`coordination: {zookeeper: "127.0.0.1:1", auth: {username: me, password: SECRET }}`),
		"ZooKeeper password as a file":    file(`coordination: {zookeeper: "127.0.0.1:1", auth: {username: me, password_file: SECRET }}`),
		"ZooKeeper password given twice":  file(`coordination: {zookeeper: "127.0.0.1:1", auth: {username: me, password: a, password_file: SECRET }}`),
		"ZooKeeper address with userinfo": file(`coordination: {zookeeper: "me:SECRET@127.0.0.1:1"}`),
		"proxy password":                  source(`proxy: "http://SECRET:SECRET@127.0.0.1:1"`),
		"proxy that echoes the password":  source(`proxy: "` + strings.Replace(echo, "//", "//me:SECRET@", 1) + `"`),
		"proxy password with a slash":     source(`proxy: "http://me:1/SECRET@proxy"`),
		"proxy password with a space":     source(`proxy: "http://me:SECRET %zz@proxy"`),
		"proxy password with commas":      file("route: {source: {proxy: http://me:SECRET,SECRET,SECRET@proxy}}"),
		"proxy without a host":            source(`proxy: "socks5://me:SECRET"`),
		"proxy password after the port":   flags("check|--topics|a|--source|a:1|--target|b:1|--target-proxy|proxy:3128:me:SECRET"),
		"proxy of a gateway":              flags("gateway|--upstream-proxy|me:SECRET@proxy|--target-upstream-proxy|http://me:SECRET"),
		"registry password":               source(`schema_registry: {url: "ECHO", username: me, password: SECRET }`),
		"registry password in the URL":    source(`schema_registry: {url: "http://SECRET:SECRET@127.0.0.1:1"}`),
		"registry password with commas":   source(`schema_registry: {url: http://me:SECRET,SECRET,SECRET@registry}`),
		"registry password in the user":   source(`schema_registry: {url: "ECHO", username: "me:SECRET"}`),
		"registry token as a file name":   source(`schema_registry: {url: "ECHO", token_file: SECRET }`),
		"registry URL as the section":     source(`schema_registry: SECRET`),
		"registry section with commas":    file("route: {source: {schema_registry: http://me:SECRET,SECRET,SECRET@registry}}"),
		"registry that echoes passwords":  configured(append(route, "--source-registry", "http://127.0.0.1:1", "--target-registry", strings.Replace(echo, "//", "//me:"+canary+"@", 1))...),
		"properties as --config":          file(sasl + jaas + `password="SECRET";`),
		"JAAS":                            properties(sasl + jaas + `password="SECRET";`),
		"JAAS without a closing quote":    properties(sasl + jaas + `password="SECRET;`),
		"JAAS with a space in it":         properties(sasl + jaas + `password=a SECRET;`),
		"JAAS joined to the line before":  properties("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN \\\n" + jaas + `password="a SECRET";`),
		"password joined to the brokers":  properties("bootstrap.servers=a:1,\\\nssl.key.password=SECRET"),
		"invalid escape":                  properties(`ssl.key.password=\uSECRET`),
		"external ID":                     source("sasl: {mechanism: AWS_MSK_IAM, external_id: SECRET}"),
		"assertion key password":          source("sasl: {mechanism: OAUTHBEARER, token_endpoint: ECHO, assertion: {key_password: SECRET}}"),
		"assertion as file name":          source("sasl: {mechanism: OAUTHBEARER, token_endpoint: ECHO, assertion: {file: SECRET}}"),
		"assertion key as file name":      source("sasl: {mechanism: OAUTHBEARER, token_endpoint: ECHO, assertion: {key_file: 'PEMKEY'}}"),
		"keytab as file name":             source("sasl: {mechanism: GSSAPI, principal: me, keytab_file: SECRET}"),
		"unsupported security key":        properties("sasl.kerberos.password=SECRET"),
		"Java store passwords":            properties("security.protocol=SSL\nssl.keystore.location=/none\nssl.keystore.password=SECRET\nssl.key.password=SECRET"),
		"Java inline key as a location":   properties("security.protocol=SSL\nssl.keystore.type=PEM\nssl.keystore.location=PEMKEY"),
		"--source with userinfo":          flags("config|show|--topics|a|--target|b:1|--source|SASL_SSL://me:SECRET@kafka:9092"),
		"--source with a token":           flags("config|show|--topics|a|--target|b:1|--source|SECRET@kafka:9092"),
		"properties instead of a file":    flags("config|show|--source-config|ssl.key.password=SECRET"),
		"unknown flag":                    flags("status|--token=SECRET|--password|SECRET"),
		"unknown short flag":              flags("status|-pSECRET"),
		"flag with three dashes":          flags("status|---key=SECRET"),
		"flag without a name":             flags("status|--=SECRET"),
		"unexpected argument":             flags("check|sasl.password=SECRET"),
		"token as --token-file":           flags("status|--token-file|SECRET"),
		"--api with userinfo":             flags("status|--log-level|debug|--api|http://me:SECRET@127.0.0.1:1"),
		"--api that responds":             flags("status|--log-level|debug|--api|" + strings.Replace(serve(t, http.NotFoundHandler()), "//", "//SECRET:SECRET@", 1)),
		"--api that is invalid":           flags("status|--api|https://me:a b/SECRET@mirror"),
		"--api with a query":              flags("status|--log-level|debug|--api|http://127.0.0.1:1/?key=SECRET"),
		"gateway key as a file name":      flags("gateway|--tls-cert|/none|--tls-key=PEMKEY"),
	} {
		t.Run(name, func(t *testing.T) {
			for _, args := range commands {
				_, stdout, stderr := command(t.Context(), args...)
				requireNoCanary(t, stdout+stderr)
			}
		})
	}
	for name, text := range map[string]string{
		"running with a rejected password": sasl + jaas + "password=\"SECRET\";\nSECRET\nAAAA/SECRET==\n",
		"running with a rejected client secret": "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER\n" +
			"sasl.oauthbearer.token.endpoint.url=ECHO/?code=SECRET\nsasl.oauthbearer.client.credentials.client.id=me\n" +
			"sasl.oauthbearer.client.credentials.client.secret=SECRET",
	} {
		t.Run(name, func(t *testing.T) {
			p := start(t, slices.Concat([]string{"run"}, route, []string{
				"--listen", "127.0.0.1:0", "--state", t.TempDir(), "--log-level", "trace", "--source-config", writeFile(t, fill(text)),
				"--config", writeFile(t, "server: {auth: {token_file: "+writeFile(t, canary)+"}}"),
			})...)
			server := harness.NewAPI(t, p.api(t))
			testkit.AwaitTrue(t, func() bool {
				return strings.Contains(server.Get("/readyz").Body, brokers.ListenAddrs()[0])
			}, "the connection error is not reported")
			server.Send(http.MethodPost, "/api/v1/topics/orders/pause?access_token="+canary, "")
			for _, path := range []string{"/api/v1/status", "/api/v1/events", "/api/v1/partitions", "/readyz", "/metrics", "/debug/pprof/cmdline", "/debug/vars"} {
				requireNoCanary(t, server.Get(path).Body)
			}
			requireNoCanary(t, p.end(t))
		})
	}
}
