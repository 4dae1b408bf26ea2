package cli

import (
	"cmp"
	"crypto/x509"
	"encoding/pem"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/causeway-mirror/causeway/internal/config"
)

const mirrorMakerFlows = `clusters = a, b
a.bootstrap.servers = kafka-a:9092
b.bootstrap.servers = kafka-b:9092
b.security.protocol = SASL_SSL
b.sasl.mechanism = SCRAM-SHA-512
b.sasl.jaas.config = org.apache.kafka.common.security.scram.ScramLoginModule required username="me" password="` + canary + `";
a->b.enabled = true
a->b.sync.group.offsets.enabled = true
a->b.config.properties.exclude = .*
b->a.enabled = true
`

func TestImportedConfigurationIsValid(t *testing.T) {
	t.Setenv("B_SASL_PASSWORD", "null") // the value must stay a string
	code, imported, stderr := command(t.Context(), "config", "import", "--mirrormaker2", writeFile(t, mirrorMakerFlows))
	require.Equal(t, 0, code, stderr)
	requireNoCanary(t, imported)
	for _, mode := range [][]string{nil, {"--name", "for-run"}} {
		code, _, stderr = command(t.Context(), append([]string{"config", "validate", "--config", writeFile(t, imported)}, mode...)...)
		require.Equal(t, 0, code, stderr)
	}
}

func TestAnIncompleteImportFailsAndIsNotValid(t *testing.T) {
	t.Setenv("B_SASL_PASSWORD", "x")
	code, imported, stderr := command(t.Context(), "config", "import", "--mirrormaker2", writeFile(t, mirrorMakerFlows+"replication.policy.class = com.example.Policy"))
	require.Equal(t, 1, code)
	require.Contains(t, stderr, "replication.policy.class")
	code, _, stderr = command(t.Context(), "config", "validate", "--config", writeFile(t, imported))
	require.Equal(t, 1, code)
	require.Contains(t, stderr, "rename")
}

// imported returns the path of a file with the output of a complete import.
func imported(t *testing.T, text string) string {
	t.Helper()
	code, stdout, stderr := command(t.Context(), "config", "import", "--mirrormaker2", writeFile(t, text))
	require.Equal(t, 0, code, stderr)
	return writeFile(t, stdout)
}

func TestImportedVariableCanHoldSeveralBrokers(t *testing.T) {
	t.Setenv("BROKERS", "kafka-a1:9092, kafka-a2:9092")
	file := imported(t, `{"connector.class": "MirrorSourceConnector", "source.cluster.alias": "",
		"replication.policy.separator": "", "source.cluster.bootstrap.servers": "${env:BROKERS}", "target.cluster.bootstrap.servers": "b:9092"}`)
	exits(t, exitOK, "config validate", "--config", file)
	f := config.Default()
	require.NoError(t, f.Load(file))
	require.Equal(t, []string{"kafka-a1:9092", "kafka-a2:9092"}, f.Clusters["source"].Bootstrap)
}

// renderedPod holds the fields of a rendered Deployment that supply the configuration and its secrets.
type renderedPod struct {
	Metadata struct{ Annotations map[string]string }
	Spec     struct {
		Volumes []struct {
			Projected struct {
				Sources []struct{ Secret struct{ Name string } }
			}
			Name   string
			Secret struct {
				Name string `yaml:"secretName"`
			}
		}
		Containers []struct {
			Env []struct {
				Name string
				From struct {
					Secret struct{ Name, Key string } `yaml:"secretKeyRef"`
				} `yaml:"valueFrom"`
			}
			Mounts []struct {
				Name string
				Path string `yaml:"mountPath"`
			} `yaml:"volumeMounts"`
		}
	}
}

// The test does what the kubelet does with the manifests that test/real/chart has rendered from the imported values.
func TestChartWithImportedStrimziValuesHasAValidConfiguration(t *testing.T) {
	server := httptest.NewTLSServer(nil)
	server.Close()
	key, err := x509.MarshalPKCS8PrivateKey(server.TLS.Certificates[0].PrivateKey)
	require.NoError(t, err)
	certificate := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))
	secrets := map[string]map[string]string{
		"sjc1-cluster-ca-cert": {"ca.crt": certificate}, "dca1-cluster-ca-cert": {"ca.crt": certificate},
		"edge-ca": {"ca.crt": certificate}, "login-ca": {"tls.crt": certificate},
		"sjc1-user": {"user.crt": certificate, "user.key": string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}))},
		"dca1-user": {"password": "p"}, "cloud-key": {"id": "123", "secret": "p"}, "edge-client": {"secret": "p"},
		"partner-client": {"id": "i", "secret": "p"}, "causeway-token": {"token": "0123456789abcdef0123456789abcdef"},
	}
	var deployment struct {
		Kind string
		Spec struct{ Template renderedPod }
	}
	for decoder := yaml.NewDecoder(strings.NewReader(document(t, "test/real/deploy/testdata/chart/strimzi.yaml"))); deployment.Kind != "Deployment"; {
		require.NoError(t, decoder.Decode(&deployment))
	}
	pod, root := deployment.Spec.Template, t.TempDir()
	for _, env := range pod.Spec.Containers[0].Env {
		t.Setenv(env.Name, cmp.Or(secrets[env.From.Secret.Name][env.From.Secret.Key], "127.0.0.1"))
	}
	volumes := map[string]map[string]string{}
	for _, volume := range pod.Spec.Volumes {
		volumes[volume.Name] = secrets[volume.Secret.Name]
		for _, source := range volume.Projected.Sources {
			volumes[volume.Name] = secrets[source.Secret.Name]
		}
	}
	for _, mount := range pod.Spec.Containers[0].Mounts {
		require.NoError(t, os.MkdirAll(filepath.Join(root, mount.Path), 0o700))
		for name, content := range volumes[mount.Name] {
			require.NoError(t, os.WriteFile(filepath.Join(root, mount.Path, name), []byte(content), 0o600))
		}
	}
	text := strings.ReplaceAll(pod.Metadata.Annotations["causeway.io/config"], "_file: /", "_file: "+root+"/")
	require.Contains(t, text, "partner-dca1")
	exits(t, exitOK, "config validate", "--config", writeFile(t, text))
}
