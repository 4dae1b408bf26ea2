package cli

import (
	"context"
	"encoding/json"
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/ureplicator"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// requireJSONLines requires that output is not empty and that each line is a JSON log entry with a specific message.
func requireJSONLines(t *testing.T, output string) {
	t.Helper()
	require.NotEmpty(t, output)
	for line := range strings.Lines(output) {
		var entry struct {
			Message string `json:"@message"`
		}
		require.NoError(t, json.Unmarshal([]byte(line), &entry), line)
		require.NotContains(t, []string{"", "event", "event: "}, entry.Message, line)
	}
}

func TestJSONLogFormatAppliesToBannersAndEvents(t *testing.T) {
	t.Parallel()
	source, target := embedded(t, "orders").ListenAddrs()[0], embedded(t).ListenAddrs()[0]
	mirror := start(t, "run", "--log-format", "json", "--listen", "127.0.0.1:0", "--state", t.TempDir(),
		"--topics", "orders", "--source", source, "--target", target)
	exits(t, exitOK, "wait --timeout 2m --api", mirror.api(t))
	gateway := start(t, "gateway", "--log-format", "json", "--upstream", source, "--listen", "127.0.0.1:0",
		"--advertise", "127.0.0.1", "--metrics", "127.0.0.1:0")
	gateway.api(t)
	requireJSONLines(t, mirror.end(t))
	requireJSONLines(t, gateway.end(t))
	require.Contains(t, mirror.errs.String(), `"type":"topic_discovered"`)
}

func TestJSONLogFormatAppliesToProgressLines(t *testing.T) {
	t.Parallel()
	var out testkit.Buffer
	s, _, finish := openConsole("json", &out, io.Discard)
	s.show("mirroring  2 partitions")
	finish()
	requireJSONLines(t, out.String())
}

func TestJSONLogFormatAppliesToFatalErrors(t *testing.T) {
	t.Parallel()
	const route = "log: {format: json}\nroute: {source: {bootstrap: [a:1]}, target: {bootstrap: [b:1]}, topics: {include: [t]}}\n" +
		"coordination: {zookeeper: 127.0.0.1:1}\n"
	invalid, unusablePort := writeFile(t, "log: {format: json}\nrout: {}"), writeFile(t, route+"server: {listen: 192.0.2.1:1}")
	for _, row := range []struct {
		run  func(ctx context.Context, args []string, stdout, stderr io.Writer) int
		args []string
	}{
		{Run, []string{"run", "--config", invalid}},
		{Run, []string{"run", "--config", unusablePort, "--state", t.TempDir()}},
		{Run, []string{"gateway", "--config", writeFile(t, "log_format: json")}},
		{ureplicator.RunWorker, []string{"--config", invalid}},
		{ureplicator.RunWorker, []string{"--config", unusablePort}},
		{ureplicator.RunController, []string{"--config", invalid}},
		{ureplicator.RunController, []string{"--config", unusablePort}},
	} {
		var out testkit.Buffer
		require.Equal(t, exitFailure, row.run(t.Context(), row.args, &out, &out), row.args)
		requireJSONLines(t, out.String())
	}
}
