package cmdline

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestShellReadsEveryNameAsOneArgument(t *testing.T) {
	t.Parallel()
	for _, name := range []string{
		"gate-1:9092", "my group", "$(echo run)", "`echo run`", "it's", `a\`, "*", "~", "a\nb\x1b[2J1\xff\u202e", "[::1]:9092",
		"a GROUP $(echo run)", "a ROUTE", "{target}", "--all", "-y; echo run",
	} {
		text := WithGateways("`causeway groups sync GROUP --force` or `causeway gateways remove ID --force`", name)
		text = Scope{Route: "east"}.Complete(WithGroup(WithGroup(text, name), name))
		want := name + "|--force|"
		if name[0] == '-' {
			want = "--force|--|" + name + "|"
		}

		script := `causeway() { shift 2; printf '%s|' "$@"; };` + strings.Join(Commands(text), ";")
		arguments, err := exec.Command("bash", "-c", script).Output()
		require.NoError(t, err, text)
		require.Equal(t, want+want, string(arguments), text)
	}
}

func TestCommandNeverNamesAnotherSubject(t *testing.T) {
	t.Parallel()
	const sync = "`causeway groups sync GROUP`"
	require.Equal(t, sync, WithGroup(sync, "billing\x00"))

	const rebuild = "`causeway topics rebuild TOPIC --route ROUTE`"
	require.Equal(t, "`causeway topics rebuild TOPIC`", Scope{Topics: []string{"a; b", "a,b"}}.Complete(rebuild))
	require.Equal(t, "`causeway topics rebuild --route r -- --yes`", Scope{Topics: []string{"--yes"}, Route: "r"}.Complete(rebuild))
}
