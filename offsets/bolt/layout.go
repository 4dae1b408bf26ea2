package bolt

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"strconv"

	"go.etcd.io/bbolt"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// layoutVersion is stored under meta/layout. It changes when the buckets, keys or checksum format change. The JSON
// values have their own versions.
const layoutVersion = 1

// checksumSize is the size of the checksum that precedes each value. bbolt verifies only its meta pages, so a corrupted
// digit in an offset would otherwise go undetected.
const checksumSize = crc32.Size

func metaBucket() []byte        { return []byte("meta") }
func routeBucket() []byte       { return []byte("route") }
func checkpointsBucket() []byte { return []byte("checkpoints") }
func eventsBucket() []byte      { return []byte("events") }
func layoutKey() []byte         { return []byte("layout") }
func stateKey() []byte          { return []byte("state") }
func countKey() []byte          { return []byte("count") }

// partitionKey returns the topic, a zero byte (which cannot occur in a topic name) and the big-endian partition number,
// so that keys sort by topic and partition.
func partitionKey(p route.Partition) []byte {
	key := append([]byte(p.Topic), 0)
	return binary.BigEndian.AppendUint32(key, uint32(p.Partition))
}

func parsePartitionKey(key []byte) (route.Partition, error) {
	topic, number, ok := bytes.Cut(key, []byte{0})
	if !ok || len(number) != 4 {
		return route.Partition{}, fmt.Errorf("%w: invalid checkpoint key %q", offsets.ErrCorrupt, key)
	}
	return route.Partition{Topic: string(topic), Partition: int32(binary.BigEndian.Uint32(number))}, nil
}

func checksum(key, text []byte) uint32 {
	table := crc32.MakeTable(crc32.Castagnoli)
	return crc32.Update(crc32.Checksum(key, table), table, text)
}

// addChecksum returns text prefixed with the CRC-32C of key and text.
func addChecksum(key, text []byte) []byte {
	value := binary.BigEndian.AppendUint32(make([]byte, 0, checksumSize+len(text)), checksum(key, text))
	return append(value, text...)
}

// verifyChecksum checks a value's checksum and returns the text after it. The result points into the database's memory
// and is valid only during the transaction.
func verifyChecksum(key, value []byte) ([]byte, error) {
	if len(value) < checksumSize {
		return nil, fmt.Errorf("%w: value of %d bytes is too short for a checksum", offsets.ErrCorrupt, len(value))
	}
	text := value[checksumSize:]
	if want, got := binary.BigEndian.Uint32(value), checksum(key, text); want != got {
		return nil, fmt.Errorf("%w: stored checksum %08x, computed %08x", offsets.ErrCorrupt, want, got)
	}
	return text, nil
}

func put(b *bbolt.Bucket, key, text []byte) error { return b.Put(key, addChecksum(key, text)) }

func writeJSON(tx *bbolt.Tx, bucket, key []byte, value any) error {
	text, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return put(tx.Bucket(bucket), key, text)
}

func readJSON(tx *bbolt.Tx, bucket, key []byte, into any) (bool, error) {
	value := tx.Bucket(bucket).Get(key)
	if value == nil {
		return false, nil
	}
	text, err := verifyChecksum(key, value)
	if err != nil {
		return false, err
	}
	if err := json.Unmarshal(text, into); err != nil {
		return false, fmt.Errorf("%w: %w", offsets.ErrCorrupt, err)
	}
	return true, nil
}

// createLayout creates the buckets of a new file, and rejects a file with a different layout version.
func createLayout(tx *bbolt.Tx) error {
	meta, err := tx.CreateBucketIfNotExists(metaBucket())
	if err != nil {
		return err
	}
	if meta.Get(layoutKey()) == nil {
		if err := errors.Join(putNumber(meta, layoutKey(), layoutVersion), putNumber(meta, countKey(), 0)); err != nil {
			return err
		}
	}
	switch version, err := number(meta, layoutKey()); {
	case err != nil:
		return err
	case version != layoutVersion:
		return fmt.Errorf("layout: %w", &offsets.VersionError{Got: version, Known: layoutVersion})
	}
	for _, name := range [][]byte{routeBucket(), checkpointsBucket(), eventsBucket()} {
		if _, err := tx.CreateBucketIfNotExists(name); err != nil {
			return err
		}
	}
	return nil
}

// number reads a decimal number from the meta bucket.
func number(meta *bbolt.Bucket, key []byte) (int, error) {
	text, err := verifyChecksum(key, meta.Get(key))
	if err != nil {
		return 0, fmt.Errorf("%s: %w", key, err)
	}
	n, err := strconv.Atoi(string(text))
	if err != nil {
		return 0, fmt.Errorf("%s: %w: %q", key, offsets.ErrCorrupt, text)
	}
	return n, nil
}

func putNumber(meta *bbolt.Bucket, key []byte, n int) error {
	return put(meta, key, []byte(strconv.Itoa(n)))
}

// incrementCount increments the stored number of checkpoints. It is called for the first checkpoint of a partition.
// Checkpoints are never deleted, so the file is corrupt if the actual number differs from the stored number. Without
// this check, a damaged page could lose checkpoints unnoticed, and their partitions would be treated as new.
func incrementCount(tx *bbolt.Tx) error {
	meta := tx.Bucket(metaBucket())
	n, err := number(meta, countKey())
	if err != nil {
		return err
	}
	return putNumber(meta, countKey(), n+1)
}

// checkAll reads and verifies all stored data, so that corruption is detected at startup and not during operation.
func checkAll(tx *bbolt.Tx) error {
	found := 0
	err := tx.Bucket(checkpointsBucket()).ForEach(func(key, _ []byte) error {
		found++
		p, err := parsePartitionKey(key)
		if err != nil {
			return err
		}
		c, err := readCheckpoint(tx, p)
		if err == nil && c == nil { // a corrupt B+tree branch page can hide an existing key
			err = fmt.Errorf("checkpoint of %s: %w: the entry exists but a lookup by its key fails", p, offsets.ErrCorrupt)
		}
		return err
	})
	if err != nil {
		return err
	}
	count, err := number(tx.Bucket(metaBucket()), countKey())
	if err != nil {
		return err
	}
	if count != found {
		return fmt.Errorf("%w: found %d checkpoints, expected %d", offsets.ErrCorrupt, found, count)
	}
	if _, err := readRoute(tx); err != nil {
		return err
	}
	return tx.Bucket(eventsBucket()).ForEach(func(key, value []byte) error {
		_, err := verifyChecksum(key, value)
		return err
	})
}
