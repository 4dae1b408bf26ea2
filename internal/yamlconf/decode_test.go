package yamlconf

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"
	"pgregory.net/rapid"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

type limits struct {
	Records int64 `yaml:"records_per_second"`
	Bytes   Bytes `yaml:"bytes_per_second"`
}

type cluster struct {
	Name      string   `yaml:"name"`
	Bootstrap []string `yaml:"bootstrap"`
	Password  string   `yaml:"password"`
	TLS       *struct {
		CAFile string `yaml:"ca_file"`
	} `yaml:"tls"`
}

type settings struct {
	Source    cluster           `yaml:"source"`
	Streams   int               `yaml:"streams"`
	Share     float64           `yaml:"share"`
	Create    bool              `yaml:"create"`
	Memory    Bytes             `yaml:"memory"`
	Interval  Duration          `yaml:"commit_interval"`
	Timeout   time.Duration     `yaml:"timeout"`
	Mapping   map[string]string `yaml:"mapping"`
	Overrides map[string]limits `yaml:"overrides"`
	Free      any               `yaml:"free"`
	limits    `yaml:",inline"`
	hidden    int
}

func environment(name string) (string, bool) {
	value, ok := map[string]string{
		"STREAMS": "7", "HOST": "kafka-a:9092", "PASSWORD": "007", "NULL": "null", "EMPTY": "", "EVIL": "x\nstreams: 99 # }", "MEMORY": "64KiB", "SECRET": "hunter2",
	}[name]
	return value, ok
}

func TestDecodeOverDefaults(t *testing.T) {
	t.Parallel()
	got := settings{Streams: 4, Create: true, Memory: 256 << 20, Mapping: map[string]string{"kept": "k"}, hidden: 1}
	require.NoError(t, Decode([]byte(`
source: &s
  name: sjc1
  bootstrap: [a:1, b:2]
  tls: {ca_file: /ca.pem}
share: 1.5
commit_interval: 1h30m
timeout: 5s
streams:
mapping: {a: b, "1": 2}
overrides: {orders: {records_per_second: 5, bytes_per_second: 10MB}}
free: [1, {x: y}]
bytes_per_second: 10
`), &got, environment))
	require.Equal(t, []string{"a:1", "b:2"}, got.Source.Bootstrap)
	require.Equal(t, "/ca.pem", got.Source.TLS.CAFile)
	require.Equal(t, 4, got.Streams, "a key without value leaves the default")
	require.True(t, got.Create)
	require.Equal(t, Bytes(256<<20), got.Memory)
	require.Equal(t, 90*time.Minute, got.Interval.Duration())
	require.Equal(t, 5*time.Second, got.Timeout)
	require.Equal(t, map[string]string{"kept": "k", "a": "b", "1": "2"}, got.Mapping)
	require.Equal(t, limits{5, 10_000_000}, got.Overrides["orders"])
	require.Equal(t, Bytes(10), got.Bytes)
}

func TestEmptyFilesSetNothing(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"", "\n", "# only a comment\n", "---\n", "null\n"} {
		got := settings{Streams: 4}
		require.NoError(t, Decode([]byte(text), &got, nil), "%q", text)
		require.Equal(t, settings{Streams: 4}, got)
	}
}

func TestDecodeErrors(t *testing.T) {
	t.Parallel()
	testkit.NewTranscript(t).Replay(func(text string) string {
		got := settings{Streams: 4}
		err := Decode([]byte(text), &got, environment)
		require.Error(t, err, text)
		require.NotContains(t, err.Error(), "hunter2")
		require.Equal(t, settings{Streams: 4}, got, "an invalid value is not decoded")
		return err.Error()
	})
}

// An unknown key must not prevent the caller from validating the other values.
func TestValidKeysAreDecodedDespiteErrors(t *testing.T) {
	t.Parallel()
	got := settings{Streams: 4, Interval: Duration(time.Second), Mapping: map[string]string{"kept": "k"}}
	err := Decode([]byte(`
memroy: 1GiB
source: {name: sjc1, nam: x, bootstrap: [a:1, {}, "${NOPE}", b:2], tls: {ca: x}}
streams: 0
create: true
commit_interval: soon
memory: 5
memory: 6
share: &half 0.5
mapping: {a: b, c: [], d: e, d: f}
overrides:
  good: {records_per_second: 5}
  some: {records_per_second: 6, bytes_per_second: lots}
  none: {records: 7}
  same: &wrong {records_per_second: 8, records: 9}
  again: *wrong
  more: {<<: *wrong, bytes_per_second: 1KiB}
free: *half
`), &got, environment)
	require.Equal(t, "sjc1", got.Source.Name)
	require.Equal(t, []string{"a:1", "b:2"}, got.Source.Bootstrap)
	require.Nil(t, got.Source.TLS)
	require.Zero(t, got.Streams)
	require.True(t, got.Create)
	require.Equal(t, Duration(time.Second), got.Interval, "the default")
	require.Zero(t, got.Memory, "neither value of a duplicate key is used")
	require.InDelta(t, 0.5, got.Share, 0)
	require.InDelta(t, 0.5, got.Free, 0)
	require.Equal(t, map[string]string{"kept": "k", "a": "b"}, got.Mapping)
	require.Equal(t, map[string]limits{"good": {5, 0}, "some": {6, 0}, "same": {8, 0}, "more": {8, 1024}, "again": {8, 0}}, got.Overrides)
	var first *DecodeError
	require.ErrorAs(t, err, &first)
	require.Equal(t, "memroy", first.Key)
	for _, want := range []string{
		"source.nam", "source.bootstrap[1]", "NOPE", "tls.ca", "commit_interval", "memory:", "mapping.c", "mapping.d",
		"overrides.some.bytes_per_second", "overrides.none.records", "overrides.same.records",
	} {
		require.ErrorContains(t, err, want)
	}
}

func TestEnvironment(t *testing.T) {
	t.Parallel()
	var got settings
	require.NoError(t, Decode([]byte(`
source: {name: "${PASSWORD}", password: '${NULL}', bootstrap: ["${HOST}", "x-${STREAMS:?}-$${HOST}-${EMPTY}$5"]}
streams: ${STREAMS}
share: "${STREAMS}"
memory: ${MEMORY}
mapping: {"${HOST}": "${EVIL}"}
free: ${STREAMS}
`), &got, environment))
	require.Equal(t, "007", got.Source.Name)
	require.Equal(t, "null", got.Source.Password, "text stays text")
	require.Equal(t, []string{"kafka-a:9092", "x-7-${HOST}-$5"}, got.Source.Bootstrap)
	require.Equal(t, 7, got.Streams)
	require.InDelta(t, 7.0, got.Share, 0)
	require.Equal(t, Bytes(64<<10), got.Memory)
	require.Equal(t, map[string]string{"${HOST}": "x\nstreams: 99 # }"}, got.Mapping, "a variable cannot add structure, and keys are not expanded")
	require.Equal(t, 7, got.Free)
}

func TestAliasesAndMerges(t *testing.T) {
	t.Parallel()
	var got settings
	require.NoError(t, Decode([]byte("overrides:\n  a: &a {records_per_second: 5}\n  b: *a\n  c: {<<: *a, bytes_per_second: 1KiB}\n"), &got, nil))
	require.Equal(t, map[string]limits{"a": {5, 0}, "b": {5, 0}, "c": {5, 1024}}, got.Overrides)
	err := Decode([]byte("free: &a {records: 5}\noverrides:\n  c: {<<: *a}\n  d: {<<: [*a]}\n"), &got, nil)
	require.Len(t, strings.Split(err.Error(), "\n"), 2, "%s", err)
	require.ErrorContains(t, err, "overrides.c.records")
}

func FuzzDecode(f *testing.F) {
	f.Add("source: {name: \"${HOST}\", tls: {ca_file: x}}\nstreams: 3\noverrides: {a: {bytes_per_second: 1}}")
	f.Add("a: &a [*a]\n? {b: c}\n: d\n<<: *a")
	f.Fuzz(func(t *testing.T, text string) {
		before := settings{Streams: 4}
		got := before
		if err := Decode([]byte(text), &got, environment); err != nil {
			if strings.HasPrefix(err.Error(), "parse configuration") {
				require.Equal(t, before, got)
			}
		}
	})
}

func TestBytes(t *testing.T) {
	t.Parallel()
	tests := []struct {
		text  string
		want  Bytes
		again string
	}{
		{"0", 0, "0"},
		{"1", 1, "1"},
		{"1024", 1024, "1KiB"},
		{"64KiB", 64 << 10, "64KiB"},
		{"256MiB", 256 << 20, "256MiB"},
		{"1 GiB", 1 << 30, "1GiB"},
		{"2TiB", 2 << 40, "2TiB"},
		{"10kB", 10_000, "10000"},
		{"10MB", 10_000_000, "10000000"},
		{"5B", 5, "5"},
		{"1536KiB", 1536 << 10, "1536KiB"},
	}
	for _, test := range tests {
		var got Bytes
		require.NoError(t, got.UnmarshalText([]byte(test.text)))
		require.Equal(t, test.want, got, test.text)
		require.Equal(t, test.again, got.String())
	}
	for _, text := range []string{"", "x", "-1", "1.5GiB", "1QiB", "9223372036854775807KiB", "9223372036854775808", "MiB"} {
		got := Bytes(3)
		require.Error(t, got.UnmarshalText([]byte(text)), text)
		require.Equal(t, Bytes(3), got)
	}
}

func TestDuration(t *testing.T) {
	t.Parallel()
	for text, again := range map[string]string{"5m": "5m", "1h0m0s": "1h", "90s": "1m30s", "0": "0s", "1h30m": "1h30m", "200ms": "200ms", "10m": "10m", "1h0m5s": "1h0m5s"} {
		var got Duration
		require.NoError(t, got.UnmarshalText([]byte(text)))
		require.Equal(t, again, got.String())
	}
	for _, text := range []string{"", "5", "-5s", "soon"} {
		require.Error(t, new(Duration).UnmarshalText([]byte(text)), text)
	}
}

func TestValuesSurviveYAML(t *testing.T) {
	t.Parallel()
	type both struct {
		B Bytes    `yaml:"b"`
		D Duration `yaml:"d"`
	}
	rapid.Check(t, func(t *rapid.T) {
		want := both{Bytes(rapid.Int64Min(0).Draw(t, "b")), Duration(rapid.Int64Min(0).Draw(t, "d"))}
		text, err := yaml.Marshal(want)
		require.NoError(t, err)
		var got both
		require.NoError(t, Decode(text, &got, nil))
		require.Equal(t, want, got)
	})
}

func TestSecret(t *testing.T) {
	t.Parallel()
	write := func(content string) string {
		path := filepath.Join(t.TempDir(), "secret")
		require.NoError(t, os.WriteFile(path, []byte(content), 0o600))
		return path
	}
	for content, want := range map[string]string{"s3": "s3", "s3\n": "s3", "s3\r\n": "s3", "s 3 \n\n": "s 3 \n"} {
		got, err := Secret(write(content))
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
	for _, content := range []string{"", "\n", strings.Repeat("x", maxSecret+1)} {
		path := write(content)
		_, err := Secret(path)
		require.ErrorContains(t, err, path)
		require.Less(t, len(err.Error()), 400, "the content is not repeated")
	}
	_, err := Secret(filepath.Join(t.TempDir(), "absent"))
	require.ErrorIs(t, err, os.ErrNotExist)

	path := write("from file")
	for _, row := range []struct{ value, path, want string }{{"", "", ""}, {"v", "", "v"}, {"", path, "from file"}} {
		got, err := SecretOr(row.value, row.path)
		require.NoError(t, err)
		require.Equal(t, row.want, got)
	}
	_, err = SecretOr("hunter2", path)
	require.ErrorContains(t, err, path)
	require.NotContains(t, err.Error(), "hunter2")
}

func TestVariableInAListCanHoldSeveralItems(t *testing.T) {
	t.Parallel()
	var s settings
	env := func(string) (string, bool) { return "a:1, [::1]:2,x{1,3}", true }
	require.NoError(t, Decode([]byte(`source: {name: "${L}", bootstrap: ["${L}", "b,c", "(${L})", "d${L}"]}`), &s, env))
	require.Equal(t, "a:1, [::1]:2,x{1,3}", s.Source.Name)
	require.Equal(t, []string{"a:1", "[::1]:2", "x{1,3}", "b,c", "(" + s.Source.Name + ")", "d" + s.Source.Name}, s.Source.Bootstrap)
}
