package gateways

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/route"
)

func TestAnySurveyThatBeginsAfterARequestSatisfiesIt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := lead(t, &store{}, route.Forward)
		require.NoError(t, l.start("g", "g1"))
		request := func() string {
			l.RequestSurvey()
			return l.Poll(t.Context(), &clientswitch.Report{}).SurveyID
		}
		send := func(id string) {
			report := &clientswitch.Report{ID: "g", Instance: "g1", Applied: &l.View().Version, Survey: &clientswitch.Survey{ID: id}}
			require.NoError(t, l.Register(t.Context(), report))
			synctest.Wait()
		}

		earlier := request()
		request()
		result := make(chan *View, 1)
		go func() { result <- l.AwaitSurvey(t.Context()) }()
		send(earlier)
		require.Empty(t, result)

		later := request()
		request()
		send(later)
		require.Empty(t, (<-result).Unsurveyed())
		require.Equal(t, []string{"g"}, l.View().Unsurveyed(), "the last request is still open")
	})
}
