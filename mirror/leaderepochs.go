package mirror

import "github.com/causeway-mirror/causeway/internal/route"

// leaderEpochs lists the most recent leader epochs of the fetched source batches, oldest first. It is similar to a
// broker's leader epoch cache (KIP-101). The list is never empty, because it starts with the checkpoint's leader epoch.
type leaderEpochs []leaderEpoch

type leaderEpoch struct {
	epoch int32
	start route.Offset // NoOffset if unknown
}

const maxLeaderEpochs = 8

// add records the leader epoch of a batch that begins at start.
func (es *leaderEpochs) add(epoch int32, start route.Offset) {
	last := (*es)[len(*es)-1]
	if epoch <= last.epoch {
		return
	}
	if last.epoch < 0 { // the earlier records may be of this epoch too
		start = route.NoOffset
	}
	if *es = append(*es, leaderEpoch{epoch, start}); len(*es) > maxLeaderEpochs {
		*es = (*es)[1:]
		(*es)[0].start = route.NoOffset
	}
}

// divergence returns the offset where the source log may start to differ from the records that were already fetched. It
// returns false if that offset is unknown. The arguments are the diverging epoch and its end offset from the fetch
// response (KIP-320). If the fetched records switched to a later leader epoch before that end offset, the result is the
// offset of the switch.
func (es *leaderEpochs) divergence(epoch int32, end route.Offset) (route.Offset, bool) {
	for _, e := range *es {
		if e.epoch > epoch {
			return min(end, e.start), e.start >= 0
		}
	}
	return 0, false
}
