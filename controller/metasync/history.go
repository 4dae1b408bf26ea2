package metasync

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/offsets"
)

// recent is how long before a cutover a revocation may have been made only to stop the clients.
const recent = 24 * time.Hour

// span is the time during which the source has had an ACL, as far as the rounds have seen it.
type span struct {
	Since time.Time `json:"since,omitzero"` // zero if the first round has seen the ACL
	Until time.Time `json:"until,omitzero"` // zero if the source still has the ACL
}

func (s span) at(t time.Time) bool {
	return !s.Since.After(t) && (s.Until.IsZero() || s.Until.After(t))
}

// complete is the key of a row in spanTable that is stored after all ACLs of the first round. Without it, the ACLs that
// an interrupted first round has not stored would look new.
const complete = "complete"

// ownACLs maps each ACL that the target's owner had created before a topic was released to the ACLs of the source that
// it made unnecessary. All are in the format of ownedKey. When the topic is mirrored back, such an ACL stands only for
// those: anything more was never granted on the topic's first cluster.
type ownACLs map[string][]string

// release is what the route stores about a released topic.
type release struct {
	Cutover string    `json:"cutover"`
	At      time.Time `json:"at"` // a repeated Release uses the source's ACLs of this time
	Own     ownACLs   `json:"own,omitempty"`
}

// The tables. docs/development/formats.md describes them.
func spanTable(store offsets.DocumentStore) offsets.Table[span] {
	return offsets.Table[span]{Store: store, Name: "source-acls"}
}

func releaseTable(store offsets.DocumentStore) offsets.Table[release] {
	return offsets.Table[release]{Store: store, Name: "released-topics"}
}

// forwardTable is a copy of the releaseTable of Deps.Forward, which is stored on the source.
func forwardTable(store offsets.DocumentStore) offsets.Table[release] {
	return offsets.Table[release]{Store: store, Name: "forward-releases"}
}

// sourceACLs is what a round or a Release has read from the source.
type sourceACLs struct {
	all     []admin.Binding
	forward map[string]release // by source topic
	err     error
}

func (s *Syncer) readSource(ctx context.Context, topics []string) *sourceACLs {
	found, err := s.deps.Source.Admin.Bindings(ctx)
	source := &sourceACLs{all: found.All, err: err}
	if err != nil || s.deps.Forward == nil {
		return source
	}

	source.forward, err = releaseTable(s.deps.Forward).Get(ctx, topics)
	if err != nil {
		source.err = fmt.Errorf("read which ACLs the source had before its topics were promoted: %w", forwardError(err))
	}
	return source
}

// forwardError keeps only the text of an error of Deps.Forward. That store is on the source, and may be lost for ever.
// A cutover would wait for it without a limit if the error matched offsets.ErrUnavailable.
func forwardError(err error) error { return errors.New(err.Error()) }

// history has the source's current and recently deleted ACLs, so that a Release needs no source.
type history struct {
	now      time.Time // not before any time in spans, even if the clock of an earlier leader was ahead
	spans    map[admin.Binding]span
	changed  map[string]admin.Binding // the spans that differ from the stored ones, by key
	complete bool
	releases map[string]release // by target topic
	forward  map[string]release // by source topic
}

// readHistory returns the stored history. If source is not nil, the result includes the changes since the last round.
func (s *Syncer) readHistory(ctx context.Context, now *snapshot, source *sourceACLs) (known history, err error) {
	known = history{now: s.clock().UTC(), spans: map[admin.Binding]span{}, changed: map[string]admin.Binding{}}
	if s.deps.Store != nil {
		if err = known.load(ctx, s.deps.Store); err != nil {
			return known, fmt.Errorf("read the stored ACLs of the source: %w", err)
		}
		if source == nil && s.deps.Forward != nil {
			known.forward, err = forwardTable(s.deps.Store).Get(ctx, now.sourceNames())
			if err != nil {
				return known, fmt.Errorf("read the stored ACLs of the source: %w", err)
			}
		}
	}

	if source != nil {
		known.forward = source.forward
		known.observe(source.all)
	}
	return known, nil
}

func (h *history) load(ctx context.Context, store Store) error {
	rows, err := spanTable(store).Load(ctx)
	if err != nil {
		return err
	}
	_, h.complete = rows[complete]
	delete(rows, complete)
	for key, s := range rows {
		b, err := parseKey(key)
		if err != nil {
			return err
		}
		h.spans[b] = s
		h.now = slices.MaxFunc([]time.Time{h.now, s.Since.Add(1), s.Until.Add(1)}, time.Time.Compare)
	}
	h.releases, err = releaseTable(store).Load(ctx)
	return err
}

// observe compares the history with the source's current ACLs.
func (h *history) observe(current []admin.Binding) {
	listed := make(map[admin.Binding]bool, len(current))
	added := span{}
	if h.complete {
		added.Since = h.now
	}
	for _, b := range current {
		listed[b] = true
		if s, known := h.spans[b]; !known || !s.Until.IsZero() {
			h.spans[b] = added
			h.changed[ownedKey(b)] = b
		}
	}
	for b, s := range h.spans {
		switch {
		case listed[b]:
		case s.Until.IsZero():
			h.spans[b] = span{Since: s.Since, Until: h.now}
			h.changed[ownedKey(b)] = b
		case h.now.Sub(s.Until) > 2*recent: // a repeated Release looks back from an earlier time
			h.changed[ownedKey(b)] = b
			delete(h.spans, b)
		}
	}
}

func (h *history) hasACLs() bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(h.spans)), func(s span) bool { return s.Until.IsZero() })
}

// storeHistory stores what the round has read from the source.
func (r *aclRound) storeHistory(ctx context.Context) error {
	if r.source == nil {
		return nil
	}
	known := &r.history
	table := spanTable(r.deps.Store)
	err := table.Update(ctx, slices.Collect(maps.Keys(known.changed)), func(key string, _ span, _ bool) (span, bool) {
		s, keep := known.spans[known.changed[key]]
		return s, keep
	})
	if err != nil {
		return fmt.Errorf("store the ACLs of the source: %w", err)
	}

	if !known.complete {
		err = table.Update(ctx, []string{complete}, func(string, span, bool) (span, bool) { return span{}, true })
		if err != nil {
			return fmt.Errorf("store the ACLs of the source: %w", err)
		}
	}
	if r.in.reverse {
		err = setRows(ctx, forwardTable(r.deps.Store), r.now.sourceNames(), known.forward)
		if err != nil {
			return fmt.Errorf("store the ACLs of the source: %w", err)
		}
	}
	return nil
}

// storeReleases stores the rows of the given topics, and deletes the rows that are missing.
func (r *aclRound) storeReleases(ctx context.Context, topics []*mirrored, rows map[string]release) error {
	names := make([]string, len(topics))
	for i, m := range topics {
		names[i] = m.name
	}
	if err := setRows(ctx, releaseTable(r.deps.Store), names, rows); err != nil {
		return fmt.Errorf("store which topics are released: %w", err)
	}
	return nil
}

func setRows(ctx context.Context, table offsets.Table[release], keys []string, rows map[string]release) error {
	return table.Update(ctx, keys, func(key string, _ release, _ bool) (release, bool) {
		row, keep := rows[key]
		return row, keep
	})
}

// timed is an ACL of the source with its span.
type timed struct {
	admin.Binding
	span
}

// resource is one topic, group, transactional ID or cluster.
type resource struct {
	kind kmsg.ACLResourceType
	name string
}

// writes and reads are the two kinds of access that an operator revokes to stop clients.
const (
	writes = kmsg.ACLOperationWrite
	reads  = kmsg.ACLOperationRead
)

// concerns reports whether an ACL allows or prevents an operation. Clients need Describe for every operation.
func concerns(b admin.Binding, op kmsg.ACLOperation) bool {
	return b.Operation == op || b.Operation == kmsg.ACLOperationAll || b.Deny && b.Operation == kmsg.ACLOperationDescribe
}

// isAdmin reports whether an ACL allows everything on all resources of its type. It says nothing about who uses a
// resource.
func isAdmin(b admin.Binding) bool {
	return !b.Deny && b.Name == "*" && !b.Prefixed && b.Operation == kmsg.ACLOperationAll
}

// allowed returns the principals that the ACLs of one resource allow an operation from some host, except for the mirror's
// own principal. It considers the principals that the ACLs name, and the given others.
func allowed(acls []admin.Binding, op kmsg.ACLOperation, mirror string, others ...string) principals {
	byPrincipal := map[string][]admin.Binding{}
	found := principals{}
	for _, principal := range others {
		byPrincipal[principal] = nil
	}
	for _, b := range acls {
		if concerns(b, op) {
			byPrincipal[b.Principal] = append(byPrincipal[b.Principal], b)
		}
	}
	delete(byPrincipal, mirror)
	for principal, own := range byPrincipal {
		all := slices.Concat(own, byPrincipal[admin.AnyPrincipal])
		for _, allow := range all {
			overrides := func(d admin.Binding) bool { return d.Deny && (d.Host == admin.AnyHost || d.Host == allow.Host) }
			if !allow.Deny && !slices.ContainsFunc(all, overrides) {
				found[principal] = true
			}
		}
	}
	return found
}

// without returns the principals of the set that the other set lacks, sorted.
func (set principals) without(other principals) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(set)), func(principal string) bool { return other[principal] })
}

func existing(acls []timed, t time.Time) (found []admin.Binding) {
	for _, a := range acls {
		if a.at(t) {
			found = append(found, a.Binding)
		}
	}
	return found
}

// recentChanges returns the times at which the ACLs have changed in the period before at, latest first.
func recentChanges(acls []timed, at time.Time) (times []time.Time) {
	for _, a := range acls {
		for _, t := range []time.Time{a.Since, a.Until} {
			if !t.After(at) && at.Sub(t) < recent {
				times = append(times, t)
			}
		}
	}
	slices.SortFunc(times, func(a, b time.Time) int { return b.Compare(a) })
	return slices.CompactFunc(times, time.Time.Equal)
}

// undoStop finds the principals that have recently lost an operation on one resource. If no application has the
// operation any more, the operator has stopped the clients for the cutover. undoStop then goes back in time while that
// only adds principals, and changes the spans, so that these principals have the ACLs of that moment at the time at. It
// returns these principals as restored, and the others as revoked.
//
// For example, alice and bob write to a topic. The operator revokes WRITE for alice at 10:00 and for bob at 10:05, and
// promotes the topic at 10:10. No writer is left, so both get the ACLs that they had just before 10:00. If bob could
// still write, the revocation for alice would stand.
//
// The ACLs come from one real moment. A union of all recent ALLOW ACLs could separate an ALLOW from the DENY that has
// restricted it, and would grant access that the source has never granted.
func undoStop(acls []timed, what resource, op kmsg.ACLOperation, at time.Time, mirror string) (restored, revoked []string) {
	other := func(a timed) bool {
		return a.Resource != what.kind || !a.Matches(what.name) || !concerns(a.Binding, op)
	}
	on := slices.DeleteFunc(slices.Clone(acls), other)
	changes := recentChanges(on, at)
	if len(changes) == 0 {
		return nil, nil
	}

	// Find the moment before the stop. best has the principals that had access then, and have none now.
	named := make([]string, len(on))
	for i, a := range on {
		named[i] = a.Principal
	}
	current := allowed(existing(on, at), op, mirror, named...)
	ever := principals{}
	best := principals{}
	from := at
	stopped := len(allowed(slices.DeleteFunc(existing(on, at), isAdmin), op, mirror)) == 0
	for _, t := range changes {
		before := allowed(existing(on, t.Add(-1)), op, mirror, named...)
		maps.DeleteFunc(before, func(principal string, _ bool) bool { return current[principal] })
		maps.Copy(ever, before)
		stopped = stopped && len(best.without(before)) == 0
		if stopped && len(before) > len(best) {
			best = before
			from = t.Add(-1)
		}
	}

	// Bring back the ACLs of that moment, and hide the DENY ACLs that were added later.
	restored = best.without(nil)
	for i := range acls {
		a := &acls[i]
		// A restored ALLOW for all principals needs all of its exceptions.
		exception := best[admin.AnyPrincipal] && a.Deny && a.at(from)
		undone := slices.Contains(restored, a.Principal) || a.Principal == admin.AnyPrincipal || exception
		switch {
		case len(restored) == 0, other(*a), !undone:
		case a.at(from):
			a.span = span{}
		case a.Deny:
			a.span = span{Since: at, Until: at}
		}
	}
	return restored, ever.without(best)
}
