package walkthrough_test

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// helpExamples returns the examples in the help of a command, such as "topics add".
func helpExamples(t *testing.T, s *site, name string) []harness.Step {
	t.Helper()
	_, rest, found := strings.Cut(s.Run(command("causeway "+name+" --help")), "\nExamples:\n")
	require.True(t, found, "%s has no examples", name)
	examples, _, _ := strings.Cut(rest, "\n\n")
	var steps []harness.Step
	for line := range strings.Lines(examples) {
		steps = append(steps, command(strings.TrimSpace(line)))
	}
	return steps
}

// TestReferenceExamples runs the examples in the help, in docs/reference/commands.md and in docs/reference/api.md.
func TestReferenceExamples(t *testing.T) {
	t.Parallel()
	s := newSite(t, "reference/commands.md", "kafka-a:9092", inMemory(t, "a", "orders"), "kafka-b:9092", inMemory(t, "b"),
		"/var/lib/causeway", filepath.Join(t.TempDir(), "causeway-state"))
	s.WriteFile("causeway.yaml", `route: {source: {bootstrap: ["kafka-a:9092"]}, target: {bootstrap: ["kafka-b:9092"]}, topics: {include: [orders]}}`)
	runExamples := func(names ...string) {
		for _, name := range names {
			s.Run(helpExamples(t, s, name)...)
		}
	}
	runExamples("version", "config validate", "config show")
	s.Run(helpExamples(t, s, "check")[0])

	wait := helpExamples(t, s, "wait")
	mirrors := helpExamples(t, s, "run")
	// Each example uses its own target cluster, because the last example needs an empty target.
	for i, c := range mirrors[:2] {
		run := s.start("mirror-"+strconv.Itoa(i), c.With("--listen 127.0.0.1:8080"), "kafka-b:9092", inMemory(t, "b"))
		s.Run(wait...)
		run.Stop()
	}
	mirror := s.start("mirror", mirrors[2])
	s.Run(wait...)
	s.requireOutput(helpExamples(t, s, "status")[0], "(4 partitions)")
	runExamples("routes list", "routes describe", "topics list", "topics describe", "partitions list", "workers list", "cutovers list",
		"gaps list", "gateways list", "schemas list", "log-level get", "verify")
	reads := helpExamples(t, s, "events")
	s.Run(reads[0])

	api := openDocument(t, "reference/api.md")
	s.Run(api.Block("lists")...)
	s.Run(api.Block("intro")...)
	s.requireOutput(reads[len(reads)-1], "orders")
	mirror.Stop()

	authority := testkit.NewAuthority(t)
	cert, key := authority.Files(t, "mirror")
	s.WriteFile("token", "s3cret")
	server := fmt.Sprintf("\nserver: {tls: {cert_file: %q, key_file: %q}, auth: {token_file: token}}", cert, key)
	s.WriteFile("causeway.yaml", s.Files["causeway.yaml"]+server)
	s.Replace("controller-1:8443", s.address, "ca.pem", authority.File)
	s.start("guarded", mirrors[2])
	s.Run(wait[0].With("--api https://controller-1:8443 --api-ca ca.pem"))
	s.step("token")
}

// The example needs a real broker, because the in-memory cluster breaks several of the probe's rules.
func TestProbeExample(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	target := kafkatest.Shared(t, kafkatest.Kafka4)
	topic := kafkatest.Name(t, "orders")
	s := newSite(t, "reference/commands.md", "kafka-a:9092", inMemory(t, "a", topic), "kafka-b:9092", target.Bootstrap()[0],
		"--topics orders", "--topics "+topic+" --name "+kafkatest.Name(t, "mirror"))
	s.Run(helpExamples(t, s, "check")[1:]...)
}

// runChangeExamples runs the examples in the help that change a mirror, with the topic audit.
func runChangeExamples(t *testing.T, s *site) {
	t.Helper()
	for _, row := range [][]string{ // the command and additional flags, and then the start of each example's output
		{"topics add", "audit: added with 3 partitions"},
		{"topics expand", "audit: 3 partitions"},
		{"topics pause", "audit: paused"},
		{"topics resume", "audit: resumed"},
		{"topics limit", "audit: at most 5,000 records/s and 10MiB/s", "audit: no limit"},
		{"partitions move", "audit-0: pinned to mirror-1", "audit-0: unpinned"},
		{"partitions pause", "audit-1: paused"},
		{"partitions resume", "audit-1: resumed"},
		{"partitions limit", "audit-1: at most 64KiB/s"},
		{"partitions retry", "audit-2: retry requested"},
		{"partitions reset --yes", "audit-2: reset to earliest requested"},
		{"offsets export", "offsets.json:"},
		{"offsets import --yes", "offsets.json:"},
		{"workers drain", "mirror-1: draining"},
		{"workers enable", "mirror-1: enabled"},
		{"backup", "backup.json: 2 topics with 5 partitions written"},
		{"topics remove --yes", "audit: removed"},
		{"restore", "backup.json: restored 2 topics with 5 partitions"},
	} {
		name, _, _ := strings.Cut(row[0], " --")
		flags := strings.TrimPrefix(row[0], name)
		for i, step := range helpExamples(t, s, name) {
			step.Output = row[1+i]
			s.Run(step.Replace("orders", "audit").With(flags))
		}
	}
}

// TestGatewayWithOnePort starts the plain proxy in docs/guides/client-switch.md, and sends a request to the broker through it.
func TestGatewayWithOnePort(t *testing.T) {
	t.Parallel()
	broker := inMemory(t, "behind", "orders")
	secure := harness.FreeAddress(t)
	authority := testkit.NewAuthority(t)
	cert, key := authority.Files(t, "gateway")
	s := newSite(t, "guides/client-switch.md", "kafka-a:9092", broker, ":9093", secure, "gate.pem", cert, "gate.key", key)
	byName := kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) { // the host names are not in DNS or in the certificate
		name, _, _ := net.SplitHostPort(address)
		return (&tls.Dialer{Config: &tls.Config{ServerName: name, InsecureSkipVerify: true}}).DialContext(ctx, network, secure)
	})

	s.start("gateway", s.Block("one-port")[0])
	client, err := kgo.NewClient(kgo.SeedBrokers("kafka.example.com:9093"), byName)
	require.NoError(t, err)
	t.Cleanup(client.Close)
	testkit.AwaitTrue(t, func() bool {
		ends, err := kadm.NewClient(client).ListEndOffsets(t.Context(), "orders")
		return err == nil && ends.Error() == nil && len(ends["orders"]) == 4
	})
}
