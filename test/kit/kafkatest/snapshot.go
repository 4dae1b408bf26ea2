package kafkatest

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/causeway-mirror/causeway/test/kit/kafkad"
)

// Snapshot stops a cluster that has one broker and ZooKeeper, and copies the data of both servers to the subdirectories
// kafka and zookeeper of dir. Options.Snapshot starts a cluster with that data, and so with the same cluster ID, topic
// IDs and producer IDs.
func (c *Cluster) Snapshot(dir string) error {
	if c.zk == nil || len(c.brokers) != 1 {
		return errors.New("a snapshot needs one broker and ZooKeeper")
	}
	err := errors.Join(c.brokers[0].Stop(), c.zk.Stop(),
		os.CopyFS(filepath.Join(dir, "kafka"), os.DirFS(filepath.Join(c.brokers[0].Dir, "data"))))
	if err != nil {
		return fmt.Errorf("snapshot the broker: %w", err)
	}
	data := os.DirFS(filepath.Join(c.zk.Dir, "data"))
	return fs.WalkDir(data, ".", func(name string, entry fs.DirEntry, err error) error {
		path := filepath.Join(dir, "zookeeper", name)
		if err != nil || entry.IsDir() {
			return errors.Join(err, os.MkdirAll(path, 0o750))
		}
		content, err := fs.ReadFile(data, name)
		if strings.HasPrefix(entry.Name(), "log.") { // ZooKeeper pads its log to 64 MiB; a transaction never ends with a zero
			content = bytes.TrimRight(content, "\x00")
		}
		return errors.Join(err, os.WriteFile(path, content, 0o600))
	})
}

// restore copies Options.Snapshot to the directories of the servers.
func (c *Cluster) restore() error {
	if c.opts.Snapshot == "" {
		return nil
	}
	err := os.CopyFS(filepath.Join(c.root, "broker-0", "data"), os.DirFS(filepath.Join(c.opts.Snapshot, "kafka")))
	for try := range kafkad.StartTries { // each attempt to start ZooKeeper has its own directory
		err = errors.Join(err, os.CopyFS(filepath.Join(c.root, fmt.Sprintf("zookeeper-%d", try), "data"), os.DirFS(filepath.Join(c.opts.Snapshot, "zookeeper"))))
	}
	return err
}
