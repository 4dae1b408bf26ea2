package main

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/testkit"
)

func TestMain(m *testing.M) { testkit.Main(m) }

func TestCasePassesOnlyIfAllItsTestsDid(t *testing.T) {
	t.Parallel()
	of := verdicts("--- PASS: TestA (1s)\n--- SKIP: TestB (0s)\nok  \tgithub.com/causeway-mirror/causeway/one\t1s\n" +
		"--- FAIL: TestA (1s)\n    --- PASS: TestA/C1 (1s)\nFAIL\nFAIL\tgithub.com/causeway-mirror/causeway/test/two\t1s\n")
	for tests, result := range map[string]string{
		"`one.TestA`":                      "passed today",
		"`one.TestB`, `one.TestA`":         "not run",
		"`one.TestC`":                      "not run",
		"`test/two.TestA/C1`, `one.TestB`": "**failed** today",
	} {
		row := "| case | shown by | result |\n| C1 | " + tests + " | "
		require.Equal(t, row+result+" |\n", filled(row+"former |\n", of, "today"))
	}
}
