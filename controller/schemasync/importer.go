package schemasync

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/sr"
)

// The keys of the writes in failures.
type (
	importKey struct {
		original versionKey
		id       int
	}
	deleteKey versionKey // on the target
)

func importOf(original *version) importKey { return importKey{original.key(), original.ID} }

// importer copies versions to a target whose next ID is above theirs. It adds what it reads back to the target's snapshot.
type importer struct {
	*comparison

	client   *client // of the target
	context  string  // see pair.context
	store    stateStore
	failures *failures
	// mayWrite is false when the round must not start another write.
	mayWrite func() bool

	imported int
	created  map[versionKey]bool // the places of the imported versions
	// storedModes is true if the stored state lists the modes of a batch.
	storedModes bool
}

// run imports the missing versions, and then soft-deletes those that are soft-deleted on the source. Old records still use
// their IDs, and most registries reject a reference to a deleted version.
func (i *importer) run(ctx context.Context) error {
	i.created = map[versionKey]bool{}
	stages := i.inImportOrder()
	for _, stage := range stages {
		if err := i.importStage(ctx, stage); err != nil {
			return err
		}
	}
	if i.storedModes {
		if err := i.store.storeModes(ctx, nil); err != nil {
			return err
		}
	}

	// A registry does not delete a version that a live one references.
	for _, original := range slices.Backward(slices.Concat(stages...)) {
		if !i.mayWrite() {
			return nil
		}
		if err := i.deleteIfDeleted(ctx, original); err != nil {
			return err
		}
	}
	return nil
}

// transfer is the import of one version.
type transfer struct {
	original *version
	at       versionKey
	content  schema
	mode     string // the subject's own mode before the import

	// The results of send.
	occupant *version // the version that had the place, so that nothing was written
	id       int      // as the target has returned it
	stored   *version // as read back, or nil
	err      error
	// modeErr is set if the subject may still be in IMPORT mode.
	modeErr error
}

// importStage imports the missing ones of some independent versions. Only the requests run in parallel, so the snapshots need
// no lock.
func (i *importer) importStage(ctx context.Context, queue []*version) error {
	for len(queue) > 0 && i.mayWrite() {
		batch, rest, err := i.nextBatch(ctx, queue)
		if err != nil {
			return err
		}
		if err = i.sendBatch(ctx, batch); err != nil {
			return err
		}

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

// sendBatch sends the imports of a batch in parallel. If it returns nil, all subjects have their earlier modes again.
func (i *importer) sendBatch(ctx context.Context, batch []*transfer) error {
	var running sync.WaitGroup
	for _, next := range batch {
		running.Go(func() { next.mode, next.err = i.client.ownMode(ctx, next.at.subject) })
	}
	running.Wait()

	ready := slices.DeleteFunc(slices.Clone(batch), func(t *transfer) bool { return t.err != nil })
	var modes []subjectMode
	for _, next := range ready {
		if next.mode != modeImport {
			modes = append(modes, subjectMode{Context: i.context, Subject: next.at.subject, Mode: next.mode})
		}
	}
	if len(modes) > 0 {
		i.storedModes = true
		if err := i.store.storeModes(ctx, modes); err != nil {
			return err
		}
	}

	for _, next := range ready {
		running.Go(func() { next.send(ctx, i.client) })
	}
	running.Wait()
	for _, sent := range ready {
		if sent.modeErr != nil {
			return sent.modeErr
		}
	}
	return nil
}

// nextBatch takes the next missing versions from a queue. No two of them have the same target subject or the same ID.
func (i *importer) nextBatch(ctx context.Context, queue []*version) (batch []*transfer, rest []*version, err error) {
	for ; len(queue) > 0 && len(batch) < parallelRequests; queue = queue[1:] {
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
	if t.mode != modeImport { // otherwise an operator or another route has set the mode, and will end it
		t.err = target.setMode(ctx, t.at.subject, modeImport)
		if rejected(t.err) {
			return
		}
		defer func() { t.modeErr = target.restoreMode(ctx, t.at.subject, t.mode) }()
	}
	if t.err != nil {
		return
	}

	// A client may have taken the place since the list was read, and Confluent Schema Registry would replace its version.
	t.occupant, t.err = target.version(ctx, t.at, true)
	if t.occupant != nil || t.err != nil {
		return
	}
	t.id, t.err = target.register(ctx, t.at, t.original.ID, t.content)
	if t.err == nil {
		t.stored, t.err = target.version(ctx, t.at, true)
	}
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
		referent := c.source.versions[used.key()]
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

// noteResult checks what the target has made of an import.
func (i *importer) noteResult(ctx context.Context, sent *transfer) error {
	original := sent.original
	key := importOf(original)
	if sent.id != 0 && sent.id != original.ID {
		reason := fmt.Sprintf("version %d has ID %d, but the target has returned ID %d for it", original.Number, original.ID, sent.id)
		i.failures.add(key, Changed, reason)
		return nil
	}
	_, repeated := i.failures.get(key)
	if errorCode(sent.err) == sr.ErrOperationNotPermitted.Code && !repeated { // another route may have ended the mode
		i.failures.addTemporary(key, sent.err.Error())
		return nil
	}
	if sent.err != nil {
		return i.failures.note(key, sent.err)
	}
	if sent.stored == nil {
		reason := fmt.Sprintf("the target has accepted version %d, but does not return it", original.Number)
		if repeated {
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
	i.created[sent.at] = true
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
	key := deleteKey(found.copied.key())
	mayDelete := i.owns(original.Subject) || i.created[found.copied.key()]
	if !mayDelete || !i.failures.due(key) {
		return nil
	}

	err = i.client.softDelete(ctx, found.copied.key())
	if err == nil {
		deleted := *found.copied
		deleted.Deleted = new(true)
		i.target.put(&deleted)
	}
	return i.failures.note(key, err)
}
