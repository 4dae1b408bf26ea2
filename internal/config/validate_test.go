package config

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/yamlconf"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestStart(t *testing.T) {
	t.Parallel()
	for text, good := range map[string]bool{
		"earliest": true, "latest": true, "2026-01-02T03:04:05Z": true, "90m": true,
		"": false, "0s": false, "-1h": false, "2026-01-02": false, "Earliest": false,
	} {
		require.Equal(t, good, validateStart(text) == nil, text)
	}
}

// validateAll validates every section of a configuration that is valid before its text is decoded.
func validateAll(t *testing.T, text string) error {
	t.Helper()
	f := Default()
	f.Route.Source.Bootstrap = []string{"a:1"}
	f.Route.Target.Bootstrap = []string{"b:1"}
	f.Coordination.ZooKeeper = "zk1:2181,zk2:2181/chroot"
	require.NoError(t, yamlconf.Decode([]byte(text), &f, nil))
	return errors.Join(f.ValidateRoute(), f.ValidateWorker(), f.ValidateCoordination(), f.ValidateOffsets(),
		f.Controller.Validate(), f.Server.Validate(), f.Log.Validate())
}

func TestEveryErrorNamesItsKey(t *testing.T) {
	t.Parallel()
	testkit.NewTranscript(t).Replay(func(text string) string { return testkit.ErrorText(validateAll(t, text)) })
}

func TestPolicyAndDeadLetterValidation(t *testing.T) {
	t.Parallel()
	for key, words := range route.Policies() {
		for _, word := range words {
			require.NoError(t, validatePolicies(map[string]string{key: word}))
		}
	}
	for topic, good := range map[string]bool{
		"{topic}.dead-letter": true, "dead_letters": true, "x-{topic}": true, "": false, "{topic}": false, "{target}.x": false, "a b": false, "..": false,
	} {
		require.Equal(t, good, validateDeadLetter(topic) == nil, topic)
	}
}

// Regression test: a worker's error messages must not mention the --listen flag, because a worker has no such flag.
func TestWithoutFlags(t *testing.T) {
	t.Parallel()
	f := Default()
	f.Server.Listen, f.Route.Source.Name = "8080", ""
	err := WithoutFlags(errors.Join(f.Server.Validate(), f.ValidateRoute()))
	require.ErrorContains(t, err, `server.listen "8080"`)
	require.ErrorContains(t, err, "route.source: bootstrap: ")
	require.NotContains(t, err.Error(), "(--")
	var keyErr *ValueError
	require.ErrorAs(t, err, &keyErr)
	require.NoError(t, WithoutFlags(nil))
}

func TestNamesHaveDefaults(t *testing.T) {
	t.Parallel()
	f := Default()
	f.Route.Source.Name, f.Route.Target.Name = "sjc1", "dca1"
	f.Coordination.ZooKeeper = "zk1:2181"
	require.Equal(t, "causeway-sjc1-dca1", f.SectionRoute().Group())
	require.Equal(t, "zk1:2181", f.SectionRoute().OffsetsZooKeeper())
	require.NotEmpty(t, f.WorkerID("w"))
	f.Worker.ID = "w9"
	f.Offsets.Group = "g"
	f.Offsets.ZooKeeper = "zk9:2181"
	require.Equal(t, []string{"w9", "g", "zk9:2181"}, []string{f.WorkerID("w"), f.SectionRoute().Group(), f.SectionRoute().OffsetsZooKeeper()})
}

func TestErrorsKeepTheirKeyAndValueAsData(t *testing.T) {
	t.Parallel()
	const value = "route.x (--start)"
	err := validateStart(value)
	for want, located := range map[Setting]error{
		{Key: "route.start", Flag: "start"}: err,
		{Key: "route.start"}:                WithoutFlags(PrefixEach(err, "route r: ")),
		{Key: "routes[r].start"}:            inRoute("routes[r].", err),
	} {
		var valueErr *ValueError
		require.ErrorAs(t, located, &valueErr)
		require.Equal(t, want, valueErr.Setting)
		require.ErrorContains(t, located, want.String()+` "`+value+`"`)
	}
}
