package peers_test

import (
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// testCase is a scenario that is run with both Causeway and MirrorMaker 2.
type testCase struct {
	name string
	// settings lists the extra MirrorMaker 2 configurations to try, one per run. The first is usually empty. SOURCE is
	// replaced by the source alias.
	settings []map[string]string
	run      func(t *testing.T, s *caseRun)
}

func testCases() []testCase {
	defaults := map[string]string(nil)
	committed := map[string]string{"SOURCE.consumer.isolation.level": "read_committed"}
	once := map[string]string{"target.exactly.once.source.support": "enabled"}
	large := map[string]string{
		"target.producer.max.request.size": "10485760", "target.producer.compression.type": "zstd", "SOURCE->target.errors.tolerance": "all",
		"SOURCE->target.errors.log.enable": "true", "SOURCE->target.errors.log.include.messages": "true",
		"SOURCE->target.sync.topic.configs.enabled": "false",
	}
	return []testCase{
		{"C1", []map[string]string{defaults, committed}, abortedTransactions},
		{"C4", []map[string]string{defaults}, timestampTypes},
		{"C6", []map[string]string{defaults}, purged},
		{"C7", []map[string]string{defaults, large}, tooLarge},
		{"C11", []map[string]string{defaults, once}, restarted},
		{"C14", []map[string]string{defaults}, recreated},
		{"C16", []map[string]string{defaults}, grown},
		{"C28", []map[string]string{defaults}, stalled},
		{"C29", []map[string]string{defaults, committed}, invisibleTail},
	}
}

// TestPeers runs all test cases with both Causeway and MirrorMaker 2.
func TestPeers(t *testing.T) {
	testkit.LongOnly(t) // MirrorMaker 2 takes minutes
	kafkatest.RequireMirrorMaker(t, version)
	l := newTestEnv(t)
	for _, c := range testCases() {
		t.Run(c.name, func(t *testing.T) {
			ours := l.runCase(t, c, causeway, nil, 0)
			require.Empty(t, ours.Flaws, "Causeway fails case %s", c.name)
			for i, settings := range c.settings {
				l.runCase(t, c, mirrorMaker, settings, i+1)
			}
		})
	}
}

// runCase runs one case with one mirror. With -write, it saves the result.
func (l *testEnv) runCase(t *testing.T, c testCase, kind string, settings map[string]string, n int) result {
	t.Helper()
	alias := strings.ToLower(c.name) + "x" + strconv.Itoa(n)
	s := &caseRun{
		testEnv: l,
		mirror:  &mirror{kind: kind, alias: alias, run: harness.NewProcess(t, kind), settings: settings},
		Case:    c.name, Mirror: kind, Settings: formatSettings(settings),
	}
	if kind == mirrorMaker {
		s.Version = version
		s.Common = formatSettings((&mirror{alias: "SOURCE", topics: []string{"…"}}).properties())
	}
	s.ends = [2]endpoint{{bootstrap: l.source.Bootstrap()[0]}, {bootstrap: l.target.Bootstrap()[0]}}
	s.topics = []string{alias + "-.*"}
	c.run(t, s)
	s.kill()
	t.Logf("%+v", s.result)
	if *write {
		saveResult(t, s.result)
	}
	return s.result
}

// formatSettings formats settings for the results table.
func formatSettings(settings map[string]string) string {
	var words []string
	for _, k := range sorted(settings) {
		words = append(words, "`"+k+"="+settings[k]+"`")
	}
	return strings.Join(words, " ")
}
