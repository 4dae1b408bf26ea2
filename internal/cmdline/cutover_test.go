package cmdline

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestCutoverCommandHasEveryOption(t *testing.T) {
	t.Parallel()
	for want, command := range map[string]Cutover{
		"causeway failover --to b": {Kind: "failover", To: "b", Timeout: DefaultTimeout},
		"causeway promote --reverse --to b --topics 'x.*,y' --accept a,b --timeout 1m30s --route r": {
			Kind: "promote", Reverse: true, To: "b", Patterns: []string{"x.*", "y"}, Accept: []string{"b", "a", "b"},
			Timeout: 90 * time.Second, Route: "r",
		},
		"causeway failback --rebuild --export-stranded 'my file' --timeout 2h": {
			Kind: "failback", Rebuild: true, ExportFile: "my file", Timeout: 2 * time.Hour,
		},
		"causeway topics rebuild a.b 'c.*' --route r": {Kind: "rebuild", Patterns: []string{`a\.b`, "c.*"}, Route: "r"},
		`causeway cutovers undo --topics $'a\047b'`:   {Kind: "undo", Patterns: []string{"a'b"}},
	} {
		require.Equal(t, want, command.String())
	}
}

func TestRemedyKeepsTheOptionsOfTheSameMoveOnly(t *testing.T) {
	t.Parallel()
	const longer = "promote --reverse --to TARGET --timeout 30m"
	promote := Cutover{Kind: "promote", To: "b", Accept: []string{"x"}}
	reversing := Cutover{Kind: "promote", To: "b", Reverse: true, Patterns: []string{"t"}, Timeout: time.Hour}
	failover := Cutover{Kind: "failover", To: "b", Accept: []string{"source_reachable", "x"}}
	failback := Cutover{Kind: "failback", Accept: []string{"topic_rebuilt"}}

	for _, test := range []struct {
		given        Cutover
		remedy, want string
	}{
		{promote, longer, "promote --to b --accept x --timeout 30m"},
		{reversing, longer, "promote --reverse --to b --topics 't' --timeout 2h"},
		{reversing, "failover --to TARGET --accept y", "failover --to b --topics 't' --accept y --timeout 1h"},
		{failover, "promote --reverse --to TARGET", "promote --reverse --to b"},
		{failback, "failback --export-stranded FILE", "failback --accept topic_rebuilt --export-stranded FILE"},

		{failover, "promote --reverse --to SOURCE", "promote --reverse --to a"},
		{failover, "failover --to TARGET --route other", "failover --to b --route other"},
		{failback, "cutovers undo", "cutovers undo"},
		{failback, "failback --rebuild", "failback --rebuild"},
		{failback, "failback --topics TOPIC", "failback --topics TOPIC"},
	} {
		scope := Scope{Source: "a", Target: "b", Patterns: test.given.Patterns, Given: test.given}
		require.Equal(t, "`causeway "+test.want+"`", scope.Complete("`causeway "+test.remedy+"`"))
	}
}
