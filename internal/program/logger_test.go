package program

import (
	"bytes"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestRepeatedLinesAreSuppressedAndCounted(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var text bytes.Buffer
		log := NewLogger("causeway", "info", "text", &text).Named("gateway")
		for range 2 { // the counts are reset for each rate-limiting interval
			text.Reset()
			for port := range 100 {
				log.With("client", port).Warn("refused")
				log.Info("joined")
			}
			log.Error("another")
			time.Sleep(repeatWindow)
			synctest.Wait()
			require.Equal(t, maxRepeats, strings.Count(text.String(), "refused: client="))
			require.Equal(t, 100, strings.Count(text.String(), "joined"))
			require.Contains(t, text.String(), "another")
			require.Contains(t, text.String(), "logger=causeway.gateway line=refused suppressed=90\n")
		}
	})
}

func TestKindsOfRepeatedLinesAreBounded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var text bytes.Buffer
		log := NewLogger("causeway", "info", "text", &text)
		for i := range maxKinds + maxRepeats + 7 {
			log.Named(strconv.Itoa(i)).Error("refused")
		}
		time.Sleep(repeatWindow)
		synctest.Wait()
		require.Contains(t, text.String(), "line=others suppressed=7\n")
	})
}
