package handler

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func mappingFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "topicmapping.properties")
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func build(t *testing.T, cfg Config) *Handler {
	t.Helper()
	h, err := New(cfg, "sjc1", "dca1")
	require.NoError(t, err)
	return h
}

func TestTargetTopic(t *testing.T) {
	t.Parallel()
	file := mappingFile(t, "# uReplicator's\nfromFile=file.target\nspaced target2\ncolon : target3\nblank=\nboth=lost\ntwice=first\ntwice=second\nnoexpand=a\\u002eb\n")
	tests := []struct {
		name     string
		cfg      Config
		topic    string
		want     string
		rejected string
	}{
		{"nothing configured", Config{}, "orders", "orders", ""},
		{"default", DefaultConfig(), "orders", "orders", ""},
		{"renamed", Config{Rename: "{source}.{topic}"}, "orders", "sjc1.orders", ""},
		{"all placeholders", Config{Rename: "{source}-{target}-{topic}_x"}, "orders", "sjc1-dca1-orders_x", ""},
		{"repeated placeholder", Config{Rename: "{topic}.{topic}"}, "a", "a.a", ""},
		{"rule before rename", Config{Rename: "x.{topic}", Rules: renames("orders", "bestellungen").Rules}, "orders", "bestellungen", ""},
		{"rule before file", Config{MappingFile: file, Rules: renames("both", "won").Rules}, "both", "won", ""},
		{"file before rename", Config{MappingFile: file, Rename: "x.{topic}"}, "fromFile", "file.target", ""},
		{"file, space as separator", Config{MappingFile: file}, "spaced", "target2", ""},
		{"file, colon as separator", Config{MappingFile: file}, "colon", "target3", ""},
		{"file, blank target is ignored", Config{MappingFile: file}, "blank", "blank", ""},
		{"file, last duplicate wins", Config{MappingFile: file}, "twice", "second", ""},
		{"file, escapes", Config{MappingFile: file}, "noexpand", "a.b", ""},
		{"not in file", Config{MappingFile: file, Rename: "x.{topic}"}, "other", "x.other", ""},
		{"longest name", Config{}, strings.Repeat("a", 249), strings.Repeat("a", 249), ""},
		{"too long by rename", Config{Rename: "x{topic}"}, strings.Repeat("a", 249), "", "has 250 characters, but the maximum is 249"},
		{"reserved", Config{}, "..", "", "reserved"},
		{"empty", Config{}, "", "", "is empty"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			got, err := build(t, test.cfg).Topic(test.topic)
			if test.rejected != "" {
				var rejected *MappingError
				require.ErrorAs(t, err, &rejected)
				require.Equal(t, test.topic, rejected.Topic)
				require.ErrorContains(t, err, test.rejected)
				return
			}
			require.NoError(t, err)
			require.Equal(t, Topic{Source: test.topic, Target: test.want, Merged: got.Merged, Mapped: got.Mapped, Rules: got.Rules}, got, "a raw topic has no record function and no fingerprint")
		})
	}
}

func TestConfigErrors(t *testing.T) {
	t.Parallel()
	over := func(rule Rule) Config {
		rule.Match = "orders"
		return Config{Rules: []Rule{rule}}
	}
	merged := renames("east|west", "sales")
	merged.Rules = append(merged.Rules, Rule{Match: "east", Configs: map[string]string{"retention.ms": "5"}})
	filtered := func(f FilterConfig) Config { return over(Rule{Filter: &f}) }
	illegal := mappingFile(t, "a=b/c")
	tests := []struct {
		name string
		cfg  Config
	}{
		{"rename without topic", Config{Rename: "all"}},
		{"rename with a blank", Config{Rename: "{topic} x"}},
		{"rename with a slash", Config{Rename: "{topic}x/y"}},
		{"rename that is always too long", Config{Rename: "{topic}" + strings.Repeat("x", 249)}},
		{"rename with a group", Config{Rename: "$1.{topic}"}},
		{"invalid pattern", renames("(", "x")},
		{"no pattern", renames("", "x")},
		{"no setting", over(Rule{})},
		{"replication factor", over(Rule{ReplicationFactor: -2})},
		{"unknown placeholder", Config{Rename: "{topic}.{dc}"}},
		{"mismatch", Config{PartitionMismatch: "wrap"}},
		{"illegal target", renames("a", "b c")},
		{"illegal source", renames("ä", "b")},
		{"missing group", renames(`prod\..*`, "$1")},
		{"group with a backslash", renames(`prod\.(.*)`, `\1`)},
		{"merged topics with different configs", merged},
		{"no file", Config{MappingFile: "/nowhere/x"}},
		{"illegal in file", Config{MappingFile: illegal}},
		{"header pattern", filtered(FilterConfig{Header: &HeaderMatch{Name: "h", Matches: "("}})},
		{"backreference", filtered(FilterConfig{Key: &KeyMatch{Matches: `(a)\1`}})},
		{"empty pattern", filtered(FilterConfig{Key: &KeyMatch{}})},
		{"header without name", filtered(FilterConfig{Header: &HeaderMatch{Matches: "x"}})},
		{"tombstones", filtered(FilterConfig{Key: &KeyMatch{Matches: "x"}, Tombstones: "hide"})},
		{"negative limit", over(Rule{Limits: &Limits{RecordsPerSecond: -1}})},
		{"empty filter", filtered(FilterConfig{})},
		{"no headers", over(Rule{Transform: &TransformConfig{}})},
		{"header without a name", over(Rule{Transform: &TransformConfig{AddHeaders: map[string]string{"": "x"}}})},
	}
	var messages strings.Builder
	for _, test := range tests {
		_, err := New(test.cfg, "a", "b")
		require.Error(t, err, test.name)
		fmt.Fprintf(&messages, "# %s\n%v\n", test.name, err)
	}
	_, err := New(Config{Rename: "{source}.{topic}", MappingFile: "/nowhere/x"}, "a b", "c")
	fmt.Fprintf(&messages, "# cluster name with a blank, and no file\n%v\n", err)
	testkit.Golden(t, "testdata/config_errors.txt", strings.ReplaceAll(messages.String(), illegal, "FILE"))

	all := Config{Rename: "x", PartitionMismatch: "y", Rules: renames("a", " ").Rules, MappingFile: "/nowhere/x"}
	_, err = New(all, "a", "b")
	for _, want := range []string{"rename", "partition_mismatch", "rules[0].rename", "mapping_file"} {
		require.ErrorContains(t, err, want, "all errors are reported at once")
	}
}

func TestAlign(t *testing.T) {
	t.Parallel()
	h := build(t, Config{Rename: "x.{topic}"})
	for _, row := range []struct {
		name           string
		source, target int32
		ok             bool
	}{{"equal", 4, 4, true}, {"more", 4, 9, true}, {"fewer", 4, 3, false}, {"no target partitions", 4, 0, false}, {"no source partitions", 0, 4, false}} {
		a, err := h.Align("orders", row.source, row.target)
		if !row.ok {
			var rejected *AlignmentError
			require.ErrorAs(t, err, &rejected, row.name)
			require.Equal(t, AlignmentError{Topic: "orders", Target: "x.orders", SourcePartitions: row.source, TargetPartitions: row.target}, *rejected)
			continue
		}
		require.NoError(t, err, row.name)
		for p := range row.source {
			target, shared := a.Target(p)
			require.Equal(t, p, target)
			require.False(t, shared, "%s", row.name)
		}
	}
	_, err := h.Align("orders", 8, 6)
	require.Error(t, err)
	testkit.Golden(t, "testdata/partition_mismatch.txt", err.Error()+"\n")
	_, err = h.Align("a b", 1, 1)
	var rejected *MappingError
	require.ErrorAs(t, err, &rejected)
}

// TestModulo compares Alignment with a direct count of the source partitions in each target partition.
func TestModulo(t *testing.T) {
	t.Parallel()
	h := build(t, Config{PartitionMismatch: Modulo})
	rapid.Check(t, func(t *rapid.T) {
		source, target := rapid.Int32Range(1, 40).Draw(t, "source"), rapid.Int32Range(1, 40).Draw(t, "target")
		a, err := h.Align("orders", source, target)
		require.NoError(t, err)
		writers := map[int32]int{}
		for p := range source {
			writers[p%target]++
		}
		for p := range source {
			got, shared := a.Target(p)
			require.Equal(t, p%target, got)
			require.Equal(t, writers[got] > 1, shared, "%d of %d onto %d", p, source, target)
		}
	})
	huge, err := h.Align("orders", 1<<31-1, 1<<31-2)
	require.NoError(t, err)
	for p, want := range map[int32]bool{0: true, 1: false, 1<<31 - 2: true, 1<<31 - 3: false} {
		_, shared := huge.Target(p)
		require.Equal(t, want, shared, "%d", p)
	}
}

func TestSharedTopics(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name  string
		cfg   Config
		topic string
		want  bool
	}{
		{"nothing mapped", Config{}, "a", false},
		{"rule that lists two topics", renames("a|b", "x"), "a", true},
		{"two rules with one name", renames("a", "x", "b", "x"), "b", true},
		{"rule that lists one topic", renames("a", "x"), "a", false},
		{"topic that no rule lists", renames("a|b", "x"), "x", false},
		{"two topics mapped to one", Config{MappingFile: mappingFile(t, "a=x\nb=x")}, "a", true},
		{"unmapped topic that is the target of a mapping", Config{MappingFile: mappingFile(t, "a=x")}, "x", true},
		{"topic mapped to an unmapped name", Config{MappingFile: mappingFile(t, "a=x")}, "a", true},
		{"target name is itself mapped elsewhere", Config{MappingFile: mappingFile(t, "a=b\nb=c")}, "a", false},
		{"swapped", Config{MappingFile: mappingFile(t, "a=b\nb=a")}, "a", false},
		{"mapped to itself", Config{MappingFile: mappingFile(t, "a=a")}, "a", false},
		{"unrelated topic", Config{MappingFile: mappingFile(t, "a=x\nb=x")}, "c", false},
		{"rename avoids the collision", Config{Rename: "p.{topic}", MappingFile: mappingFile(t, "a=x")}, "a", false},
		{"renamed topic collides with a mapping", Config{Rename: "p.{topic}", MappingFile: mappingFile(t, "a=p.b")}, "b", true},
		{"mapped topic collides with a rename", Config{Rename: "p.{topic}.s", MappingFile: mappingFile(t, "a=p.b.s")}, "a", true},
		{"repeated placeholder collides", Config{Rename: "{topic}-{topic}", MappingFile: mappingFile(t, "a=b-b")}, "a", true},
		{"repeated placeholder cannot collide", Config{Rename: "{topic}-{topic}", MappingFile: mappingFile(t, "a=b-c")}, "a", false},
		{"collision would need an empty topic name", Config{Rename: "p.{topic}", MappingFile: mappingFile(t, "a=p.")}, "a", false},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			a, err := build(t, test.cfg).Align(test.topic, 2, 2)
			require.NoError(t, err)
			target, shared := a.Target(1)
			require.Equal(t, int32(1), target)
			require.Equal(t, test.want, shared)
		})
	}
}

// For any mapping file, if two source topics have the same target topic, Alignment.Target must report the target as
// shared for both.
func TestSharedModel(t *testing.T) {
	t.Parallel()
	file := mappingFile(t, "")
	names := []string{"a", "b", "p.a", "p.b", "p.p.a"}
	rapid.Check(t, func(t *rapid.T) {
		var text strings.Builder
		for source, target := range rapid.MapOf(rapid.SampledFrom(names), rapid.SampledFrom(names)).Draw(t, "mapping") {
			text.WriteString(source + "=" + target + "\n")
		}
		require.NoError(t, os.WriteFile(file, []byte(text.String()), 0o600))
		cfg := Config{
			Rename:      rapid.SampledFrom([]string{"", "p.{topic}", "{topic}.a", "{topic}"}).Draw(t, "rename"),
			MappingFile: file,
		}
		h, err := New(cfg, "s", "t")
		require.NoError(t, err)
		for _, x := range names {
			for _, y := range names {
				tx, errX := h.Topic(x)
				ty, errY := h.Topic(y)
				require.NoError(t, errX)
				require.NoError(t, errY)
				if x == y || tx.Target != ty.Target {
					continue
				}
				a, err := h.Align(x, 1, 1)
				require.NoError(t, err)
				_, shared := a.Target(0)
				require.True(t, shared, "%s and %s both map to %s", x, y, tx.Target)
			}
		}
	})
}
