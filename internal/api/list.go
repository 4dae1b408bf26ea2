package api

import (
	"cmp"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/causeway-mirror/causeway/internal/status"
)

const (
	defaultLimit = 100
	maxLimit     = 100_000 // high enough to fetch all items in one page, because every page request rebuilds the list
)

// page holds the pagination, sort and filter parameters of a list request.
type page struct {
	limit      int
	after      string
	sort       string
	descending bool
	filter     string
}

func parsePage(q url.Values) (page, error) {
	p := page{limit: defaultLimit, after: q.Get("after"), filter: strings.ToLower(q.Get("filter"))}
	p.sort, p.descending = strings.CutPrefix(q.Get("sort"), "-")
	if text := q.Get("limit"); text != "" {
		n, err := strconv.Atoi(text)
		if err != nil || n < 1 || n > maxLimit {
			return p, fmt.Errorf("query parameter limit %q: must be a number from 1 to %d", text, maxLimit)
		}
		p.limit = n
	}
	return p, rejectRepeated(q)
}

// rejectRepeated returns an error if a query parameter occurs more than once, which would be ambiguous.
func rejectRepeated(q url.Values) error {
	for name, values := range q {
		if len(values) > 1 {
			return fmt.Errorf("query parameter %s occurs %d times; it is allowed only once", name, len(values))
		}
	}
	return nil
}

// lister defines how items of one type are identified, filtered and sorted.
type lister[T any] struct {
	key   func(*T) string              // unique key, which defines the default order
	text  func(*T) []string            // the fields that the filter searches
	sorts map[string]func(a, b *T) int // comparison functions, keyed by JSON field name
}

// list returns one page of items. The filter is a case-insensitive substring match on the fields that l.text returns.
func (l lister[T]) list(items []T, p page) (List[T], error) {
	order := func(_, _ *T) int { return 0 }
	if p.sort != "" {
		var known bool
		order, known = l.sorts[p.sort]
		if !known {
			return List[T]{}, fmt.Errorf("query parameter sort %q: must be one of %s", p.sort, strings.Join(l.sortNames(), ", "))
		}
	}
	matching := make([]keyed[T], 0, len(items))
	for i := range items {
		if item := &items[i]; l.matches(item, p.filter) {
			matching = append(matching, keyed[T]{item, l.key(item)})
		}
	}
	slices.SortStableFunc(matching, func(a, b keyed[T]) int {
		c := order(a.item, b.item)
		if p.descending {
			c = -c
		}
		return cmp.Or(c, cmp.Compare(a.key, b.key))
	})
	rest, err := after(matching, p)
	if err != nil {
		return List[T]{}, err
	}
	n := min(p.limit, len(rest))
	out := List[T]{Items: make([]T, n)}
	for i, k := range rest[:n] {
		out.Items[i] = *k.item
	}
	if n < len(rest) {
		out.Next = rest[n-1].key
	}
	return out, nil
}

// keyed caches the key of an item, so that sorting does not rebuild the key for every comparison.
type keyed[T any] struct {
	item *T
	key  string
}

// after returns the items that follow the last item of the previous page (p.after). With the default sort order, this
// works even if that item has been removed in the meantime.
func after[T any](items []keyed[T], p page) ([]keyed[T], error) {
	if p.after == "" {
		return items, nil
	}
	if p.sort == "" {
		return slices.DeleteFunc(items, func(k keyed[T]) bool { return k.key <= p.after }), nil
	}
	at := slices.IndexFunc(items, func(k keyed[T]) bool { return k.key == p.after })
	if at < 0 {
		return nil, fmt.Errorf("query parameter after %q: the item is not in the list; start again from the first page", p.after)
	}
	return items[at+1:], nil
}

func (l lister[T]) matches(item *T, filter string) bool {
	if filter == "" {
		return true
	}
	return slices.ContainsFunc(l.text(item), func(s string) bool { return strings.Contains(strings.ToLower(s), filter) })
}

func (l lister[T]) sortNames() []string { return slices.Sorted(maps.Keys(l.sorts)) }

func topicLister() lister[Topic] {
	return lister[Topic]{
		key: func(t *Topic) string { return t.Topic },
		text: func(t *Topic) []string {
			fields := []string{t.Topic, t.TargetTopic}
			for state := range t.States {
				fields = append(fields, string(state))
			}
			return fields
		},
		sorts: map[string]func(a, b *Topic) int{
			"topic":                  func(a, b *Topic) int { return cmp.Compare(a.Topic, b.Topic) },
			"lag_records":            func(a, b *Topic) int { return cmp.Compare(a.LagRecords, b.LagRecords) },
			"lag_seconds":            func(a, b *Topic) int { return cmp.Compare(a.LagSeconds, b.LagSeconds) },
			"recovery_point_seconds": func(a, b *Topic) int { return compareRecoveryPoints(a.RecoveryPointSeconds, b.RecoveryPointSeconds) },
			"records_per_second":     func(a, b *Topic) int { return cmp.Compare(a.RecordsPerSecond, b.RecordsPerSecond) },
			"bytes_per_second":       func(a, b *Topic) int { return cmp.Compare(a.BytesPerSecond, b.BytesPerSecond) },
		},
	}
}

func partitionLister() lister[status.Partition] {
	return lister[status.Partition]{
		// The numbers are zero-padded so that the pagination keys sort numerically.
		key: func(p *status.Partition) string {
			return p.Topic + "/" + strconv.FormatInt(1e10+int64(p.Partition), 10)[1:]
		},
		text: func(p *status.Partition) []string {
			return []string{p.Source().String(), p.TargetTopic, string(p.State)}
		},
		sorts: map[string]func(a, b *status.Partition) int{
			"topic":       func(a, b *status.Partition) int { return cmp.Compare(a.Topic, b.Topic) },
			"state":       func(a, b *status.Partition) int { return cmp.Compare(a.State, b.State) },
			"lag_records": func(a, b *status.Partition) int { return cmp.Compare(a.LagRecords, b.LagRecords) },
			"lag_bytes":   func(a, b *status.Partition) int { return cmp.Compare(a.LagBytes, b.LagBytes) },
			"lag_seconds": func(a, b *status.Partition) int { return cmp.Compare(a.LagSeconds, b.LagSeconds) },
			"recovery_point_seconds": func(a, b *status.Partition) int {
				return compareRecoveryPoints(a.RecoveryPointSeconds, b.RecoveryPointSeconds)
			},
			"records_per_second": func(a, b *status.Partition) int { return cmp.Compare(a.RecordsPerSecond, b.RecordsPerSecond) },
			"bytes_per_second":   func(a, b *status.Partition) int { return cmp.Compare(a.BytesPerSecond, b.BytesPerSecond) },
		},
	}
}

func excludedLister() lister[status.Excluded] {
	return lister[status.Excluded]{
		key:  func(e *status.Excluded) string { return e.Topic },
		text: func(e *status.Excluded) []string { return []string{e.Topic, e.Reason} },
		sorts: map[string]func(a, b *status.Excluded) int{
			"topic":  func(a, b *status.Excluded) int { return cmp.Compare(a.Topic, b.Topic) },
			"reason": func(a, b *status.Excluded) int { return cmp.Compare(a.Reason, b.Reason) },
		},
	}
}

// compareRecoveryPoints sorts an unknown recovery point after all others.
func compareRecoveryPoints(a, b float64) int {
	if a < 0 || b < 0 {
		return cmp.Compare(b, a)
	}
	return cmp.Compare(a, b)
}
