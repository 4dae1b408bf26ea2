package testkit_test

import (
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestSamplesOfSeveralCommitsCoverAllCases(t *testing.T) {
	cases := []int{0, 1, 2, 3, 4, 5}
	t.Setenv(testkit.SampleVariable, "")
	require.Equal(t, cases, testkit.Sample(cases, 3))

	var covered []int
	for commit := range 20 {
		t.Setenv(testkit.SampleVariable, strconv.Itoa(commit))
		sample := testkit.Sample(cases, 3)
		require.Len(t, sample, 2)
		require.Equal(t, sample, testkit.Sample(cases, 3))
		covered = append(covered, sample...)
	}
	slices.Sort(covered)
	require.Equal(t, cases, slices.Compact(covered))
}
