package gateway_test

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	st "github.com/causeway-mirror/causeway/test/kit/switchtest"
)

var writeGuide = flag.Bool("write", false, "write the results of TestOutcomesHoldForEachLibrary to their document")

const (
	resultsPath  = "../../../docs/development/client-libraries.md"
	resultsStart = "<!-- results of test/real/gateway -->\n"
	resultsEnd   = "<!-- end of the results -->\n"
)

// resultTable has a row for each library, and a column for each kind of client. One table shows both switches, and one
// shows the failover.
func resultTable(t *testing.T, results []clientResult) string {
	t.Helper()
	var text strings.Builder
	for _, failover := range []bool{false, true} {
		heading := fmt.Sprintf("switch from Kafka %s to %s and back", kafkatest.Kafka3, kafkatest.Kafka4)
		if failover {
			heading = "failover to Kafka " + kafkatest.Kafka4
		}
		fmt.Fprintf(&text, "\n| %s | producer without idempotence | idempotent | transactional | group member "+
			"| consumer outside a group |\n|---|---|---|---|---|---|\n", heading)
		for _, producers := range producerKinds {
			title, err := st.Title(t.Context(), producers.library)
			require.NoError(t, err)
			row := slices.DeleteFunc(slices.Clone(results), func(r clientResult) bool {
				return r.client.Library != producers.library || (r.act == actFailover) != failover || r.outcome == "blocks"
			})
			plain := resultCell(row, st.Default)
			if slices.Contains(producers.kinds, st.Acknowledged) {
				plain += "; with `acks=all`, " + resultCell(row, st.Acknowledged)
			}
			fmt.Fprintf(&text, "| %s | %s | %s | %s | %s | %s |\n", title, plain, resultCell(row, st.Idempotent),
				resultCell(row, st.Transactional), resultCell(row, st.Eager), resultCell(row, st.Manual))
		}
	}
	return text.String() + "\n"
}

// resultCell lists the outcomes of one kind of client, and the effects in parentheses.
func resultCell(results []clientResult, kind string) string {
	var outcomes, observed []string
	for _, result := range results {
		if result.client.Kind != kind {
			continue
		}
		outcomes = append(outcomes, "`"+result.outcome+"`")
		for found := range result.effects {
			if found != failedSends || result.effects[reinitialized] == 0 { // every recovery follows an error
				observed = append(observed, string(found))
			}
		}
	}
	slices.Sort(outcomes)
	slices.Sort(observed)
	cell := strings.Join(slices.Compact(outcomes), " or ")
	if len(observed) > 0 {
		cell += " (" + strings.Join(slices.Compact(observed), ", ") + ")"
	}
	return cmp.Or(cell, "-")
}

func writeResults(t *testing.T, table string) {
	t.Helper()
	page, err := os.ReadFile(resultsPath)
	require.NoError(t, err)
	before, rest, _ := strings.Cut(string(page), resultsStart)
	_, after, found := strings.Cut(rest, resultsEnd)
	require.True(t, found, "%s lacks the comments around the results", resultsPath)
	require.NoError(t, os.WriteFile(resultsPath, []byte(before+resultsStart+table+resultsEnd+after), 0o600))
}
