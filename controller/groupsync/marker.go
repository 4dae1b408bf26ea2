package groupsync

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/route"
)

// marker is the state that group sync stores in the metadata string of each offset that it commits. A consumer's own
// commit replaces the string, so an offset with a valid marker is "the offset that group sync wrote last".
// docs/formats.md describes the encoding.
type marker struct {
	offset  route.Offset // the committed target offset
	exact   bool         // the offset was the exact translation, and the target had all records that the group had not read
	at      time.Time    // when the offset was committed
	cluster string       // digest of the source cluster's ID
	origin  string       // digest of the topic on which a consumer committed the offset; see originOf
	sources []sourceOffset
}

// sourceOffset is a committed source offset from which a target offset was translated.
type sourceOffset struct {
	partition route.Partition
	offset    route.Offset // route.NoOffset if the group has no commit in the partition
	topicID   string       // digest of the source topic's ID; empty if the cluster has no topic IDs
}

const (
	// markerPrefix is valid base64, like the rest of the string. Kafka Streams decodes the metadata of its
	// committed offsets as base64, and ignores content whose first byte is an unknown version.
	markerPrefix  = "Causeway"
	markerVersion = "1"
	// maxMarkerText keeps the encoded marker below the brokers' default offset.metadata.max.bytes of 4096.
	maxMarkerText = 3000

	markerFields = 6 // the number of fields before the sources
	sourceFields = 4
)

// String encodes the marker. If the sources do not fit, it omits all of them.
func (m *marker) String() string {
	head := strings.Join([]string{
		markerVersion, strconv.FormatInt(int64(m.offset), 10), strconv.FormatBool(m.exact), strconv.FormatInt(m.at.Unix(), 10), m.cluster, m.origin,
	}, ",")
	text := []byte(head)
	for _, s := range m.sources {
		text = fmt.Appendf(text, ",%s,%s,%d,%d", s.partition.Topic, s.topicID, s.partition.Partition, s.offset)
	}
	if len(text) > maxMarkerText {
		text = text[:len(head)]
	}
	return markerPrefix + base64.StdEncoding.EncodeToString(text)
}

// markerOf returns the marker of a committed offset, or nil if group sync did not commit that offset. It compares the
// offsets, because some tools keep the metadata string when they change an offset.
func markerOf(c groups.Committed) *marker {
	encoded, marked := strings.CutPrefix(c.Metadata, markerPrefix)
	if !marked {
		return nil
	}
	text, err := base64.StdEncoding.DecodeString(encoded)
	fields := strings.Split(string(text), ",")
	if err != nil || len(fields) < markerFields || (len(fields)-markerFields)%sourceFields != 0 || fields[0] != markerVersion {
		return nil
	}
	valid := true
	number := func(field string, bits int) int64 {
		n, err := strconv.ParseInt(field, 10, bits)
		valid = valid && err == nil && n >= 0
		return n
	}
	m := &marker{
		offset: route.Offset(number(fields[1], 64)), exact: fields[2] == "true", at: time.Unix(number(fields[3], 64), 0),
		cluster: fields[4], origin: fields[5],
	}
	for f := range slices.Chunk(fields[markerFields:], sourceFields) {
		p := route.Partition{Topic: f[0], Partition: int32(number(f[2], 32))}
		offset := route.NoOffset
		if f[3] != "-1" {
			offset = route.Offset(number(f[3], 64))
		}
		m.sources = append(m.sources, sourceOffset{partition: p, topicID: f[1], offset: offset})
	}
	if !valid || m.offset != c.Offset {
		return nil
	}
	return m
}

// digest returns a short hash of text.
func digest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:6])
}

// topicDigest returns the digest of a topic ID, or "" for an unknown ID.
func topicDigest(id route.TopicID) string {
	if id.IsZero() {
		return ""
	}
	return digest(id.String())
}

// originOf identifies a topic across clusters. A route passes on the origin of an offset that another route wrote, so
// an offset that returns to its origin is recognized in a ring of any length.
func originOf(clusterID, topic string, id route.TopicID) string {
	return digest(clusterID + "/" + topic + "/" + id.String())
}
