package groupsync

import (
	"context"
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/internal/loops"
)

// findCopies sets r.copies, from the loop markers on the source. A group that reads both sites' topics has offsets in
// such a copy, and mirroring the copy would be a replication loop. After an error, a copy counts as any other topic that
// is not mirrored.
func (r *round) findCopies(ctx context.Context) {
	var names []string
	for name := range r.source.listing.Groups {
		if strings.HasPrefix(name, loops.GroupPrefix) && !loops.IsClaim(name) {
			names = append(names, name)
		}
	}
	if len(names) == 0 || !r.readsUnmirrored {
		return
	}
	r.copies = map[string]bool{}
	fromTarget := func(h loops.Hop) bool { return h.Cluster == r.target.listing.ClusterID }
	for _, fetched := range r.deps.Source.Fetch(ctx, names) {
		for p, committed := range fetched.Offsets {
			if m, err := loops.Parse(committed.Metadata); err == nil && slices.ContainsFunc(m.Hops, fromTarget) {
				r.copies[p.Topic] = true
			}
		}
	}
}

// Expected reports whether the problem is a normal result of mirroring in both directions, which needs no operator.
func (p Problem) Expected() bool { return p == CameFromTarget || p == CopyOfTarget }
