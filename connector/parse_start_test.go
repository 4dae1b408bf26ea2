package connector_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/connector"
)

// Regression test: negative ListOffsets timestamps have special meanings. The start time 1969-12-31T23:59:59.999Z must
// not be sent as -1, because -1 means "latest" and existing records would be skipped.
func TestStartBefore1970IsNotLatest(t *testing.T) {
	t.Parallel()
	for start, want := range map[string]int64{
		"":                         -2,
		"earliest":                 -2,
		"latest":                   -1,
		"1969-12-31T23:59:59.999Z": 0,
		"1969-12-31T23:59:59.997Z": 0,
		"0001-01-01T00:00:00Z":     0,
		"1970-01-01T00:00:00.001Z": 1,
	} {
		at, err := connector.ParseStart(start)
		require.NoError(t, err)
		require.Equal(t, want, at, start)
	}
	_, err := connector.ParseStart("yesterday")
	require.Error(t, err)
}
