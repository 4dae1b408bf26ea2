package registrytest

import (
	"cmp"
	"slices"
	"strings"
)

// anyContext selects all contexts in a listFilter.
const anyContext = "*"

// listFilter selects the versions in a list.
type listFilter struct {
	prefix         subjectName
	includeDeleted bool
	// reverseEqualIDs reverses each run of versions that share an ID.
	reverseEqualIDs bool
}

func (f listFilter) matches(stored *entry) bool {
	inContext := f.prefix.context == anyContext || f.prefix.context == stored.subject.context
	return inContext && strings.HasPrefix(stored.subject.name, f.prefix.name) && stored.visible(f.includeDeleted)
}

// versionList keeps all versions in the order of GET /schemas.
type versionList struct {
	order   ListOrder
	entries []*entry
	// filtered caches results until the next change, so that each page does not scan all versions again.
	filtered map[listFilter][]*entry
}

func (l *versionList) compare(a, b *entry) int {
	switch l.order {
	case OrderByID:
		return cmp.Or(cmp.Compare(a.id, b.id), compareSubjects(a, b))
	case OrderByCreation:
		return cmp.Or(cmp.Compare(a.subjectSequence, b.subjectSequence), compareVersions(a, b))
	default:
		return compareSubjects(a, b)
	}
}

func (l *versionList) insert(added *entry) {
	l.entries = insertSorted(l.entries, added, l.compare)
	l.invalidate()
}

func (l *versionList) remove(removed *entry) {
	l.entries = removeSorted(l.entries, removed, l.compare)
	l.invalidate()
}

func (l *versionList) invalidate() {
	l.filtered = nil
}

// matching returns the versions that match a filter. The caller must not modify the slice.
// Later changes to the list do not affect the slice.
func (l *versionList) matching(filter listFilter) []*entry {
	if cached, ok := l.filtered[filter]; ok {
		return cached
	}

	var result []*entry
	for _, stored := range l.entries {
		if filter.matches(stored) {
			result = append(result, stored)
		}
	}
	if filter.reverseEqualIDs {
		reverseEqualIDs(result)
	}

	if l.filtered == nil {
		l.filtered = map[listFilter][]*entry{}
	}
	l.filtered[filter] = result
	return result
}

func reverseEqualIDs(entries []*entry) {
	for start := 0; start < len(entries); {
		end := start + 1
		for end < len(entries) && entries[end].id == entries[start].id {
			end++
		}
		slices.Reverse(entries[start:end])
		start = end
	}
}
