package queue

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/causeway-mirror/causeway/internal/route"
)

// A segment consists of a header and frames, one frame per transaction. docs/development/formats.md shows both layouts.
// Numbers are big-endian, and checksums are CRC-32C.
const (
	magic       = "CWSPILL\n"
	version     = 1
	headerFixed = 20 // magic, version, origin length, base offset; followed by the origin and a checksum
	frameFixed  = 32 // item count, body size, first offset, next offset, body checksum, header checksum
	indexEntry  = 12 // size of one index entry, which holds the offset after an item and the item's size
	maxFrame    = 1 << 30
	suffix      = ".spill"
)

//nolint:gochecknoglobals // a table that is never written
var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func sum(b []byte) uint32 { return crc32.Checksum(b, castagnoli) }

// segment is one file of a log.
type segment struct {
	base    route.Offset // offset of the first item; also the file name
	next    route.Offset // offset after the last readable item
	items   int64        // number of readable items
	end     int64        // byte position after the last readable frame
	corrupt bool         // the file is moved to the set-aside directory instead of being deleted
}

// segmentName returns the file name of a segment. The names sort in offset order.
func segmentName(base route.Offset) string { return fmt.Sprintf("%020d%s", int64(base), suffix) }

// segmentBase parses a segment's file name. It returns false for other files.
func segmentBase(name string) (route.Offset, bool) {
	digits, ok := strings.CutSuffix(name, suffix)
	n, err := strconv.ParseInt(digits, 10, 64)
	return route.Offset(n), ok && err == nil && n >= 0 && segmentName(route.Offset(n)) == name
}

// encodeHeader returns the header of a segment.
func encodeHeader(origin string, base route.Offset) []byte {
	b := []byte(magic)
	b = binary.BigEndian.AppendUint16(b, version)
	b = binary.BigEndian.AppendUint16(b, uint16(len(origin)))
	b = binary.BigEndian.AppendUint64(b, uint64(base))
	b = append(b, origin...)
	return binary.BigEndian.AppendUint32(b, sum(b))
}

var (
	errTruncated   = errors.New("the file is truncated")
	errHeader      = errors.New("invalid segment header")
	errOrigin      = errors.New("the spill file was written for a different source cluster or topic")
	errVersion     = errors.New("unsupported format version")
	errFrameHeader = errors.New("invalid frame header")
	errBody        = errors.New("checksum mismatch")
	errIndex       = errors.New("the spill file has inconsistent sizes or offsets")
)

// readHeader validates the header of a file of the given size and returns the header's length. It returns errTruncated,
// errHeader, errVersion, errOrigin or an I/O error.
func readHeader(file io.ReaderAt, size int64, origin string, base route.Offset) (int64, error) {
	want := encodeHeader(origin, base)
	if size < int64(len(want)) {
		started := make([]byte, size)
		if _, err := file.ReadAt(started, 0); err != nil {
			return 0, err
		}
		if bytes.HasPrefix(want, started) {
			return 0, errTruncated
		}
		return 0, errHeader
	}

	fixed := make([]byte, headerFixed)
	if _, err := file.ReadAt(fixed, 0); err != nil {
		return 0, err
	}
	if string(fixed[:len(magic)]) != magic {
		return 0, errHeader
	}
	if v := binary.BigEndian.Uint16(fixed[len(magic):]); v != version {
		return 0, fmt.Errorf("%w: the file has version %d, and only version %d is supported", errVersion, v, version)
	}

	length := headerFixed + int64(binary.BigEndian.Uint16(fixed[10:])) + 4
	if length > size {
		return 0, errHeader
	}
	head := make([]byte, length)
	if _, err := file.ReadAt(head, 0); err != nil {
		return 0, err
	}

	body := head[:length-4]
	switch {
	case sum(body) != binary.BigEndian.Uint32(head[length-4:]), route.Offset(binary.BigEndian.Uint64(head[12:])) != base:
		return 0, errHeader
	case !bytes.Equal(head, want):
		return 0, errOrigin
	}
	return length, nil
}

// frame is the header of a transaction on disk.
type frame struct {
	items       int
	size        int64 // size of the body in bytes
	first, next route.Offset
	sum         uint32 // checksum of the body
}

func (f frame) length() int64 { return frameFixed + f.size }

// appendFrame encodes one or more contiguous items as a frame. It returns ErrTooLarge if they exceed maxFrame.
func appendFrame(buf []byte, items []Item) ([]byte, error) {
	size := int64(len(items)) * indexEntry
	for _, i := range items {
		size += int64(len(i.Data))
	}
	if size > maxFrame {
		return nil, fmt.Errorf("%w: %d bytes, and the limit is %d", ErrTooLarge, size, maxFrame)
	}

	start := len(buf)
	buf = slices.Grow(buf, int(frameFixed+size))[:start+frameFixed]
	for _, i := range items {
		buf = binary.BigEndian.AppendUint64(buf, uint64(i.Next))
		buf = binary.BigEndian.AppendUint32(buf, uint32(len(i.Data)))
	}

	for _, i := range items {
		buf = append(buf, i.Data...)
	}
	head := buf[start:start:len(buf)]
	head = binary.BigEndian.AppendUint32(head, uint32(len(items)))
	head = binary.BigEndian.AppendUint32(head, uint32(size))
	head = binary.BigEndian.AppendUint64(head, uint64(items[0].First))
	head = binary.BigEndian.AppendUint64(head, uint64(items[len(items)-1].Next))
	head = binary.BigEndian.AppendUint32(head, sum(buf[start+frameFixed:]))
	binary.BigEndian.AppendUint32(head, sum(head))
	return buf, nil
}

// readFrame reads the frame header at the given byte position. The argument end is the size of the file. The argument
// first is the log offset at which the frame must start. It returns errTruncated, errFrameHeader or an I/O error.
func readFrame(f io.ReaderAt, at, end int64, first route.Offset) (frame, error) {
	if end-at < frameFixed {
		return frame{}, errTruncated
	}
	var head [frameFixed]byte
	if _, err := f.ReadAt(head[:], at); errors.Is(err, io.EOF) {
		return frame{}, errTruncated // the file has shrunk
	} else if err != nil {
		return frame{}, err
	}

	fr := frame{
		items: int(binary.BigEndian.Uint32(head[0:])),
		size:  int64(binary.BigEndian.Uint32(head[4:])),
		first: route.Offset(binary.BigEndian.Uint64(head[8:])),
		next:  route.Offset(binary.BigEndian.Uint64(head[16:])),
		sum:   binary.BigEndian.Uint32(head[24:]),
	}
	switch {
	case sum(head[:frameFixed-4]) != binary.BigEndian.Uint32(head[frameFixed-4:]):
		return frame{}, errFrameHeader
	case fr.first != first, fr.next <= fr.first, fr.items < 1, fr.size < int64(fr.items)*indexEntry, fr.size > maxFrame:
		return frame{}, errFrameHeader
	case fr.length() > end-at:
		return frame{}, errTruncated
	}
	return fr, nil
}

// readBody reads the items of the frame at the given byte position. The returned items point into the buffer "body",
// whose length must be fr.size. It returns errTruncated, errBody, errIndex or an I/O error.
func readBody(f io.ReaderAt, at int64, fr frame, body []byte) ([]Item, error) {
	if _, err := f.ReadAt(body, at+frameFixed); errors.Is(err, io.EOF) {
		return nil, errTruncated
	} else if err != nil {
		return nil, err
	}
	return parseBody(fr, body)
}

// parseBody validates a frame's body and returns its items, which point into body. It returns errBody or errIndex.
func parseBody(fr frame, body []byte) ([]Item, error) {
	if sum(body) != fr.sum {
		return nil, errBody
	}
	items := make([]Item, fr.items)
	index := body[:fr.items*indexEntry]
	data := body[fr.items*indexEntry:]
	first := fr.first
	for i := range items {
		next := route.Offset(binary.BigEndian.Uint64(index[i*indexEntry:]))
		size := int64(binary.BigEndian.Uint32(index[i*indexEntry+8:]))
		if next <= first || size > int64(len(data)) {
			return nil, errIndex
		}
		items[i] = Item{First: first, Next: next, Data: data[:size:size]}
		first = next
		data = data[size:]
	}
	if first != fr.next || len(data) > 0 {
		return nil, errIndex
	}
	return items, nil
}

// scanSegment reads the frame headers of a file and returns its readable part. The error is the reason why the scan
// stopped, and is nil at the end of the file. If the argument "bodies" is true, scanSegment also validates the frame
// bodies, and excludes corrupt frames at the end of the file.
func scanSegment(path, origin string, base route.Offset, bodies bool) (segment, error) {
	seg := segment{base: base, next: base}
	file, err := os.Open(path)
	if err != nil {
		return seg, err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return seg, err
	}
	if seg.end, err = readHeader(file, info.Size(), origin, base); err != nil {
		return seg, err
	}

	valid := seg
	for seg.end < info.Size() {
		fr, err := readFrame(file, seg.end, info.Size(), seg.next)
		if err != nil {
			return valid, err
		}
		ok := true
		if bodies {
			_, err := readBody(file, seg.end, fr, make([]byte, fr.size))
			if err != nil && !isCorrupt(err) {
				return valid, err
			}
			ok = err == nil
		}
		seg.end += fr.length()
		seg.next = fr.next
		seg.items += int64(fr.items)
		if ok {
			valid = seg
		}
	}

	if valid.end < seg.end {
		return valid, errBody
	}
	return valid, nil
}

// segments returns the base offsets of the segments in a directory, in ascending order.
func segments(dir string) ([]route.Offset, error) {
	entries, err := os.ReadDir(dir) // sorted by name
	if err != nil {
		return nil, err
	}
	var bases []route.Offset
	for _, e := range entries {
		if base, ok := segmentBase(e.Name()); ok && !e.IsDir() {
			bases = append(bases, base)
		}
	}
	return bases, nil
}

// dirBytes returns the total size of the files under a directory, or 0 if it does not exist.
func dirBytes(dir string) (int64, error) {
	total := int64(0)
	err := filepath.WalkDir(dir, func(_ string, e os.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		info, err := e.Info()
		if err == nil {
			total += info.Size()
		}
		return err
	})
	if errors.Is(err, os.ErrNotExist) {
		return 0, nil
	}
	return total, err
}
