package metasync

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/offsets"
)

// This file stores the source's ACLs as the last round has read them, so that a failover needs no source.

// span is a row of spanTable.
type span struct {
	Since time.Time `json:"since,omitzero"` // never read; the rows of version 0.1.0 have it
	// Until is not zero if the source has deleted the ACL. Such a row never grants access. It stays for as long as an ACL of
	// the target's owner gives the same access (revoked.go).
	Until time.Time `json:"until,omitzero"`
}

// complete is the key of a row that version 0.1.0 has stored in spanTable. It is no ACL.
const complete = "complete"

// ownACLs maps each ACL that the target's owner had created before a topic was released to the ACLs of the source that
// it made unnecessary. All are in the format of ownedKey. When the topic is mirrored back, such an ACL stands only for
// those: anything more was never granted on the topic's first cluster.
type ownACLs map[string][]string

// release is what the route stores about a released topic.
type release struct {
	Cutover string    `json:"cutover"`
	At      time.Time `json:"at"`
	Own     ownACLs   `json:"own,omitempty"`
}

// appliedRelease is a row of appliedTable.
type appliedRelease struct {
	Cutover string `json:"cutover"`
}

// The tables. docs/development/formats.md describes them.
func spanTable(store offsets.DocumentStore) offsets.Table[span] {
	return offsets.Table[span]{Store: store, Name: "source-acls"}
}

func releaseTable(store offsets.DocumentStore) offsets.Table[release] {
	return offsets.Table[release]{Store: store, Name: "released-topics"}
}

// appliedTable has the last release of each target topic whose ACL changes have all been applied.
func appliedTable(store offsets.DocumentStore) offsets.Table[appliedRelease] {
	return offsets.Table[appliedRelease]{Store: store, Name: "applied-releases"}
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
	all, err := s.listSource(ctx)
	source := &sourceACLs{all: all, err: err}
	if err != nil || s.deps.Forward == nil {
		return source
	}

	source.forward, err = releaseTable(s.deps.Forward).Get(ctx, topics)
	if err != nil {
		source.err = fmt.Errorf("read which ACLs the source had before its topics were promoted: %w", forwardError(err))
	}
	return source
}

// listSource lists the source's ACLs. It omits an ALLOW that the source may ignore, because the target could apply it. A
// DENY always counts, because another authorizer than Kafka's may match subnets.
func (s *Syncer) listSource(ctx context.Context) ([]admin.Binding, error) {
	found, err := s.deps.Source.Admin.Bindings(ctx)
	if err != nil {
		return nil, err
	}
	ignoresSubnets, err := s.deps.Source.Admin.IgnoresSubnets(ctx, found.All)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(found.All, func(b admin.Binding) bool { return ignoresSubnets && b.ForSubnet() && !b.Deny }), nil
}

// forwardError keeps only the text of an error of Deps.Forward. That store is on the source, and may be lost for ever.
// A cutover would wait for it without a limit if the error matched offsets.ErrUnavailable.
func forwardError(err error) error { return errors.New(err.Error()) }

// knownACLs is what the route knows about the source's ACLs and about earlier releases.
type knownACLs struct {
	source   []admin.Binding        // as they were last read
	stored   map[admin.Binding]span // the rows of spanTable
	releases map[string]release     // by target topic
	forward  map[string]release     // by source topic
}

// readKnown reads the stored state. If source is not nil, it replaces the stored ACLs of the source.
func (s *Syncer) readKnown(ctx context.Context, now *snapshot, source *sourceACLs) (known knownACLs, err error) {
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
		known.source = source.all
	}
	return known, nil
}

func (k *knownACLs) load(ctx context.Context, store Store) error {
	rows, err := spanTable(store).Load(ctx)
	if err != nil {
		return err
	}
	delete(rows, complete)

	k.stored = make(map[admin.Binding]span, len(rows))
	for key, row := range rows {
		b, err := parseKey(key)
		if err != nil {
			return err
		}
		k.stored[b] = row
		if row.Until.IsZero() {
			k.source = append(k.source, b)
		}
	}
	k.releases, err = releaseTable(store).Load(ctx)
	return err
}

// storeSource stores what the round has read from the source.
//
// An update of a table is not atomic, and a failover may follow an interrupted one. The changes that take access away
// therefore come first, so that the stored ACLs never have an ALLOW without the DENY that restricts it.
func (r *aclRound) storeSource(ctx context.Context) error {
	if r.source == nil {
		return nil
	}
	rows := r.sourceRows()
	type edit struct{ adds, deny bool }
	edits := map[edit][]string{}
	byKey := map[string]admin.Binding{}
	for _, b := range slices.AppendSeq(slices.Clone(r.source.all), maps.Keys(r.known.stored)) {
		old, was := r.known.stored[b]
		row, is := rows[b]
		if was != is || old.Until.IsZero() != row.Until.IsZero() {
			step := edit{adds: is && row.Until.IsZero(), deny: b.Deny}
			edits[step] = append(edits[step], ownedKey(b))
			byKey[ownedKey(b)] = b
		}
	}

	for _, step := range []edit{
		{adds: false, deny: false},
		{adds: true, deny: true},
		{adds: true, deny: false},
		{adds: false, deny: true},
	} {
		err := spanTable(r.deps.Store).Update(ctx, edits[step], func(key string, _ span, _ bool) (span, bool) {
			row, keep := rows[byKey[key]]
			return row, keep
		})
		if err != nil {
			return fmt.Errorf("store the ACLs of the source: %w", err)
		}
	}
	if r.in.reverse {
		err := setRows(ctx, forwardTable(r.deps.Store), r.now.sourceNames(), r.known.forward)
		if err != nil {
			return fmt.Errorf("store the ACLs of the source: %w", err)
		}
	}
	return nil
}

// sourceRows returns the rows that spanTable should have.
func (r *aclRound) sourceRows() map[admin.Binding]span {
	rows := make(map[admin.Binding]span, len(r.source.all))
	deleted := maps.Clone(r.known.stored)
	for _, b := range r.source.all {
		rows[b] = span{}
		delete(deleted, b)
	}

	outlived := map[admin.Binding]bool{}
	if len(deleted) > 0 {
		grants := r.ownerGrants(slices.Collect(maps.Keys(deleted)))
		for i := range grants {
			outlived[grants[i].original] = true
		}
	}
	for b := range deleted {
		if outlived[b] || r.in.releasing() { // a Release does not see the other topics
			rows[b] = span{Until: r.clock().UTC()}
		}
	}
	return rows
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
