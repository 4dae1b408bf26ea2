package cmdline

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRewriteJSONChangesOnlyTextsForPeople(t *testing.T) {
	t.Parallel()
	const document = `{"group":"x\",\"remedy\":\"'causeway wait --route a'","remedy":"Run 'causeway wait%s'.",` +
		`"commands":["causeway failback%s --yes","causeway wait --route ab"],"n":1}`
	with := func(flag string) string { return strings.ReplaceAll(fmt.Sprintf(document, flag, flag), "'", "`") }

	rewritten := RewriteJSON([]byte(with(" --route a")), func(line string) string { return WithoutRoute(line, "a") })
	require.Equal(t, with(""), string(rewritten))
}

func TestWithFlag(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"causeway x":                     "causeway x --file 'a b'",
		"causeway x --file FILE --yes":   "causeway x --file 'a b' --yes",
		"causeway x --file own":          "causeway x --file own",
		"causeway x --force -- --file y": "causeway x --force --file 'a b' -- --file y",
	} {
		require.Equal(t, want, WithFlag(line, "file", "a b"))
	}
}
