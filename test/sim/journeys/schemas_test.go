package journeys

import (
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/registrytest"
)

// This file has the steps for records with a schema. Such a record has the name of its schema after the ID, so a reader notices
// a wrong schema.

// headerBytes is the length of the magic byte and the schema ID.
const headerBytes = 5

// serialize registers a schema in a cluster's registry, and writes one record with it. The subject can name a context.
func (s *site) serialize(topic, subject, name string) string {
	id, err := s.registry.Register(subject, registrytest.Avro(name, "id"))
	if err != nil {
		return err.Error()
	}
	header := binary.BigEndian.AppendUint32([]byte{0}, uint32(id))
	s.Produce(topic, string(header)+name)
	return fmt.Sprint("ID ", id)
}

// deserialize decodes the records of a topic with a cluster's registry. The context "." is the default one.
func (c *company) deserialize(s *site, topic, context string) string {
	schemas := map[int]string{}
	for _, version := range s.registry.Versions() {
		own := "."
		if strings.HasPrefix(version.Subject, ":.") {
			own = strings.Split(version.Subject, ":")[1]
		}
		if own == context {
			schemas[version.ID] = version.Schema.Text
		}
	}

	var results []string
	for _, record := range s.Records(topic) {
		require.Greater(c.t, len(record.Value), headerBytes)
		name := string(record.Value[headerBytes:])
		switch text, found := schemas[int(binary.BigEndian.Uint32(record.Value[1:]))]; {
		case !found:
			name += " (no schema)"
		case !strings.Contains(text, `"`+name+`"`):
			name += " (WRONG SCHEMA)"
		}
		results = append(results, name)
	}
	return strings.Join(results, ", ")
}
