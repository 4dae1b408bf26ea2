package route

import (
	"fmt"
	"strings"
)

// Range is the range of offsets from From up to, but not including, To.
type Range struct {
	From Offset `json:"from"`
	To   Offset `json:"to"`
}

// Shift is a range of source offsets whose mirrored records have other offsets on the target.
type Shift struct {
	Range

	// Inexact is true if the target offsets are unknown, so that they may also be identical.
	Inexact bool `json:"inexact,omitempty"`
}

// DescribeShifts returns a clause that names the newest of the ranges.
func DescribeShifts(shifts []Shift) string {
	const most = 5
	var names []string
	verb := "have"
	omitted := max(0, len(shifts)-most)
	for _, s := range shifts[omitted:] {
		names = append(names, fmt.Sprintf("%d to %d", s.From, s.To-1))
		if s.Inexact {
			verb = "may have"
		}
	}
	if omitted > 0 {
		names = append(names, fmt.Sprintf("and %d earlier ranges", omitted))
	}
	return fmt.Sprintf("the records at source offsets %s %s other offsets on the target", strings.Join(names, ", "), verb)
}

// Ranges lists ranges in ascending order. They are not empty, and they neither overlap nor touch.
type Ranges []Range

// With appends a range, like the built-in append. The range must not begin before the end of the list.
func (rs Ranges) With(r Range) Ranges {
	switch n := len(rs); {
	case r.From >= r.To:
	case n > 0 && rs[n-1].To == r.From:
		rs[n-1].To = r.To
	default:
		return append(rs, r)
	}
	return rs
}

// Count returns how many of the offsets from "from" up to "to" are in the list.
func (rs Ranges) Count(from, to Offset) (n Offset) {
	for i := 0; i < len(rs) && rs[i].From < to; i++ {
		n += max(0, min(rs[i].To, to)-max(rs[i].From, from))
	}
	return n
}

// Skip removes the ranges that end at or before an offset. It returns the first offset from there on that is in no range.
func (rs *Ranges) Skip(at Offset) Offset {
	for len(*rs) > 0 && (*rs)[0].To <= at {
		*rs = (*rs)[1:]
	}
	if len(*rs) == 0 {
		*rs = nil // frees the array
	} else if (*rs)[0].From <= at {
		return (*rs)[0].To
	}
	return at
}
