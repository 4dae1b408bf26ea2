package cli

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestUsageErrors(t *testing.T) {
	t.Parallel()
	newTranscript(t).replay()
}

func TestInvalidClientSettings(t *testing.T) {
	t.Parallel()
	newTranscript(t).replay()
}

func TestHelpAndVersionSucceed(t *testing.T) {
	t.Parallel()
	for _, line := range []string{"", "--help", "version", "--version", "completion bash"} {
		code, stdout, stderr := command(t.Context(), words(line)...)
		require.Equal(t, exitOK, code, line)
		require.NotEmpty(t, stdout, line)
		require.Empty(t, stderr, line)
	}
}

func TestPanicExitsWithInternalError(t *testing.T) {
	t.Parallel()
	code := func() (code int) {
		var errs strings.Builder
		defer func() { require.Contains(t, errs.String(), "internal error") }()
		return Run(t.Context(), []string{"version"}, (*strings.Builder)(nil), &errs) // the nil writer causes the panic
	}()
	require.Equal(t, exitInternal, code)
}

func TestCompletion(t *testing.T) {
	t.Parallel()
	at := serveRoutes(t, map[string]string{
		"routes": twoRoutes, "routes/b": `{"name":"b"}`,
		"topics a": `{"items":[{"topic":"orders"},{"topic":"audit"}]}`, "topics b": `{"items":[{"topic":"orders"}]}`,
		"groups a": `{"items":[{"group":"billing"},{"group":"b\u001b[2J"}]}`, "workers b": `{"items":[{"id":"w1"}]}`,
	})
	for line, want := range map[string]string{
		"run --isolation read_u":            "read_uncommitted",
		"run --log-level w":                 "warn",
		"run --topics ''":                   "",
		"status -o y":                       "yaml",
		"verify --from c":                   "checkpoint",
		"partitions reset --to l":           "latest",
		"events --type partition_hal":       "partition_halted",
		"promote --accept records_l":        "records_lost",
		"status API --route ''":             "a b",
		"verify API --route ''":             "a b",
		"routes pause API ''":               "a b",
		"topics pause API ''":               "audit orders",
		"topics pause API --route b ''":     "orders",
		"topics pause API orders ''":        "",
		"dead-letters list API a":           "audit",
		"wait API --topics audit,o":         "audit,orders",
		"schemas list API --topic a":        "audit",
		"schemas list --state c":            "changed conflict",
		"groups describe API b":             "billing",
		"partitions move API --worker ''":   "w1",
		"topics pause --api 127.0.0.1:1 ''": "",
	} {
		code, stdout, stderr := command(t.Context(), words("__complete "+strings.Replace(line, "API", at, 1))...)
		require.Equal(t, exitOK, code, stderr)
		require.Equal(t, strings.Fields(want+" :4"), strings.Fields(stdout), line) // the directive 4 disables file names
	}
}
