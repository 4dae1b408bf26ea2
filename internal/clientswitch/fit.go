package clientswitch

import (
	"cmp"
	"encoding/json"
	"slices"
)

// usualSize exceeds the encoded size of an ordinary client. Fit omits clients instead of shortening all of them below
// this size.
const usualSize = 2 << 10

// Fit limits the size of a list of clients as JSON, and sorts the result by identity. It shortens the lists of the largest
// clients in place, and then omits clients. Each owner can use an equal share, so that a flood from one user or host does
// not displace the clients of another. Among the clients of one owner, the earlier rows are kept.
func Fit[Row any](rows []Row, limit int, clientOf func(*Row) *Client) (kept, omitted []Row) {
	var active, idle []*sized
	all := make([]sized, len(rows))
	for i := range rows {
		row := &all[i]
		*row = sized{row: &rows[i], client: clientOf(&rows[i])}
		row.shorten(limit)
		if row.client.Idle() {
			idle = append(idle, row)
		} else {
			active = append(active, row)
		}
	}
	limit -= len("[]")
	limit -= keepByOwner(active, limit-min(limit/8, totalSize(idle)))
	keepByOwner(idle, limit)

	for i := range rows {
		if all[i].kept {
			kept = append(kept, rows[i])
		} else {
			omitted = append(omitted, rows[i])
		}
	}
	slices.SortFunc(kept, func(a, b Row) int { return clientOf(&a).Identity().Compare(clientOf(&b).Identity()) })
	return kept, omitted
}

type sized struct {
	row    any
	client *Client
	size   int // with the comma
	kept   bool
}

func totalSize(rows []*sized) (total int) {
	for _, row := range rows {
		total += row.size
	}
	return total
}

// keepByOwner begins with the smallest owner, so that the larger ones get the unused shares. It returns the size of the
// kept rows.
func keepByOwner(rows []*sized, limit int) (used int) {
	var owners []Identity
	owned := map[Identity][]*sized{}
	sizes := map[Identity]int{}
	for _, row := range rows {
		owner := row.client.Identity().Owner()
		if owned[owner] == nil {
			owners = append(owners, owner)
		}
		owned[owner] = append(owned[owner], row)
		sizes[owner] += row.size
	}
	slices.SortStableFunc(owners, func(a, b Identity) int { return cmp.Compare(sizes[a], sizes[b]) })
	for i, owner := range owners {
		left := limit - used
		used += keep(owned[owner], max(left/(len(owners)-i), min(left, usualSize)))
	}
	return used
}

func keep(rows []*sized, limit int) (used int) {
	left := limit
	bySize := slices.SortedStableFunc(slices.Values(rows), func(a, b *sized) int { return cmp.Compare(a.size, b.size) })
	for i, row := range bySize {
		if share := max(left/(len(rows)-i), usualSize); row.size > share {
			row.shorten(share)
		}
		left -= row.size
	}
	for _, row := range rows {
		row.kept = used+row.size <= limit
		if row.kept {
			used += row.size
		}
	}
	return used
}

// shorten halves the longest lists until the row fits, or each list has one entry. It sets the size.
func (s *sized) shorten(limit int) {
	c := s.client
	for {
		longest := max(len(c.Produces), len(c.Consumes), len(c.ProducerIDs), len(c.TransactionalIDs), len(c.Members),
			len(c.Commits), len(c.Requests), len(c.Closed))
		s.size = c.textSize()
		if s.size <= limit || longest <= 1 { // JSON can be six times as large as the text, so a row that cannot fit is not encoded
			encoded, _ := json.Marshal(s.row) // it has only strings, numbers and lists
			s.size = len(encoded) + 1
		}
		if s.size <= limit || longest <= 1 {
			return
		}

		c.Incomplete = true
		for _, names := range []*[]string{&c.Produces, &c.Consumes, &c.TransactionalIDs, &c.Commits, &c.Closed} {
			*names = first(*names, longest/2)
		}
		c.ProducerIDs = first(c.ProducerIDs, longest/2)
		c.Members = first(c.Members, longest/2)
		c.Requests = first(c.Requests, longest/2)
	}
}

func (c *Client) textSize() (size int) {
	for _, names := range [][]string{c.Produces, c.Consumes, c.TransactionalIDs, c.Commits, c.Closed} {
		for _, name := range names {
			size += len(name)
		}
	}
	for _, member := range c.Members {
		size += len(member.Group) + len(member.ID) + len(member.ClientID)
	}
	return size
}

func first[T any](items []T, n int) []T { return slices.Clone(items[:min(n, len(items))]) }
