package offsets

import (
	"time"

	"github.com/causeway-mirror/causeway/internal/route"
)

// Election describes a log after the leader elections since a gap's records were seen.
type Election struct {
	LeaderEpoch int32        // the present leader epoch
	Kept        route.Offset // the end offset of the leader epoch in which the records were seen (KIP-320)
	End         route.Offset // the high watermark; at least Kept
	FoundMs     int64        // the present Unix time in milliseconds
}

// SeenIn reports whether the gap is known to describe the records that the leader of an epoch has at its offsets.
// That is assumed for the epoch -1, which a broker without leader epochs has.
func (g Gap) SeenIn(leaderEpoch int32) bool { return leaderEpoch < g.NextLeaderEpoch }

// AfterElection splits a gap into up to three parts. The records before e.Kept are unchanged. The offsets up to e.End
// have new records, which no operator has accepted. The rest keeps its leader epoch, because it can get new records later.
func (g Gap) AfterElection(e Election) (parts []Gap) {
	kept := g
	kept.To = min(g.To, e.Kept)
	kept.NextLeaderEpoch = e.LeaderEpoch + 1

	replaced := kept
	replaced.From = max(g.From, e.Kept)
	replaced.To = min(g.To, e.End)
	replaced.Accepted = time.Time{}
	replaced.ReplacedMs = e.FoundMs
	replaced.Inexact = g.Inexact || g.OnTarget // the new records of a target can be copies

	unused := g
	unused.From = max(g.From, e.End)

	for _, part := range []Gap{kept, replaced, unused} {
		if part.From < part.To {
			parts = append(parts, part)
		}
	}
	return parts
}
