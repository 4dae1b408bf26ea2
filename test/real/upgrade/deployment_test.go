package upgrade_test

import (
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/registrytest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// backends lists the places of the state. With "backup", a state directory is lost, and only its backup is left.
var backends = []string{"file", "kafka", "zookeeper", "backup"}

// deployment is the processes of one backend. Its names are the same in every run, and start with the backend.
type deployment struct {
	sites

	t          *testing.T
	backend    string
	release    programs
	api        harness.API
	processes  []*harness.Process
	onA, onB   *kafkatest.Site
	registries map[string]*registrytest.Registry // by cluster
}

func newDeployment(t *testing.T, on sites, backend string, release programs) *deployment {
	t.Helper()
	address := harness.FreeAddress(t)
	d := &deployment{
		sites:      on,
		t:          t,
		backend:    backend,
		release:    release,
		api:        harness.NewAPI(t, address),
		onA:        kafkatest.NewSite(t, on.a.Bootstrap()),
		onB:        kafkatest.NewSite(t, on.b.Bootstrap()),
		registries: map[string]*registrytest.Registry{},
	}
	route := fmt.Sprintf(`
route:
  source: {name: %[1]s-a, bootstrap: [%[2]s], schema_registry: {url: %[3]q}}
  target: {name: %[1]s-b, bootstrap: [%[4]s], schema_registry: {url: %[5]q}}
  topics: {include: ['%[1]s-[a-z]+'], rename: "{topic}.copy", discover_interval: 10s}
  sync: {groups: {include: ['%[1]s-group']}, acls: {enabled: true}}
`, backend, on.a.Bootstrap()[0], d.serveRegistry("a"), on.b.Bootstrap()[0], d.serveRegistry("b"))

	add := func(config, listen, program string, args ...string) {
		p := harness.NewProcess(t, program, append([]string{release.path(program)}, args...)...)
		p.Configure(route + config + fmt.Sprintf("\nserver: {listen: %q}\n", listen))
		d.processes = append(d.processes, p)
	}
	switch backend {
	case "file":
		add("", address, "causeway", "run", "--state", d.file("state"))
	case "backup":
		add("", address, "causeway", "run", "--state", t.TempDir())
	case "kafka":
		add("", address, "causeway", "run")
	default:
		shared := fmt.Sprintf("coordination: {zookeeper: %q}\n", on.b.ZooKeeper().Addr())
		add(shared+"controller: {id: c1}", address, "causeway-controller")
		add(shared+"worker: {id: w1}", harness.FreeAddress(t), "causeway-worker")
	}
	return d
}

func (d *deployment) name(suffix string) string { return d.backend + "-" + suffix }

// file returns the path of a file of the deployment in the archive.
func (d *deployment) file(suffix string) string { return filepath.Join(d.dir, d.name(suffix)) }

func (d *deployment) start(args ...string) {
	for _, p := range d.processes {
		p.Start(args...)
	}
}

func (d *deployment) stop() {
	for _, p := range d.processes {
		p.Stop()
	}
}

// run runs a command with the deployment's own release, and returns its output.
func (d *deployment) run(args ...string) string {
	d.t.Helper()
	return d.try(args...).OK(d.t)
}

func (d *deployment) try(args ...string) harness.Result {
	d.t.Helper()
	return command(d.t, d.release, d.api, args...)
}

// await repeats a command until it succeeds.
func (d *deployment) await(args ...string) {
	d.t.Helper()
	testkit.Await(d.t, func() error { return d.try(args...).Err() })
}

func command(t *testing.T, release programs, api harness.API, args ...string) harness.Result {
	t.Helper()
	line := append([]string{release.path("causeway")}, args...)
	return harness.Command{Line: line, Env: []string{"CAUSEWAY_API=" + api.URL}}.Run(t)
}

// savedRegistry is the content of a schema registry in an archive.
type savedRegistry struct {
	Versions []registrytest.Version
	Mode     string
}

// serveRegistry starts the registry of a cluster with the content that the archive has, and returns its URL.
func (d *deployment) serveRegistry(cluster string) string {
	d.t.Helper()
	registry := registrytest.New(registrytest.Confluent)
	d.registries[cluster] = registry
	if text, err := os.ReadFile(d.file("registry-" + cluster + ".json")); err == nil {
		var saved savedRegistry
		require.NoError(d.t, json.Unmarshal(text, &saved))
		for _, version := range saved.Versions {
			require.NoError(d.t, registry.Import(version))
		}
		registry.SetMode("", saved.Mode)
	}
	server := httptest.NewServer(registry)
	d.t.Cleanup(server.Close)
	return server.URL
}

func (d *deployment) saveRegistries() {
	d.t.Helper()
	for cluster, registry := range d.registries {
		text, err := json.Marshal(savedRegistry{Versions: registry.Versions(), Mode: registry.Mode("")})
		require.NoError(d.t, err)
		require.NoError(d.t, os.WriteFile(d.file("registry-"+cluster+".json"), text, 0o600))
	}
}
