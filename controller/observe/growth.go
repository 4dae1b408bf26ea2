package observe

import (
	"time"

	"github.com/causeway-mirror/causeway/internal/route"
)

// Growth tracks the log end offsets of the source over several observations. No Kafka API shows that the producers of
// a topic have stopped, so a log must stay unchanged for a while. The zero value is ready for use.
type Growth struct {
	since time.Time // when the latest partition was first observed
	ends  map[route.Partition]route.Offset
	grew  map[route.Partition]time.Time
}

// Track adds an observation, and returns the partitions that have grown within the quiet period. conclusive is false
// until all logs have been observed for that long.
func (g *Growth) Track(
	observed *Observation, now time.Time, quiet time.Duration,
) (growing map[route.Partition]bool, conclusive bool) {
	if g.ends == nil {
		g.since = now
		g.ends = map[route.Partition]route.Offset{}
		g.grew = map[route.Partition]time.Time{}
	}

	growing = map[route.Partition]bool{}
	for _, p := range observed.Partitions {
		log := observed.Source.Of(p)
		if log.Err != nil {
			continue
		}
		if end, seen := g.ends[p]; !seen {
			g.since = now
		} else if end != log.End && log.End > 0 { // a rebuild leaves an empty log
			g.grew[p] = now
		}
		g.ends[p] = log.End
		growing[p] = now.Sub(g.grew[p]) < quiet
	}
	return growing, now.Sub(g.since) >= quiet
}
