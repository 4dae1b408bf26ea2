package ui_test

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/kafkad"
	"github.com/causeway-mirror/causeway/internal/testkit"
)

func TestMain(m *testing.M) { testkit.Main(m) }

// TestThePageInABrowser has one Chromium look at each page of each site; browser.mjs says what is looked for, and prints a line for each.
func TestThePageInABrowser(t *testing.T) {
	path := testkit.Browser(t)
	changed, shown, remote := newCrew(8, 6, true), newCrew(8, 6, true), newCrew(1, 1, false)
	sites := map[string]string{
		"DEMO":       demo(t),
		"CLUSTER":    serve(t, changed, "controller", leads{changed}, access{token: "s3cret"}),
		"TROUBLE":    serve(t, shown, "controller", leads{shown}, access{}),
		"STANDBY":    serve(t, newCrew(0, 0, false), "controller", standby{serve(t, remote, "controller", leads{remote}, access{})}, access{}),
		"LEADERLESS": serve(t, newCrew(0, 0, false), "controller", standby{"http://127.0.0.1:1"}, access{}),
		"WORKER":     serve(t, newCrew(2, 3, false), "worker", nil, access{}),
		"PRIVATE":    serve(t, newCrew(2, 3, false), "standalone", nil, access{token: "s3cret", protectReads: true}),
		"MANY":       serve(t, newCrew(2000, 10, false), "standalone", nil, access{}),
	}
	look := exec.CommandContext(t.Context(), "node", "browser.mjs")
	look.Env = append(os.Environ(), "CHROMIUM="+path)
	for name, url := range sites {
		look.Env = append(look.Env, name+"="+url)
	}
	look.Stderr = os.Stderr
	out, err := look.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, look.Start())
	seen := 0
	for lines := bufio.NewScanner(out); lines.Scan(); {
		name, fault, told := strings.Cut(lines.Text(), "\t")
		if !told {
			t.Log(lines.Text())
			continue
		}
		seen++
		t.Run(name, func(t *testing.T) { require.Empty(t, strings.ReplaceAll(fault, "\\n", "\n")) })
	}
	require.NoError(t, look.Wait())
	require.Positive(t, seen)
}

// BenchmarkTopicsOfALargeCluster opens the list of 2,000 topics with 20,000 partitions: milliseconds until something is painted, until the topics are
// there, and from the press on a button until the next ones are.
func BenchmarkTopicsOfALargeCluster(b *testing.B) {
	path := testkit.Browser(b)
	site := serve(b, newCrew(2000, 10, false), "standalone", nil, access{})
	look := exec.CommandContext(b.Context(), "node", "paint.mjs")
	look.Env = append(os.Environ(), "CHROMIUM="+path, "SITE="+site, "ROUNDS="+strconv.Itoa(b.N))
	look.Stderr = os.Stderr
	out, err := look.Output()
	require.NoError(b, err)
	var sum [3]float64
	for line := range strings.Lines(string(out)) {
		var one [3]float64
		_, err := fmt.Sscan(line, &one[0], &one[1], &one[2])
		require.NoError(b, err, line)
		for i, ms := range one {
			sum[i] += ms
		}
	}
	for i, unit := range []string{"paint-ms/op", "topics-ms/op", "next-page-ms/op"} {
		b.ReportMetric(sum[i]/float64(b.N), unit)
	}
}

// demo runs causeway demo and gives its address.
func demo(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	program := filepath.Join(dir, "causeway")
	require.NoError(t, testkit.Build(t.Context(), "causeway", program))
	ports, err := kafkad.FreePorts(1)
	require.NoError(t, err)
	p := exec.CommandContext(t.Context(), program, "demo", "--rate", "200", "--listen", kafkad.Loopback(ports[0])) // ended at the end of the test
	p.Dir, p.WaitDelay = dir, 30*time.Second
	p.Cancel = func() error { return p.Process.Signal(os.Interrupt) } // it takes its clusters' folder away
	require.NoError(t, p.Start())
	t.Cleanup(func() { _ = p.Wait() }) // its verdict is not asked for
	url := "http://" + kafkad.Loopback(ports[0])
	answers(t, url)
	return url
}
