// Command results fills the column "result" of docs/guarantees.md from what `go test -v` printed. Of a test that ran twice the later run counts.
//
//	GOFLAGS=-v make test | go run ./test/cmd/results
package main

import (
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"time"
)

const document = "docs/guarantees.md"

var (
	testEnded    = regexp.MustCompile(`^--- (PASS|FAIL|SKIP): (\w+) `)
	packageEnded = regexp.MustCompile(`^(?:ok|FAIL)\s+github\.com/causeway-mirror/causeway/(\S+)`)
	caseRow      = regexp.MustCompile(`(?m)^(\| C\d+ \|.*\|)[^|\n]*\|$`)
	testNamed    = regexp.MustCompile("`([a-z/]+\\.Test\\w+)")
)

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "results:", err)
		os.Exit(1)
	}
}

func run() error {
	output, err := io.ReadAll(os.Stdin)
	if err != nil {
		return err
	}
	text, err := os.ReadFile(document)
	if err != nil {
		return err
	}
	return os.WriteFile(document, []byte(filled(string(text), verdicts(string(output)), time.Now().Format(time.DateOnly))), 0o600)
}

// verdicts are PASS, FAIL or SKIP by "folder.TestName". A package is named only behind its tests.
func verdicts(output string) map[string]string {
	all, pending := map[string]string{}, map[string]string{}
	for line := range strings.Lines(output) {
		if m := testEnded.FindStringSubmatch(line); m != nil {
			pending[m[2]] = m[1]
		}
		if m := packageEnded.FindStringSubmatch(line); m != nil {
			for name, verdict := range pending {
				all[m[1]+"."+name] = verdict
			}
			clear(pending)
		}
	}
	return all
}

// filled is text with the last cell of each case's row written anew. A case passes only if all the tests that its row names did.
func filled(text string, of map[string]string, day string) string {
	return caseRow.ReplaceAllStringFunc(text, func(row string) string {
		kept := caseRow.FindStringSubmatch(row)[1]
		result := "passed " + day
		for _, m := range testNamed.FindAllStringSubmatch(kept, -1) {
			if of[m[1]] == "FAIL" {
				return kept + " **failed** " + day + " |"
			}
			if of[m[1]] != "PASS" {
				result = "not run"
			}
		}
		return kept + " " + result + " |"
	})
}
