package status

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRiskThatDestroysDataCoversOneReason(t *testing.T) {
	reasons := map[Risk][]Code{}
	for _, entry := range Catalogue() {
		reasons[entry.Code.Risk()] = append(reasons[entry.Code.Risk()], entry.Code)
	}

	for _, risk := range Risks() {
		require.NotEmpty(t, reasons[risk.Risk], risk.Risk)
		if risk.Destroys {
			require.Len(t, reasons[risk.Risk], 1, risk.Risk)
		}
	}
}

func TestAcceptedRiskCoversOnlyItsReasons(t *testing.T) {
	for _, risk := range Risks() {
		for _, entry := range Catalogue() {
			require.Equal(t, entry.Code.Risk() == risk.Risk, Accepted{risk.Risk}.Covers(entry.Code), entry.Code)
		}
	}
	require.False(t, Accepted{""}.Covers(Lagging))
}

func TestWordThatIsNoRiskNamesTheRiskToUse(t *testing.T) {
	require.NoError(t, RiskRecordsLost.Validate())
	require.EqualError(t, Risk(KnownGaps).Validate(), "is not a risk; use records_lost")
	require.ErrorContains(t, Risk("everything").Validate(), "source_reachable, records_lost")
}
