package selection

import (
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

func testSource() Source {
	return Source{
		Topics: []string{"X_Y_A", "X_Y_B", "__connect-offsets", "a.b", "aXb", "log1", "orders", "orders-eu", "payments.eu", "secret"},
		SkipReason: func(topic string) string {
			return map[string]string{"secret": "excluded", "__connect-offsets": "reserved"}[topic]
		},
	}
}

func TestEntryWithoutEffectIsReported(t *testing.T) {
	t.Parallel()
	include := func(text string) Lists { return Lists{Include: Entries("k", text)} }
	exclude := func(text string) Lists { return Lists{Exclude: Entries("k", text)} }
	for name, row := range map[string]struct {
		lists      Lists
		text, hint string
		blocking   bool
	}{
		"glob":                     {include("X_Y_*"), "X_Y_*", `"X_Y_.*"`, false},
		"glob that matches less":   {include("orders*"), "orders*", `"orders.*"`, false},
		"pattern":                  {include("nomatch.*"), "nomatch.*", "", false},
		"pattern in another case":  {include("x_y_.*"), "x_y_.*", `"X_Y_A"`, false},
		"pattern with a typo":      {include("paymnets.*"), "paymnets.*", `"payments.*"`, false},
		"pattern for a prefix":     {include("X_[XY]"), "X_[XY]", `"X_[XY].*"`, false},
		"only reserved topics":     {include("__connect.*"), "__connect.*", "", false},
		"name with a typo":         {include("odrers"), "odrers", `"orders"`, true},
		"name in another case":     {include("ORDERS"), "ORDERS", `"orders"`, true},
		"escaped name":             {include(`^payments\.us$`), "payments.us", `"payments.eu"`, true},
		"one alternative":          {include("orders|log2"), "log2", `"log1"`, true},
		"alternative in a group":   {include("^(orders|log2)$"), "log2", `"log1"`, true},
		"internal topic":           {include("__consumer_offsets"), "__consumer_offsets", "", true},
		"included and excluded":    {include("secret"), "secret", "", false},
		"excluded name":            {exclude("secrets"), "secrets", `"secret"`, false},
		"excluded glob":            {exclude("X_*"), "X_*", `"X_.*"`, false},
		"name with a wildcard":     {include("a.b"), "a.b", `"a\.b"`, false},
		"missing name, wildcard":   {include("orders.eu"), "orders.eu", `"orders\.eu"`, false},
		"excluded name, wildcard":  {exclude("log1|a.b"), "a.b", `"a\.b"`, false},
		"added topic":              {Lists{Added: Entries("k", "order")}, "order", `"orders"`, true},
		"included and added":       {Lists{Include: Entries("k", "order"), Added: Entries("a", "order")}, "order", "", true},
		"setting with a typo":      {Lists{Settings: Entries("k", "order")}, "order", `"orders"`, false},
		"setting for unused topic": {Lists{Settings: Entries("k", "secret")}, "secret", "", false},
	} {
		problems := row.lists.Check(testSource())
		require.Len(t, problems, 1, name)
		require.Equal(t, Entry{Key: "k", Text: row.text}, problems[0].Entry, name)
		require.Contains(t, problems[0].Hint, row.hint, name)
		require.Equal(t, row.blocking, problems[0].Blocking, name)
	}
}

func TestEntriesWithAnEffectAreNotReported(t *testing.T) {
	t.Parallel()
	require.Empty(t, Lists{
		Include:  Entries("k", ".*", "orders", "log.", `payments\..*`, "X_Y_(A|C)", "(?i)nomatch|LOG1", "orders|log1", "log1*"),
		Exclude:  Entries("k", "secret", "__consumer_offsets", "__.*", `.*\.replica`, `.*\.e`, `\..*`),
		Added:    Entries("k", "orders"),
		Settings: Entries("k", "orders"),
	}.Check(testSource()))
}

func TestDotThatSelectsNoFurtherTopicIsNotReported(t *testing.T) {
	t.Parallel()
	for _, texts := range [][]string{{`a\.b`}, {"payments.eu"}, {"a.b", "aXb"}, {"a.b|a.*"}} {
		require.Empty(t, Lists{Include: Entries("k", texts...)}.Check(testSource()), texts)
		require.Empty(t, Lists{Exclude: Entries("k", texts...)}.Check(testSource()), texts)
	}
	require.Empty(t, Lists{Include: Entries("k", "se.ret")}.Check(Source{
		Topics: []string{"se.ret", "secret"}, SkipReason: testSource().SkipReason,
	}))
}

func TestPatternWithoutATopicIsAWarningOnlyIfItLooksLikeAMistake(t *testing.T) {
	t.Parallel()
	log := events.NewLog(route.Route{}, "w", 10, hclog.NewNullLogger(), prometheus.NewRegistry())
	for pattern, want := range map[string]status.Severity{`audit\..*`: status.Info, "paymnets.*": status.Warning} {
		var r Reporter
		r.Update(log, Lists{Include: Entries("k", pattern)}.Check(testSource()))
		require.Equal(t, want, r.Conditions()[0].Severity, pattern)
	}
}

func TestProblemIsReportedOnceUntilItIsResolved(t *testing.T) {
	t.Parallel()
	log := events.NewLog(route.Route{Source: "a", Target: "b", Instance: "1"}, "w", 10, hclog.NewNullLogger(), prometheus.NewRegistry())
	problems := Lists{Include: Entries("k", "nomatch.*")}.Check(testSource())
	var r Reporter
	r.Update(log, problems)
	r.Update(log, problems)
	require.Len(t, log.Since(0), 1)
	require.Equal(t, events.PatternMatchesNothing, log.Since(0)[0].Type)
	r.Update(log, nil)
	require.Empty(t, r.Problems())
	r.Update(log, problems)
	require.Len(t, log.Since(0), 2)
}
