package walkthrough_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// TestAPIAccessGuide runs the commands in docs/guides/security.md with the tokens that the guide configures.
func TestAPIAccessGuide(t *testing.T) {
	t.Parallel()
	s := newSite(t, "guides/security.md")
	for _, name := range []string{"deployment", "on-call", "dashboard"} {
		s.WriteFile(name+".token", name+"-s3cret")
	}
	s.Replace("kafka-a:9092", inMemory(t, "a", "orders"), "kafka-b:9092", inMemory(t, "b"))
	s.start("mirror", command("causeway run --config causeway.yaml --listen 127.0.0.1:8080").
		With("--source kafka-a:9092 --target kafka-b:9092 --topics orders"))
	s.Run(command("causeway wait --token-file dashboard.token"))
	roles := s.Block("roles")
	events := s.Run(roles[:3]...)
	require.Regexp(t, `command_accepted .* on-call .*/topics/orders/pause`, events)
	s.Run(roles[3:]...)
	require.Empty(t, s.Unused(), "commands that no test runs")
}
