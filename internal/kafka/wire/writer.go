package wire

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"math"
	"net"
	"syscall"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// writer holds one encoded request as a list of byte slices. The list alternates between header bytes, which are in a
// reused buffer, and the caller's record batches.
type writer struct {
	nc       net.Conn
	clientID string
	cork     *bufio.Writer // combines small writes into fewer TLS records; nil until a request needs it
	head     []byte
	cuts     []int    // byte offsets in the head buffer at which the batches are inserted
	pieces   [][]byte // backing array of the out field; kept for reuse, because WriteTo consumes that field
	out      net.Buffers
}

// corkBytes is the size of writer.cork.
const corkBytes = 64 << 10

func newWriter(nc net.Conn, clientID string) writer { return writer{nc: nc, clientID: clientID} }

// request encodes req for the next flush and returns its size in bytes.
func (w *writer) request(f *kmsg.RequestFormatter, req kmsg.Request, corr int32) int64 {
	w.head = f.AppendRequest(w.head[:0], req, corr)
	w.pieces = append(w.pieces[:0], w.head)
	return int64(len(w.head))
}

// produce encodes a Produce request for the next flush and returns its size in bytes. The frame is identical to kmsg's
// encoding, but the batches are not copied.
func (w *writer) produce(req *Produce, version int16, corr int32) (int64, error) {
	flexible := version >= 9
	buf := w.head[:0]
	buf = append(buf, 0, 0, 0, 0, 0, keyProduce) // the size is filled in below
	buf = binary.BigEndian.AppendUint16(buf, uint16(version))
	buf = binary.BigEndian.AppendUint32(buf, uint32(corr))
	buf = appendString(buf, w.clientID, false) // the client ID is never a compact string
	if flexible {
		buf = append(buf, 0, 0) // no tagged fields; null transactional ID
	} else {
		buf = append(buf, 0xff, 0xff)
	}

	buf = binary.BigEndian.AppendUint16(buf, acksAll)
	buf = binary.BigEndian.AppendUint32(buf, uint32(clampMillis(req.Timeout)))
	buf, w.cuts = appendTopics(buf, w.cuts[:0], req.Batches, flexible)
	w.head = buf
	total := int64(len(buf))
	w.pieces = w.pieces[:0]
	from := 0
	for i, cut := range w.cuts {
		records := req.Batches[i].Records
		total += int64(len(records))
		w.pieces = append(w.pieces, buf[from:cut], records)
		from = cut
	}

	if from < len(buf) {
		w.pieces = append(w.pieces, buf[from:])
	}
	if total-4 > math.MaxInt32 {
		w.reset()
		return 0, fmt.Errorf("invalid Produce request: %d bytes exceed the maximum frame size", total)
	}
	binary.BigEndian.PutUint32(buf, uint32(total-4))
	return total, nil
}

// appendTopics encodes the topics of a Produce request, except for the batches. It records in cuts the byte position
// where each batch must be inserted.
func appendTopics(buf []byte, cuts []int, batches []ProduceBatch, flexible bool) ([]byte, []int) {
	topics := 0
	for i := range batches {
		if i == 0 || batches[i].Topic != batches[i-1].Topic {
			topics++
		}
	}

	buf = appendLength(buf, topics, flexible)
	for i := 0; i < len(batches); {
		end := i + 1
		for end < len(batches) && batches[end].Topic == batches[i].Topic {
			end++
		}
		buf = appendString(buf, batches[i].Topic, flexible)
		buf = appendLength(buf, end-i, flexible)
		for ; i < end; i++ {
			buf = binary.BigEndian.AppendUint32(buf, uint32(batches[i].Partition))
			buf = appendLength(buf, len(batches[i].Records), flexible)
			cuts = append(cuts, len(buf))
			if flexible {
				buf = append(buf, 0) // the partition's tags
			}
		}
		if flexible {
			buf = append(buf, 0) // the topic's tags
		}
	}
	if flexible {
		buf = append(buf, 0) // the request's tags
	}
	return buf, cuts
}

// appendLength appends the length prefix of an array or a byte string.
func appendLength(b []byte, n int, flexible bool) []byte {
	if flexible {
		return binary.AppendUvarint(b, uint64(n)+1)
	}
	return binary.BigEndian.AppendUint32(b, uint32(n))
}

func appendString(b []byte, s string, flexible bool) []byte {
	if flexible {
		b = binary.AppendUvarint(b, uint64(len(s))+1)
	} else {
		b = binary.BigEndian.AppendUint16(b, uint16(len(s)))
	}
	return append(b, s...)
}

// flush writes the request and drops the references to its batches, even on failure. If the write blocks, the request's
// timeout closes the socket.
func (w *writer) flush() error {
	defer w.reset()
	if _, plain := w.nc.(syscall.Conn); plain || len(w.pieces) == 1 { // plain TCP uses writev
		w.out = w.pieces
		_, err := w.out.WriteTo(w.nc)
		return err
	}
	if w.cork == nil {
		w.cork = bufio.NewWriterSize(w.nc, corkBytes)
	}
	for _, p := range w.pieces {
		if _, err := w.cork.Write(p); err != nil {
			return err
		}
	}
	return w.cork.Flush()
}

func (w *writer) reset() {
	clear(w.pieces)
	w.pieces = w.pieces[:0]
	w.out = nil
	if cap(w.head) > keepBufferBytes {
		w.head = nil
	}
}
