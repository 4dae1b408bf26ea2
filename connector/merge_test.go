package connector_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
)

func TestTinyBatchesOfAllCodecsAreMerged(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka4)
	for _, row := range []struct {
		name   string
		merge  bool
		target map[string]string
		path   string
	}{
		{"on", true, nil, "rewrite"},
		{"off", false, nil, "raw"},
		// The broker decompresses each batch, so a merged batch exceeds the limit only on the broker.
		{"rejected", true, map[string]string{"compression.type": "uncompressed", "max.message.bytes": "20000"}, ""},
	} {
		t.Run(row.name, func(t *testing.T) {
			t.Parallel()
			topic := kafkatest.Name(t, "tiny")
			k.CreateTopic(t, topic, 1, nil)
			k.CreateTopic(t, topic+"-copy", 1, row.target)
			for i, codec := range []string{"none", "gzip", "snappy", "lz4", "zstd"} {
				kafkatest.Load(t, k.Bootstrap(), kafkatest.LoadOptions{
					Topic: topic, First: 30 * i, Records: 30, Codec: codec, ValueBytes: 300, BatchBytes: 600,
				})
			}
			c, _ := start(t, k.Bootstrap(), k.Bootstrap(), t.TempDir(), func(cfg *connector.Config) { cfg.Merge = row.merge })
			c.Assignment.Add(parts(topic, 1)...)
			caughtUp(t, c, topic)
			equal(t, k, topic)
			if row.path != "" {
				require.Equal(t, row.path, c.Shown()[0].Path)
			}
		})
	}
}
