package program

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestLogEntryIsOneLineWithoutControlCharacters(t *testing.T) {
	t.Parallel()
	const name = "a\nb\x1b[2J\x7f\u009b\u202e\xff"
	for _, format := range []string{"text", "json"} {
		var out strings.Builder
		log := NewLogger("causeway", "info", format, &out)
		log.Warn("event: "+name, "group", name, "error", errors.New(name))
		log.Named("audit").With("group", name).Info(name, "groups", []string{name})
		require.Regexp(t, `^(\PC+\n){2}$`, out.String())

		if format == "json" {
			var entry struct{ Group string }
			require.NoError(t, json.NewDecoder(strings.NewReader(out.String())).Decode(&entry))
			require.Equal(t, strings.ToValidUTF8(name, "\ufffd"), entry.Group)
		}
	}
}
