package schemasync

import (
	"context"
	"fmt"
	"slices"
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
	ordered := i.inImportOrder()
	for _, original := range ordered {
		if !i.mayWrite() || i.misplaced != nil {
			return nil
		}
		if err := i.importIfMissing(ctx, original); err != nil {
			return err
		}
	}

	for _, original := range slices.Backward(ordered) { // a registry does not delete a version that a live one references
		if !i.mayWrite() {
			return nil
		}
		if err := i.deleteIfDeleted(ctx, original); err != nil {
			return err
		}
	}
	return nil
}

func (i *importer) importIfMissing(ctx context.Context, original *version) error {
	key := importOf(original)
	found, err := i.judge(ctx, original)
	if err != nil || found.state != Pending || !i.failures.due(key) {
		return err
	}
	content, missing, err := i.contentOf(ctx, original)
	if err != nil || missing != nil {
		return err
	}

	// The list may be outdated, and Confluent Schema Registry would replace a version that exists.
	occupant, err := i.client.version(ctx, found.free, true)
	if err != nil {
		return i.failures.record(key, err)
	}
	if occupant != nil {
		i.target.put(occupant)
		return nil
	}

	id, err := i.client.register(ctx, found.free, original.ID, content)
	if err != nil {
		return i.failures.record(key, err)
	}
	if id != original.ID {
		i.noteOtherID(original, found.free.subject, id)
		return nil
	}
	return i.readBack(ctx, original, found.free)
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

func (i *importer) readBack(ctx context.Context, original *version, at slot) error {
	key := importOf(original)
	stored, err := i.client.version(ctx, at, true)
	if err != nil {
		return i.failures.record(key, err)
	}
	if stored == nil {
		// Another instance of the registry may have responded, and may lag. The next round then finds the version.
		state := Pending
		if _, repeated := i.failures.get(key); repeated {
			state = Changed
		}
		i.failures.add(key, state, fmt.Sprintf("the target has accepted version %d, but does not return it", original.Number))
		return nil
	}

	i.target.put(stored)
	found, err := i.judge(ctx, original)
	if err != nil {
		return err
	}
	if found.copied == nil {
		i.failures.add(key, Changed, fmt.Sprintf("the target has stored another schema or ID for version %d", original.Number))
		return nil
	}
	i.imported++
	return i.failures.record(key, nil)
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
	return i.failures.record(key, err)
}
