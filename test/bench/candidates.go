package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/causeway-mirror/causeway/test/kit/kafkad"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
)

// errMissing means that one of the mirrors to be compared cannot run on this machine.
var errMissing = errors.New("not installed here")

// job is the copy task that every compared mirror performs in a benchmark case.
type job struct {
	from, to   []string // bootstrap addresses
	topic      string   // name of the source topic
	partitions int
	replicas   int // replication factor of the target topic
	codec      string
	records    int64
	// transactional means that the source has aborted records, which the mirror must not copy.
	transactional bool
	// sourceLogin and targetLogin are the settings of the SASL_SSL listeners. They are zero for plaintext listeners.
	sourceLogin, targetLogin kafkatest.Secure
}

// jobRun is one execution of a copy job by one of the compared mirrors.
type jobRun struct {
	job

	name string // prefix of the target topic name
	dir  string // directory for the process's state and logs
}

// targetTopic returns the name of the target topic, which is unique to this run.
func (r jobRun) targetTopic() string { return r.name + "." + r.topic }

// candidate is one of the mirrors that the benchmark compares. Its start function starts the mirror's process, which
// copies the topic and keeps running.
type candidate struct {
	name  string
	jvm   bool // the mirror needs a longer warm-up, for its just-in-time compiler
	start func(jobRun) (*kafkad.Process, error)
	// identical means that every record must have its source offset on the target, which each run checks.
	identical bool
}

// launch starts a program in the given directory.
func launch(name, dir string, args ...string) (*kafkad.Process, error) {
	p := &kafkad.Process{Name: name, Dir: dir, Args: args}
	if err := p.Launch(); err != nil {
		return nil, err
	}
	return p, nil
}

// floor returns a benchmark candidate that runs the minimal baseline mirror (test/bench/floor) with the given extra
// flags.
func (l *testEnv) floor(name string, flags ...string) candidate {
	return candidate{name: name, start: func(r jobRun) (*kafkad.Process, error) {
		args := []string{
			l.program("floor"), "-src", strings.Join(r.from, ","), "-dst", strings.Join(r.to, ","), "-topic", r.topic, "-to", r.targetTopic(),
			"-codec", r.codec, "-linger",
		}
		return launch("floor", r.dir, append(args, flags...)...)
	}}
}

// recordCopier returns a benchmark candidate that copies record by record with franz-go.
func (l *testEnv) recordCopier() candidate { return l.floor("kgo", "-mode", "kgo") }

// causeway returns a benchmark candidate that runs `causeway run`. file is the text of its configuration file,
// in which TOPIC is replaced by the source topic. flags are additional command-line flags.
func (l *testEnv) causeway(name, file string, flags ...string) candidate {
	return causewayAt(l.program("causeway"), name, file, flags...)
}

// causewayAt is like causeway, for the binary at the given path.
func causewayAt(path, name, file string, flags ...string) candidate {
	return candidate{name: name, start: func(r jobRun) (*kafkad.Process, error) {
		config := filepath.Join(r.dir, "causeway.yaml")
		if err := os.WriteFile(config, []byte(strings.ReplaceAll(file, "TOPIC", r.topic)), 0o600); err != nil {
			return nil, fmt.Errorf("write configuration: %w", err)
		}
		args := []string{
			path, "run", "--source", strings.Join(r.from, ","), "--target", strings.Join(r.to, ","),
			"--source-name", r.name, "--topics", r.topic, "--rename", "{source}.{topic}",
			"--name", r.name, "--listen", "127.0.0.1:0", "--log-level", "warn",
		}
		if file != "" {
			args = append(args, "--config", config)
		}
		return launch("causeway", r.dir, append(args, flags...)...)
	}}
}
