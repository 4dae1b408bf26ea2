package schemasync

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
)

// The keys of the writes in failures.
type (
	importKey struct {
		original slot
		id       int
	}
	deleteKey slot // on the target
)

func importOf(original *version) importKey { return importKey{original.slot(), original.ID} }

// importer copies versions to a target that is in IMPORT mode. It adds what it reads back to the target's snapshot.
type importer struct {
	*comparison

	client   *client // of the target
	failures *failures
	// mayWrite is false when the round must not start another write.
	mayWrite func() bool

	imported  int
	misplaced *misplacedVersion // set if the target has ignored an ID
}

// misplacedVersion is a version to which the target has given an ID of its own choice.
type misplacedVersion struct {
	Subject string `json:"subject"` // on the target
	ID      int    `json:"id"`
}

// run imports the missing versions, and then soft-deletes those that are soft-deleted on the source. Old records still use
// their IDs, and most registries reject a reference to a deleted version.
func (i *importer) run(ctx context.Context) error {
	stages := i.inImportOrder()
	for _, stage := range stages {
		if err := i.importStage(ctx, stage); err != nil {
			return err
		}
	}

	// A registry does not delete a version that a live one references.
	for _, original := range slices.Backward(slices.Concat(stages...)) {
		if i.stopped() {
			return nil
		}
		if err := i.deleteIfDeleted(ctx, original); err != nil {
			return err
		}
	}
	return nil
}

func (i *importer) stopped() bool { return !i.mayWrite() || i.misplaced != nil }

// transfer is the import of one version.
type transfer struct {
	original *version
	at       slot
	content  schema

	// The results of send.
	occupant *version // the version that had the place, so that nothing was written
	id       int      // as the target has returned it
	stored   *version // as read back, or nil
	err      error
}

// importStage imports the missing ones of some independent versions. Only the requests run in parallel, so the snapshots need
// no lock.
func (i *importer) importStage(ctx context.Context, queue []*version) error {
	for len(queue) > 0 && !i.stopped() {
		batch, rest, err := i.nextBatch(ctx, queue)
		if err != nil {
			return err
		}
		var sending sync.WaitGroup
		for _, next := range batch {
			sending.Go(func() { next.send(ctx, i.client) })
		}
		sending.Wait()

		queue = rest
		var errs []error
		for _, sent := range batch {
			if sent.occupant != nil { // the version may have another place
				i.target.put(sent.occupant)
				queue = append(queue, sent.original)
			} else {
				errs = append(errs, i.noteResult(ctx, sent))
			}
		}
		if err := cmp.Or(errs...); err != nil {
			return err
		}
	}
	return nil
}

// nextBatch takes the next missing versions from a queue. No two of them have the same target subject or the same ID.
func (i *importer) nextBatch(ctx context.Context, queue []*version) (batch []*transfer, rest []*version, err error) {
	// A target that ignores IDs must get as few imports as possible, so it first has to keep some.
	size := min(1+i.imported/parallelRequests, parallelRequests)
	for ; len(queue) > 0 && len(batch) < size; queue = queue[1:] {
		next, err := i.prepare(ctx, queue[0])
		if err != nil {
			return nil, nil, err
		}
		if next == nil {
			continue
		}
		collides := func(other *transfer) bool {
			return other.at.subject == next.at.subject || other.original.ID == next.original.ID
		}
		if slices.ContainsFunc(batch, collides) {
			break
		}
		batch = append(batch, next)
	}
	return batch, queue, nil
}

// prepare returns the import of a version, or nil if it is not needed or not possible now.
func (i *importer) prepare(ctx context.Context, original *version) (*transfer, error) {
	found, err := i.judge(ctx, original)
	if err != nil || found.state != Pending || !i.failures.due(importOf(original)) {
		return nil, err
	}
	content, missing, err := i.contentOf(ctx, original)
	if err != nil || missing != nil {
		return nil, err
	}
	return &transfer{original: original, at: found.free, content: content}, nil
}

// send reads the place, writes the version, and reads it back.
func (t *transfer) send(ctx context.Context, target *client) {
	// The list may be outdated, and Confluent Schema Registry would replace a version that exists.
	t.occupant, t.err = target.version(ctx, t.at, true)
	if t.occupant != nil || t.err != nil {
		return
	}
	t.id, t.err = target.register(ctx, t.at, t.original.ID, t.content)
	if t.err != nil {
		return
	}
	t.stored, t.err = target.version(ctx, t.at, true)
}

// contentOf returns a schema as the target needs it. missing is a reference that the target cannot resolve, or nil.
func (c *comparison) contentOf(ctx context.Context, original *version) (content schema, missing *reference, err error) {
	if holder := c.target.withID(original.ID); holder != nil {
		// A registry accepts an ID for a second subject only with exactly the schema that it has.
		return holder.schema.forImport(), nil, nil
	}

	content = original.schema.forImport()
	content.References = nil
	for _, used := range original.References {
		referent := c.source.versions[used.slot()]
		if referent == nil {
			return content, &used, nil
		}
		found, err := c.judge(ctx, referent)
		if err != nil || found.copied == nil {
			return content, &used, err
		}
		content.References = append(content.References, reference{used.Name, found.copied.Subject, found.copied.Number})
	}
	return content, nil, nil
}

// forImport returns the schema without the metadata that AxonOps adds to each response.
func (s *schema) forImport() schema {
	content := *s
	if essentialJSON(content.Metadata) == nil {
		content.Metadata = nil
	}
	return content
}

// noteOtherID handles an import for which the target has returned another ID. If that ID is new, the target ignores the IDs
// of imports. Each further import would then take the ID of some other schema.
func (i *importer) noteOtherID(original *version, subject string, id int) {
	reason := fmt.Sprintf("version %d has ID %d, but the target has returned ID %d for it", original.Number, original.ID, id)
	i.failures.add(importOf(original), Changed, reason)
	if i.target.withID(id) == nil {
		i.misplaced = &misplacedVersion{Subject: subject, ID: id}
	}
}

// noteResult checks what the target has made of an import.
func (i *importer) noteResult(ctx context.Context, sent *transfer) error {
	original := sent.original
	key := importOf(original)
	if sent.id != 0 && sent.id != original.ID {
		i.noteOtherID(original, sent.at.subject, sent.id)
		return nil
	}
	if sent.err != nil {
		return i.failures.note(key, sent.err)
	}
	if sent.stored == nil {
		reason := fmt.Sprintf("the target has accepted version %d, but does not return it", original.Number)
		if _, repeated := i.failures.get(key); repeated {
			i.failures.add(key, Changed, reason)
		} else { // another instance of the registry may have responded, and may lag
			i.failures.addTemporary(key, reason)
		}
		return nil
	}

	i.target.put(sent.stored)
	found, err := i.judge(ctx, original)
	if err != nil {
		return err
	}
	if found.copied == nil {
		i.failures.add(key, Changed, fmt.Sprintf("the target has stored another schema or ID for version %d", original.Number))
		return nil
	}
	i.imported++
	return i.failures.note(key, nil)
}

func (i *importer) deleteIfDeleted(ctx context.Context, original *version) error {
	if !original.deleted() {
		return nil
	}
	found, err := i.judge(ctx, original)
	if err != nil || found.copied == nil || found.copied.deleted() {
		return err
	}
	key := deleteKey(found.copied.slot())
	if !i.failures.due(key) {
		return nil
	}

	err = i.client.softDelete(ctx, found.copied.slot())
	if err == nil {
		deleted := *found.copied
		deleted.Deleted = new(true)
		i.target.put(&deleted)
	}
	return i.failures.note(key, err)
}
