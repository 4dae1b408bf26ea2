package kafkatest

import (
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/causeway-mirror/causeway/test/kit/kafkad"
)

//go:embed mirrormaker.xml
var mirrorMakerPom []byte

// MirrorMakerLibs returns the directory with the MirrorMaker 2 jars of a release, downloading them from Maven Central
// if needed (see Cached).
func MirrorMakerLibs(version string) (string, error) {
	return Cached(mirrorMakerName(version), func(dir string) error { return FetchJars(dir, mirrorMakerPom, "-Dkafka="+version) })
}

func mirrorMakerName(version string) string { return "kafka-mirror-" + version }

// RequireMirrorMaker is like Require, and also skips the test if the MirrorMaker 2 of a Kafka release cannot run.
func RequireMirrorMaker(t testing.TB, version string) {
	t.Helper()
	Require(t)
	err := MissingJars(mirrorMakerName(version))
	if err == nil {
		_, err = MirrorMakerLibs(version)
	}
	if err != nil {
		t.Skipf("no MirrorMaker 2: %v", err)
	}
}

// MirrorMaker prepares a single MirrorMaker 2 node in dedicated mode, with a small heap and log level INFO. properties
// is its configuration and flags are extra JVM options. dir must exist. The directory and the offsets stored on the
// target cluster remain after the process exits.
func MirrorMaker(version, dir string, properties map[string]string, flags ...string) (*kafkad.Process, error) {
	java, err := JDK("java")
	if err != nil {
		return nil, fmt.Errorf("find java: %w", err)
	}
	libs, err := MirrorMakerLibs(version)
	if err != nil {
		return nil, err
	}
	file := filepath.Join(dir, "mm2.properties")
	if err := os.WriteFile(file, kafkad.Render(properties), 0o600); err != nil {
		return nil, fmt.Errorf("write properties: %w", err)
	}
	in := kafkad.Install{Java: java, Libs: libs, LogLevel: "INFO", ShortLived: true, Flags: flags}
	args, err := in.Command(dir, "512m", "org.apache.kafka.connect.mirror.MirrorMaker", file)
	if err != nil {
		return nil, err
	}
	return &kafkad.Process{Name: "mm2", Dir: dir, Args: args}, nil
}

// MirrorMaker1 returns the command line of kafka-mirror-maker.sh without its arguments. Kafka 4.0 has removed that tool.
// dir must exist.
func MirrorMaker1(dir string) ([]string, error) {
	java, err := JDK("java")
	if err != nil {
		return nil, fmt.Errorf("find java: %w", err)
	}
	libs, err := Libs(Kafka3)
	if err != nil {
		return nil, err
	}
	in := kafkad.Install{Java: java, Libs: libs, ShortLived: true}
	return in.Command(dir, "256m", "kafka.tools.MirrorMaker")
}

// MirrorMakerOffsets reads MirrorMaker 2's offsets topic. For each topic and partition it returns the source offset of the last
// record that MirrorMaker 2 has committed as copied.
func MirrorMakerOffsets(t testing.TB, bootstrap []string, topic string) map[string]map[int32]int64 {
	t.Helper()
	found := map[string]map[int32]int64{}
	for _, partition := range Records(t, bootstrap, topic) {
		for _, r := range partition {
			var key []json.RawMessage // [connector name, source partition]
			var of struct {
				Topic     string `json:"topic"`
				Partition int32  `json:"partition"`
			}
			var at struct {
				Offset int64 `json:"offset"`
			}
			err := errors.Join(json.Unmarshal(r.Key, &key), json.Unmarshal(r.Value, &at))
			if err == nil && len(key) == 2 {
				err = json.Unmarshal(key[1], &of)
			}
			if err != nil {
				t.Fatalf("decode offset record %q %q: %v", r.Key, r.Value, err)
			}
			if found[of.Topic] == nil {
				found[of.Topic] = map[int32]int64{}
			}
			found[of.Topic][of.Partition] = at.Offset
		}
	}
	return found
}
