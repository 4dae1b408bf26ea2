package human

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestMain(m *testing.M) { testkit.Main(m) }

func TestFormats(t *testing.T) {
	t.Parallel()
	require.Equal(t, []string{"-", "0", "999", "1,234,567"}, []string{Count(-1), Count(0), Count(999), Count(1234567)})
	require.Equal(t, []string{"0 B/s", "40 B/s", "4.2 kB/s", "5.40 MB/s"}, []string{Throughput(0), Throughput(40), Throughput(4200), Throughput(5.4e6)})
	require.Equal(t, []string{"120.0 kB", "2.50 GB"}, []string{Bytes(120_000), Bytes(2.5e9)})
	require.Equal(t, []string{"1 topic", "2,000 topics"}, []string{Plural(1, "topic"), Plural(2000, "topic")})
	require.Equal(t, []string{"", "a", "a, b and c"}, []string{And(nil), And([]string{"a"}), And([]string{"a", "b", "c"})})
}
