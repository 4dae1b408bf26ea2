package cli

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"io"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/ureplicator"
)

func TestStatusShowsTheCauseFirst(t *testing.T) {
	t.Parallel()
	withRecords := func(t *testing.T, records ...kgo.Record) string {
		t.Helper()
		c := embedded(t, "orders")
		fill(t, c, "orders", records...)
		return c.ListenAddrs()[0]
	}
	// secured returns a cluster on which the user "mirror" may only describe the topic.
	secured := func(t *testing.T, rejectLogin bool) string {
		t.Helper()
		describe := kfake.ACL{
			Resource: kmsg.ACLResourceTypeTopic, Name: "orders", Pattern: kmsg.ACLResourcePatternTypeLiteral,
			Operation: kmsg.ACLOperationDescribe, Allow: true,
		}
		configs := describe
		configs.Operation = kmsg.ACLOperationDescribeConfigs
		c, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(2, "orders"), kfake.EnableSASL(), kfake.EnableACLs(),
			kfake.User("PLAIN", "mirror", "s3cret", describe, configs))
		require.NoError(t, err)
		t.Cleanup(c.Close)
		// Reject the login with an error response, as Kafka does. kfake would only close the connection.
		if rejectLogin {
			c.ControlKey(int16(kmsg.SASLAuthenticate), func(req kmsg.Request) (kmsg.Response, error, bool) {
				c.KeepControl()
				resp := req.ResponseKind().(*kmsg.SASLAuthenticateResponse)
				resp.ErrorCode = kerr.SaslAuthenticationFailed.Code
				resp.ErrorMessage = new("Authentication failed: Invalid username or password")
				return resp, nil, true
			})
		}
		return c.ListenAddrs()[0]
	}
	login := func(t *testing.T, password string) []string {
		t.Helper()
		return []string{
			"--config", writeFile(t, "route: {source: {sasl: {mechanism: PLAIN, username: mirror, password: "+password+"}}}"),
			"--source", secured(t, password != "s3cret"), "--target", embedded(t).ListenAddrs()[0],
		}
	}
	for name, row := range map[string]struct {
		flags func(t *testing.T) []string
		want  string
	}{
		"source down": {func(t *testing.T) []string {
			t.Helper()
			return []string{"--source", "127.0.0.1:1", "--target", embedded(t).ListenAddrs()[0]}
		}, `source.*127\.0\.0\.1:1.*connection refused`},
		"wrong password": {func(t *testing.T) []string { t.Helper(); return login(t, "wrong") }, `source.*Invalid username or password`},
		"missing ACL":    {func(t *testing.T) []string { t.Helper(); return login(t, "s3cret") }, `Read.*User:mirror`},
		"oversized record": {func(t *testing.T) []string {
			t.Helper()
			target := embedded(t)
			require.NoError(t, target.CreateTopic("orders", 2, map[string]string{"max.message.bytes": "1000"}))
			value := make([]byte, 5000)
			_, _ = rand.Read(value) // random data does not compress
			return []string{"--source", withRecords(t, kgo.Record{Value: value}), "--target", target.ListenAddrs()[0]}
		}, `record_too_large.*orders-0.*max\.message\.bytes`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := startMirror(t, "127.0.0.1", append(row.flags(t), "--topics", "orders")...)
			firstCondition, want := regexp.MustCompile(`(?m)^(error|warning) .*`), regexp.MustCompile(row.want)
			var stdout string
			found := eventually(func() bool {
				_, stdout, _ = command(t.Context(), "status", "--api", m.address)
				return want.MatchString(firstCondition.FindString(stdout))
			}, 30*time.Second)
			require.True(t, found, stdout)
			t.Log(firstCondition.FindString(stdout))
		})
	}
}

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
	code, _, stderr := command(t.Context(), "wait", "--api", mirror.api(t))
	require.Equal(t, exitOK, code, stderr)
	gateway := start(t, "gateway", "--log-format", "json", "--upstream", source, "--listen", "127.0.0.1:0",
		"--advertise", "127.0.0.1", "--metrics", "127.0.0.1:0")
	gateway.api(t)
	for _, p := range []*running{mirror, gateway} {
		require.Equal(t, exitOK, p.end(t), p.errs.String())
		requireJSONLines(t, p.out.String()+p.errs.String())
	}
	require.Contains(t, mirror.errs.String(), `"type":"topic_discovered"`)
}

func TestJSONLogFormatAppliesToProgressLines(t *testing.T) {
	t.Parallel()
	var out safeBuffer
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
		var out safeBuffer
		require.Equal(t, exitFailure, row.run(t.Context(), row.args, &out, &out), row.args)
		requireJSONLines(t, out.String())
	}
}
