package queue

import (
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/causeway-mirror/causeway/internal/route"
)

// reader reads a log sequentially. It is not safe for concurrent use, but the log may grow and be trimmed while it
// reads.
type reader struct {
	log   *log
	alloc func(n int) ([]byte, Holder)

	in   bool // the reader is in the segment that starts at base
	base route.Offset
	off  int64        // byte position of the next frame
	next route.Offset // first offset of the next frame
	seen int64        // number of items in this segment before the next frame
	skip route.Offset // items that end at or before this offset are skipped

	items []Item // items of the last frame that were not returned yet
	hold  Holder // the buffer that contains items
}

// seek positions the reader at the item that contains the offset. If that item is corrupt, seek or the next read
// reports it.
func (r *reader) seek(offset route.Offset) error {
	r.close()
	s, ok := r.log.at(offset)
	if !ok {
		return io.EOF
	}
	r.enter(s)
	r.skip = offset
	file, err := os.Open(r.log.path(s.base))
	if errors.Is(err, os.ErrNotExist) {
		return nil // the next read reports the corruption
	}
	if err != nil {
		return err
	}
	defer file.Close()

	for r.next < offset && r.off < s.end {
		fr, err := readFrame(file, r.off, s.end, r.next)
		switch {
		case isCorrupt(err):
			return nil // the next read reports the corruption
		case err != nil:
			return err
		case fr.next > offset:
			return nil
		}
		r.pass(fr)
	}
	return nil
}

// enter moves to the start of a segment. It does not check the header again, because each frame has its own checksums.
func (r *reader) enter(s segment) {
	r.drop()
	r.in = true
	r.base = s.base
	r.off = int64(headerFixed + len(r.log.origin) + 4)
	r.next = s.base
	r.seen = 0
}

// skipRest skips the unreadable remainder of a segment and returns the lost range. Every reader gets the same range,
// even if the segment has grown since the corruption was detected.
func (r *reader) skipRest(s segment, reason error) *Corruption {
	s = r.log.markCorrupt(s, r.off)
	c := r.corruption(s.next, s.items-r.seen, reason)
	r.off = s.end
	r.next = s.next
	r.seen = s.items
	return c
}

func (r *reader) pass(fr frame) {
	r.off += fr.length()
	r.next = fr.next
	r.seen += int64(fr.items)
}

// read returns the next item, with a reference that the caller must release. It returns io.EOF if there is no item yet.
// After a *Corruption, the reader continues after the corrupt range. After an I/O error, its position is unchanged.
func (r *reader) read() (Item, error) {
	for {
		for len(r.items) > 0 {
			item := r.items[0]
			r.items = r.items[1:]
			if item.Next <= r.skip {
				continue
			}
			item.Hold = r.hold
			item.retain()
			if len(r.items) == 0 {
				r.drop() // free the buffer first, because the next read may need that memory
			}
			return item, nil
		}
		r.drop()
		if err := r.load(); err != nil {
			return Item{}, err
		}
	}
}

// load reads the next frame.
func (r *reader) load() error {
	if !r.in {
		return io.EOF
	}
	seg, following := r.log.from(r.base)
	switch {
	case seg != nil && r.off < seg.end: // if seg is nil, the segment was deleted because all of its items were already read
	case following != nil:
		return r.advance(*following)
	default:
		return io.EOF
	}

	file, err := os.Open(r.log.path(seg.base))
	if errors.Is(err, os.ErrNotExist) {
		return r.skipRest(*seg, err)
	}
	if err != nil {
		return err
	}
	defer file.Close()

	fr, err := readFrame(file, r.off, seg.end, r.next)
	if err != nil {
		if !isCorrupt(err) {
			return err
		}
		return r.skipRest(*seg, err) // the start of the next frame is unknown
	}

	body, hold := r.alloc(int(fr.size))
	items, err := readBody(file, r.off, fr, body)
	if err != nil {
		Item{Hold: hold}.release()
	}
	switch {
	case errors.Is(err, errTruncated):
		return r.skipRest(*seg, err)
	case isCorrupt(err):
		r.log.markCorrupt(*seg, r.off)
		c := r.corruption(fr.next, int64(fr.items), err)
		r.pass(fr)
		return c
	case err != nil:
		return fmt.Errorf("read %s: %w", file.Name(), err)
	}

	r.items = items
	r.hold = hold
	r.pass(fr)
	return nil
}

// advance moves from the end of a segment to the following segment, and reports any offsets that are missing between
// them.
func (r *reader) advance(following segment) error {
	if r.next < following.base {
		missing := r.corruption(following.base, 0, errFrameHeader)
		r.enter(following)
		return missing
	}
	r.enter(following)
	return r.load()
}

// offset returns the first offset of the next item.
func (r *reader) offset() route.Offset {
	switch {
	case !r.in:
		return route.NoOffset
	case len(r.items) > 0:
		return r.items[0].First
	default:
		return r.next
	}
}

// remaining returns the number of readable items from the reader's position on, and closes the reader.
func (r *reader) remaining() int64 {
	n := r.log.itemsFrom(r.base) - r.seen
	if r.next < r.skip && r.load() == nil {
		for _, item := range r.items {
			if item.Next <= r.skip {
				n--
			}
		}
	}
	r.close()
	return n
}

// corruption describes a corrupt offset range that starts at the reader's position and ends at the given offset.
func (r *reader) corruption(next route.Offset, items int64, reason error) *Corruption {
	return &Corruption{
		Path:   r.log.path(r.base),
		Bytes:  r.off,
		First:  max(r.next, r.skip),
		Next:   next,
		Reason: reason.Error(),
		items:  items,
	}
}

// drop releases the buffer of the frame that was read last.
func (r *reader) drop() {
	Item{Hold: r.hold}.release()
	r.items = nil
	r.hold = nil
}

// close leaves the current segment.
func (r *reader) close() {
	r.drop()
	r.in = false
}
