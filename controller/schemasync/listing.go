package schemasync

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"sync"

	"golang.org/x/sync/errgroup"
)

// parallelRequests limits the requests that one round sends to a registry at the same time.
const parallelRequests = 8

// lister reads all versions of a registry. One goroutine at a time may use it.
//
// The products differ in what GET /schemas returns. Only Confluent Schema Registry flags the soft-deleted versions, and
// includes the metadata and the rules. For the others, the list is only an index, and the lister reads each version once.
type lister struct {
	client   *client
	maxBytes int64 // limits the memory of the result, unless it is noLimit

	mu sync.Mutex // guards known
	// known has the versions that were read singly. It outlasts a failed read, so that a large registry is read in the end.
	known map[versionKey]readVersion
}

// readVersion is a version, with the entry that the list had for it when it was read.
type readVersion struct {
	version *version
	listed  *version
}

func newLister(c *client, maxBytes int64) *lister {
	return &lister{client: c, maxBytes: maxBytes, known: map[versionKey]readVersion{}}
}

func (l *lister) newReadSize() *readSize { return &readSize{client: l.client, limit: l.maxBytes} }

// index has what the lists say about each version. If the registry cannot list its schemas, an entry has only its place.
// Deleted is also true for a version that was registered between two requests.
type index map[versionKey]*version

// read returns the content of the registry.
func (l *lister) read(ctx context.Context) (*snapshot, error) { return l.readWith(ctx, l.readSingly) }

// readIDs is like read, but the versions may have only their places and IDs. It needs only a few requests, so that a failover
// does not wait for a large registry.
func (l *lister) readIDs(ctx context.Context) (*snapshot, error) {
	return l.readWith(ctx, func(_ context.Context, listed index) (map[versionKey]*version, error) { return listed, nil })
}

// resolver turns an index with IDs into versions.
type resolver func(context.Context, index) (map[versionKey]*version, error)

func (l *lister) readWith(ctx context.Context, resolve resolver) (*snapshot, error) {
	mode, err := l.client.mode(ctx)
	if err != nil {
		return nil, err
	}
	versions, err := l.readVersions(ctx, resolve)
	if err != nil {
		return nil, err
	}

	read := newSnapshot(mode)
	for _, v := range versions {
		read.put(v)
	}
	return read, nil
}

func (l *lister) readVersions(ctx context.Context, resolve resolver) (map[versionKey]*version, error) {
	all, err := l.list(ctx, true)
	if unsupported(err) {
		return l.readBySubject(ctx)
	}
	if err != nil || flagsDeletions(all) {
		return all, err
	}

	// A soft-deleted version is in only one of the two lists. AxonOps lists it with the parameter, and Karapace without.
	others, err := l.list(ctx, false)
	if err != nil {
		return nil, err
	}
	listed := index(maps.Clone(all))
	maps.Copy(listed, others)
	for at, v := range listed {
		v.Deleted = new(all[at] == nil || others[at] == nil)
	}
	return resolve(ctx, listed)
}

func flagsDeletions(listed map[versionKey]*version) bool {
	for _, v := range listed {
		if v.Deleted == nil {
			return false
		}
	}
	return len(listed) > 0
}

// list returns the result of GET /schemas.
//
// A short page does not end the list, because Confluent Schema Registry silently limits a page. The requests have no
// limit of their own, because the order of AxonOps changes between two requests, so that its pages would omit versions.
// Karapace ignores the offset, and repeats its only page.
func (l *lister) list(ctx context.Context, deleted bool) (map[versionKey]*version, error) {
	all := map[versionKey]*version{}
	size := l.newReadSize()
	query := withDeleted(deleted)
	for offset := 0; ; {
		var page []version
		if err := l.client.get(ctx, "/schemas", query, &page); err != nil {
			return nil, err
		}

		before := len(all)
		for i := range page {
			listed := &page[i]
			l.client.localize(listed)
			if all[listed.key()] != nil {
				continue
			}
			if err := size.keep(listed); err != nil {
				return nil, err
			}
			all[listed.key()] = listed
		}
		if len(all) == before {
			return all, nil
		}
		offset += len(page)
		query.Set("offset", strconv.Itoa(offset))
	}
}

// readBySubject reads a registry that cannot list its schemas. Nothing shows that a version is unchanged, so it reads all
// of them.
func (l *lister) readBySubject(ctx context.Context) (map[versionKey]*version, error) {
	var subjects []string
	if err := l.client.get(ctx, "/subjects", withDeleted(true), &subjects); err != nil {
		return nil, err
	}

	for i, subject := range subjects {
		subjects[i] = l.client.localName(subject)
	}
	subjects = slices.DeleteFunc(subjects, inOtherContext)

	numbers := make([][]int, len(subjects))
	err := inParallel(ctx, len(subjects), func(ctx context.Context, i int) error {
		err := l.client.get(ctx, versionsPath(subjects[i]), withDeleted(true), &numbers[i])
		if notFound(err) { // it was deleted in the meantime
			return nil
		}
		return err
	})
	if err != nil {
		return nil, err
	}

	listed := index{}
	for i, subject := range subjects {
		for _, number := range numbers[i] {
			listed[versionKey{subject, number}] = &version{Subject: subject, Number: number}
		}
	}
	return l.readSingly(ctx, listed)
}

// readSingly returns the versions of an index. It reads those that are new, or whose entries have changed.
func (l *lister) readSingly(ctx context.Context, listed index) (map[versionKey]*version, error) {
	maps.DeleteFunc(l.known, func(at versionKey, last readVersion) bool { return !last.matches(listed[at]) })
	unknown := slices.DeleteFunc(slices.Collect(maps.Keys(listed)), func(at versionKey) bool { return l.known[at].version != nil })

	size := l.newReadSize()
	err := inParallel(ctx, len(unknown), func(ctx context.Context, i int) error {
		entry := listed[unknown[i]]
		v, err := l.client.completeVersion(ctx, entry)
		if err != nil {
			return err
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		if err = size.keep(v); err != nil {
			return err
		}
		l.known[entry.key()] = readVersion{v, entry}
		return nil
	})

	versions := make(map[versionKey]*version, len(l.known))
	for at, last := range l.known {
		versions[at] = last.version
	}
	return versions, err
}

// matches reports whether a new entry of the list shows that the version has not changed.
func (r readVersion) matches(entry *version) bool {
	return entry != nil && entry.ID == r.version.ID && entry.deleted() == r.version.deleted() && entry.Text == r.listed.Text
}

// completeVersion reads the version for an entry of a list, and sets Deleted.
func (c *client) completeVersion(ctx context.Context, entry *version) (*version, error) {
	for _, deleted := range []bool{false, true} {
		v, err := c.version(ctx, entry.key(), deleted)
		if err != nil {
			return nil, err
		}
		if v != nil {
			v.Deleted = &deleted
			return v, nil
		}
	}

	// AxonOps does not find a subject whose name needs escaping. Records may still use the ID, so it must not be omitted.
	if entry.ID != 0 {
		return entry, nil
	}
	return nil, &requestError{client: c, request: "GET " + versionPath(entry.key()), err: errors.New("the listed version was not found")}
}

// inParallel calls do for 0 to n-1, and stops at the first error.
func inParallel(ctx context.Context, n int, do func(ctx context.Context, i int) error) error {
	group, limited := errgroup.WithContext(ctx)
	group.SetLimit(parallelRequests)
	for i := 0; i < n && limited.Err() == nil; i++ {
		group.Go(func() error { return do(limited, i) })
	}
	if err := group.Wait(); err != nil {
		return err
	}
	return ctx.Err()
}
