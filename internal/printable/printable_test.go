package printable

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyVisibleCharactersStayUnescaped(t *testing.T) {
	t.Parallel()
	const visible = `Zürich 東京 a\b "c" …`
	require.Equal(t, visible, Text(visible))
	require.Equal(t, `a\x9b\xff`, Text("a\x9b\xff"))

	for _, r := range "\x00\a\b\t\n\r\x1b\x7f\u0085\u009b\u00a0\u00ad\u200b\u2028\u202e\u2066\u2800\u3164\ufe0f\ufeff\U000e0041" {
		require.Regexp(t, `^[!-~]+$`, Text(string(r)))
		var decoded string
		require.NoError(t, json.Unmarshal([]byte(Text(`"`+string(r)+`"`)), &decoded))
		require.Equal(t, string(r), decoded)
	}
}

func TestNameCannotStartALine(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	fmt.Fprintf(Writer{&out}, "group %s\n", "a\nb\n")
	require.Equal(t, `group a\nb\n`+"\n", out.String())

	err := fmt.Errorf("%s: %w", "a\nb", errors.Join(errors.New("c\nd"), errors.New("e\r")))
	require.Equal(t, []string{"a; b: c; d", `e\u000d`}, ErrorLines(err))
}
