package queue

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"

	"github.com/causeway-mirror/causeway/internal/route"
)

// log is the segment files of one partition. Only one goroutine may append at a time. Others may read, sync and trim
// concurrently. A file is open only during one read, write or sync, because a worker can have more partitions than the
// process may open files.
type log struct {
	dir, origin string
	disk        *disk

	mu          sync.Mutex
	segments    []segment            // oldest first; appends go to the last one if it is appendable and not corrupt
	appendable  bool                 // this log has created the last segment; if false, the next append starts a new segment
	appending   bool                 // an append is writing to the last segment without holding mu, so trim must keep it
	unsynced    []route.Offset       // the segments that were written since the last sync
	newNames    bool                 // the directory has new entries since the last sync
	written     route.Offset         // offset after the last append
	safe        route.Offset         // offset up to which the files are synced
	syncing     sync.Mutex           // serializes syncs; locked before mu
	corruptions map[location]segment // maps each corrupt location to the segment's metadata at the time of detection
	broken      error                // a write or sync failed and left the file contents unknown
}

// location is a byte position in a segment.
type location struct {
	base route.Offset
	off  int64
}

// openResult holds the problems that openLog found.
type openResult struct {
	corrupt []Corruption // corrupt ranges at the end of the log; their end offset (Next) is unknown, so it is route.NoOffset
	foreign error        // why the whole log is unusable; nil if it is usable
}

// openLog opens the segments in a directory. It truncates an incomplete write that a crash left at the end. If the end
// is corrupt, it copies the segment to the set-aside directory first.
func openLog(dir, origin string, d *disk) (*log, openResult, error) {
	diskLog := &log{
		dir:         dir,
		origin:      origin,
		disk:        d,
		written:     route.NoOffset,
		safe:        route.NoOffset,
		corruptions: map[location]segment{},
	}
	var found openResult
	bases, err := segments(dir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, found, err
	}

	foreign := 0
	for i, base := range bases {
		last := i == len(bases)-1
		seg, reason := scanSegment(diskLog.path(base), origin, base, last)
		switch {
		case reason == nil:
		case !isCorrupt(reason):
			return nil, found, fmt.Errorf("read %s: %w", diskLog.path(base), reason)
		case foreign == i && (errors.Is(reason, errOrigin) || errors.Is(reason, errVersion)):
			// After a valid segment, these errors mean corruption.
			foreign++
			found.foreign = fmt.Errorf("%s: %w", segmentName(base), reason)
			seg.corrupt = true
		case last:
			if err := diskLog.truncateTail(seg, reason, &found); err != nil {
				return nil, found, err
			}
		default:
			seg.corrupt = true
		}
		diskLog.segments = append(diskLog.segments, seg)
	}

	if foreign < len(bases) {
		found.foreign = nil
	}
	if err := diskLog.dropEmptyTail(&found); err != nil {
		return nil, found, err
	}
	if n := len(diskLog.segments); n > 0 {
		diskLog.written = diskLog.segments[n-1].next
		diskLog.safe = diskLog.written
	}
	for i := 1; i < len(diskLog.segments); i++ {
		if diskLog.segments[i-1].next > diskLog.segments[i].base {
			found.foreign = fmt.Errorf("%s: %w", segmentName(diskLog.segments[i].base), errIndex)
		}
	}
	return diskLog, found, nil
}

// isCorrupt reports whether err is caused by the file's contents rather than by an I/O error.
func isCorrupt(err error) bool {
	causes := []error{errTruncated, errHeader, errOrigin, errVersion, errFrameHeader, errBody, errIndex}
	return slices.ContainsFunc(causes, func(e error) bool { return errors.Is(err, e) })
}

// truncateTail truncates the last segment after its last readable frame.
func (l *log) truncateTail(seg segment, reason error, found *openResult) error {
	path := l.path(seg.base)
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	if !errors.Is(reason, errTruncated) {
		found.corrupt = append(found.corrupt, Corruption{
			Path:   path,
			Bytes:  seg.end,
			First:  seg.next,
			Next:   route.NoOffset,
			Reason: reason.Error(),
		})
		if err := l.disk.copyAside(path); err != nil {
			return err
		}
	}
	if err := os.Truncate(path, seg.end); err != nil {
		return err
	}
	l.disk.free(info.Size() - seg.end)
	return l.disk.syncPath(path)
}

// dropEmptyTail removes the last segment if it has no items. Its header may be incomplete, and the next append creates
// it again.
func (l *log) dropEmptyTail(found *openResult) error {
	n := len(l.segments)
	if n == 0 || l.segments[n-1].items > 0 || l.segments[n-1].corrupt {
		return nil
	}
	err := os.Remove(l.path(l.segments[n-1].base))
	l.disk.free(l.segments[n-1].end)
	l.segments = l.segments[:n-1]
	if n > 1 && l.segments[n-2].corrupt {
		// Report the corruption here, because readers do not detect it at the end of the log.
		s := l.segments[n-2]
		found.corrupt = append(found.corrupt, Corruption{
			Path:   l.path(s.base),
			Bytes:  s.end,
			First:  s.next,
			Next:   route.NoOffset,
			Reason: errFrameHeader.Error(),
		})
	}
	return err
}

func (l *log) path(base route.Offset) string { return filepath.Join(l.dir, segmentName(base)) }

// append writes one transaction. It returns ErrFull, and writes nothing, if there is no space. It may also return
// ErrTooLarge or an I/O error.
func (l *log) append(items []Item, segmentBytes int64) error {
	scratch, _ := l.disk.scratch.Get().(*[]byte) // the pool holds no other type
	defer l.disk.scratch.Put(scratch)
	buf, err := appendFrame((*scratch)[:0], items)
	if err != nil {
		return err
	}
	*scratch = buf
	first := items[0].First
	next := items[len(items)-1].Next

	l.mu.Lock()
	broken := l.broken
	var last segment
	if n := len(l.segments); n > 0 {
		last = l.segments[n-1]
	}
	end := last.end + int64(len(buf))
	fits := l.appendable && !last.corrupt && l.written == first && end <= segmentBytes
	l.appending = fits && broken == nil
	l.mu.Unlock()

	if broken != nil {
		return broken
	}
	if !fits {
		return l.startSegment(buf, items)
	}

	err = l.write(last.base, 0, buf, last.end)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.appending = false
	if err != nil {
		return err
	}

	s := &l.segments[len(l.segments)-1]
	s.end = end
	s.next = next
	s.items += int64(len(items))
	l.written = next
	l.dirtyLocked(last.base)
	return nil
}

// startSegment writes a frame to a new segment.
func (l *log) startSegment(buf []byte, items []Item) error {
	base := items[0].First
	next := items[len(items)-1].Next
	if err := os.MkdirAll(l.dir, 0o700); err != nil {
		return wrapFull(err)
	}

	head := encodeHeader(l.origin, base)
	if err := l.write(base, os.O_CREATE|os.O_TRUNC, append(head, buf...), 0); err != nil {
		return errors.Join(err, removeIfExists(l.path(base)))
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	l.appendable = true
	l.newNames = true
	l.written = next
	l.segments = append(l.segments, segment{
		base:  base,
		next:  next,
		items: int64(len(items)),
		end:   int64(len(head) + len(buf)),
	})
	l.dirtyLocked(base)
	return nil
}

func (l *log) dirtyLocked(base route.Offset) {
	if !slices.Contains(l.unsynced, base) {
		l.unsynced = append(l.unsynced, base)
	}
}

// write opens a segment with additional flags, and writes b at a byte position. After an error it truncates the file to
// its previous size.
func (l *log) write(base route.Offset, flags int, b []byte, at int64) error {
	if !l.disk.space.TryReserve(int64(len(b))) {
		return l.disk.full()
	}
	f, err := os.OpenFile(l.path(base), os.O_WRONLY|flags, 0o600)
	if err != nil {
		l.disk.free(int64(len(b)))
		return wrapFull(err)
	}

	_, err = l.disk.writeAt(f, b, at)
	err = errors.Join(err, f.Close()) // a network file system can report a failed write only now
	if err == nil {
		return nil
	}
	l.disk.free(int64(len(b)))
	if cut := os.Truncate(f.Name(), at); cut != nil {
		l.mu.Lock()
		l.broken = fmt.Errorf("truncate the file after a failed write: %w", cut)
		l.mu.Unlock()
	}
	return wrapFull(err)
}

// wrapFull wraps an out-of-space or quota error in ErrFull.
func wrapFull(err error) error {
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		return fmt.Errorf("%w: %w", ErrFull, err)
	}
	return err
}

// sync makes all earlier writes durable. After a failed fsync the kernel may have dropped the data, so the log rejects
// further appends.
func (l *log) sync() error {
	l.syncing.Lock()
	defer l.syncing.Unlock()
	l.mu.Lock()
	bases := l.unsynced
	names := l.newNames
	written := l.written
	l.unsynced = nil
	l.newNames = false
	l.mu.Unlock()

	var errs []error
	for _, base := range bases {
		err := l.disk.syncPath(l.path(base))
		if !errors.Is(err, os.ErrNotExist) { // trim has deleted the segment
			errs = append(errs, err)
		}
	}
	if names {
		errs = append(errs, l.disk.syncPath(l.dir), l.disk.syncPath(filepath.Dir(l.dir)))
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	if err := errors.Join(errs...); err != nil {
		l.broken = fmt.Errorf("sync %s: %w", l.dir, err)
		return l.broken
	}
	l.safe = max(l.safe, written)
	return nil
}

// trim removes the segments that end at or before an offset. It keeps a segment that an append is extending.
func (l *log) trim(at route.Offset) error {
	l.mu.Lock()
	n := 0
	for n < len(l.segments) && l.segments[n].next <= at && (n == len(l.segments)-1 || l.segments[n+1].base <= at) {
		n++
	}

	if l.appending {
		n = min(n, len(l.segments)-1)
	}
	gone := slices.Clone(l.segments[:n])
	l.segments = slices.Delete(l.segments, 0, n)
	l.appendable = l.appendable && len(l.segments) > 0
	l.mu.Unlock()

	var errs []error
	for _, s := range gone {
		var err error
		if s.corrupt {
			err = l.disk.moveAside(l.path(s.base))
		} else if err = os.Remove(l.path(s.base)); err == nil {
			l.disk.free(s.end)
		}
		if !errors.Is(err, os.ErrNotExist) { // the reader reports a file that was deleted externally
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// at returns the last segment that starts at or before an offset. If there is no such segment, it returns the first
// segment. It returns false if the log is empty.
func (l *log) at(p route.Offset) (segment, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range slices.Backward(l.segments) {
		if s.base <= p {
			return s, true
		}
	}
	if len(l.segments) == 0 {
		return segment{}, false
	}
	return l.segments[0], true
}

// from returns the segment with the given base offset, and the segment after it. Either result can be nil. Both
// segments are read under one lock. So if a following segment exists, the returned size of the first segment is final.
func (l *log) from(base route.Offset) (s, following *segment) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, t := range l.segments {
		if t.base == base {
			s = &t
		} else if t.base > base {
			return s, &t
		}
	}
	return s, nil
}

// itemsFrom returns the number of readable items in the segment with the given base offset and in all later segments.
func (l *log) itemsFrom(base route.Offset) int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := int64(0)
	for _, s := range l.segments {
		if s.base >= base {
			n += s.items
		}
	}
	return n
}

// markCorrupt records corruption at a byte position of a segment. No new append uses the segment, and trim
// moves it to the set-aside directory instead of deleting it. markCorrupt returns the segment's metadata as it was when
// this corruption was first detected. Data that was appended later is not affected by the corruption.
func (l *log) markCorrupt(s segment, off int64) segment {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range l.segments {
		if l.segments[i].base == s.base {
			l.segments[i].corrupt = true
		}
	}
	key := location{s.base, off}
	if _, known := l.corruptions[key]; !known {
		l.corruptions[key] = s
	}
	return l.corruptions[key]
}

// extent returns the range of offsets that the log covers, including any missing ranges. Both offsets are
// route.NoOffset if the log is empty.
func (l *log) extent() (first, next route.Offset) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.segments) == 0 {
		return route.NoOffset, route.NoOffset
	}
	return l.segments[0].base, l.segments[len(l.segments)-1].next
}

// stats returns the number of readable items, their size in bytes, and the end offset of the data that is synced to
// disk.
func (l *log) stats() (items, bytes int64, safe route.Offset) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range l.segments {
		items += s.items
		bytes += s.end
	}
	return items, bytes, l.safe
}

// close makes the log reject further appends. It waits for a sync that is in progress.
func (l *log) close() {
	l.syncing.Lock()
	defer l.syncing.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.unsynced = nil
	l.broken = ErrClosed
}
