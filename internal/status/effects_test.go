package status

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTableOfEffectsHasOneRowForEachReason(t *testing.T) {
	t.Parallel()
	cases, err := os.ReadFile("cases.go")
	require.NoError(t, err)

	var reasons, names []string
	for line := range strings.Lines(effectsText) {
		words := strings.Fields(line)
		if len(words) == 0 || words[0] == "#" {
			continue
		}
		require.Len(t, words, len(effectColumns())+3, line)
		require.NotContains(t, names, words[0])
		names = append(names, words[0])

		reason, in, exception := strings.Cut(words[0], "/")
		readiness, risk := words[1], words[len(words)-1]
		if exception {
			require.Contains(t, string(cases), `Case = "`+in+`"`, line)
			require.True(t, Code(reason) == anyReason || slices.Contains(reasons, reason), line)
			require.Equal(t, "--", readiness+risk, "only the row of a reason has its readiness and its risk: "+line)
		} else {
			reasons = append(reasons, reason)
			require.Contains(t, []string{"-", "not", "limits"}, readiness, line)
			require.True(t, risk == "-" || Risk(risk).Consequence() != "", line)
		}
		for _, cell := range words[2 : len(words)-1] {
			require.Regexp(t, `^(-|omits|warns|(delays|waits|refuses|fails)!?)$`, cell, line)
		}
	}

	var described []string
	for _, entry := range Catalogue() {
		described = append(described, string(entry.Code))
	}
	require.ElementsMatch(t, described, reasons)
}

func TestEachLimitOfTheReadinessHasAnEffectOnAPromote(t *testing.T) {
	t.Parallel()
	for _, entry := range Catalogue() {
		if entry.Failover != "" {
			require.NotEmpty(t, entry.Code.cell(InPromote, []Case{CaseStatus}), entry.Code)
		}
	}
}

func TestLookupOfAnEffect(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		code       Code
		in         Procedure
		cases      []Case
		want       Effect
		acceptable bool
	}{
		"reason":                   {KeysDiffer, InPromote, nil, Fails, true},
		"other procedure":          {KeysDiffer, InFailover, nil, Warns, false},
		"no risk":                  {Lagging, InPromote, nil, Waits, false},
		"marked":                   {LogTruncated, InPromote, nil, Fails, false},
		"case":                     {LogStartsNotCompared, InPromote, []Case{CaseDenied}, Refuses, true},
		"case without a row":       {LogStartsNotCompared, InPromote, []Case{CaseOnTarget}, Waits, true},
		"case of other procedures": {LogStartsNotCompared, InFailover, []Case{CaseDenied}, Warns, false},
		"case of any reason":       {OnlyCopy, InRebuild, []Case{CaseUnlisted}, Fails, false},
		"registry in a failback":   {TargetRegistryUnreachable, InFailback, []Case{CasePreview}, Warns, false},
		"first case":               {OffsetsDiffer, InPromote, []Case{CaseTooLate, CaseStatus}, Warns, false},
		"later case":               {OffsetsDiffer, InPromote, []Case{StageRunning, "", CaseStatus}, Refuses, true},
		"no cell":                  {OnlyCopy, InPromote, nil, Refuses, false},
		"no row":                   {"from_a_newer_release", InPromote, nil, Refuses, false},
		"no procedure":             {KeysDiffer, "", nil, Refuses, false},
	} {
		effect, acceptable := test.code.EffectIn(test.in, test.cases...)
		require.Equal(t, test.want, effect, name)
		require.Equal(t, test.acceptable, acceptable, name)
	}
}
