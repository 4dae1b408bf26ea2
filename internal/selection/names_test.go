package selection

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestPatternsThatCanMatchAreAccepted(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		"orders", ".*", `^orders$`, `a|b`, `(a|b)\.c`, `a{1,3}`, `[a,b]`, `[^,]+`, `a,?b`, `a\s*b`, `(?i)ORDERS`, `\w+\b-x`, `\pL+`,
		`.*[\-\.]internal`, `^a$|^b$`, `a|`, `a{249}`, `(?s).`,
	} {
		_, err := TopicNames.Compile(text)
		require.NoError(t, err, text)
	}
	for _, text := range []string{"a,b", "billing service", "grüße", `[^\x00-\x7f]+`, `team/.*|b`} {
		_, err := GroupNames.Compile(text)
		require.NoError(t, err, text)
	}
}

func TestPatternsThatCanNeverMatchAreRejected(t *testing.T) {
	t.Parallel()
	var messages strings.Builder
	reject := func(names Names, texts ...string) {
		for _, text := range texts {
			_, err := names.Compile(text)
			require.Error(t, err, text)
			fmt.Fprintf(&messages, "%s %q: %v\n", names, text, err)
		}
	}
	reject(TopicNames, "", "*", "a,b", `orders.*, pay.*`, "orders ", `"orders"`, "a;b", "/orders/", `orders\*`, "ä.*", "a| b",
		`prod\.(a| b)`, `a\sb`, `[,;]`, "a^b", "a$b", "^$", `a\bb`, "a{250}", `orders\\..*`)
	reject(GroupNames, "a^b", "$billing", "^$", "a|b$c")
	testkit.Golden(t, "testdata/unmatchable_patterns.txt", messages.String())
}
