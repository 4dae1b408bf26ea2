package mirror

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"hash/crc32"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
)

// compressedLegacyMessage returns a message in format 1 that wraps the records with the given offsets.
func compressedLegacyMessage(t *testing.T, numbers []int) batch.Batch {
	t.Helper()
	var value bytes.Buffer
	writer := gzip.NewWriter(&value)
	for _, number := range numbers {
		writer.Write(legacyMessage(number, 0))
	}
	require.NoError(t, writer.Close())

	message := kmsg.MessageV1{Offset: int64(numbers[len(numbers)-1]), Magic: 1, Attributes: 1, Value: value.Bytes()}
	encoded := message.AppendTo(nil)
	binary.BigEndian.PutUint32(encoded[8:], uint32(len(encoded)-12))
	binary.BigEndian.PutUint32(encoded[12:], crc32.ChecksumIEEE(encoded[16:]))
	return encoded
}

func TestRemovedTombstoneInACompressedLegacyMessageIsNoticed(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		from      route.Offset
		messages  [][]int
		compacted bool
	}{
		"complete":               {7, [][]int{{7, 8}, {9, 10}}, false},
		"start inside a message": {9, [][]int{{7, 9, 10}}, false},
		"hole inside a message":  {7, [][]int{{7, 9}}, true},
		"hole before a message":  {7, [][]int{{7, 8}, {10, 11}}, true},
	} {
		r := newRig(t, firstAt(tc.from), Plan{})
		r.respond(fresh)
		for _, numbers := range tc.messages {
			r.feedEncoded(compressedLegacyMessage(t, numbers))
		}
		require.Equal(t, tc.compacted, len(r.sendAll()) == 0, name) // a compacted range needs an exclusive epoch
		require.Equal(t, tc.compacted, r.commit().Continuity.CompactedMs > 0, name)
	}
}
