package kafkatest

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// Roles of a JVM. Each role has its own class archive.
const (
	brokerRole    = "broker"
	formatRole    = "format"
	zooKeeperRole = "zookeeper"
)

// classArchive is a directory of class data sharing archives (JEP 350) for the servers of one Kafka release. An archive
// halves the CPU time of a server's startup. Servers still start if the archive is missing or was written by a
// different Java version. The zero value uses no archive.
type classArchive struct {
	dir    string
	record bool // if set, servers write the archives when they are stopped with SIGTERM
}

// flags returns the JVM options that write or load the archive for a role.
func (c classArchive) flags(role string) []string {
	file := filepath.Join(c.dir, role+".jsa")
	switch {
	case c.dir == "":
		return nil
	case c.record:
		return []string{"-XX:+IgnoreUnrecognizedVMOptions", "-XX:ArchiveClassesAtExit=" + file} // Java 13 and later
	case !exists(file):
		return nil
	default:
		return []string{"-XX:SharedArchiveFile=" + file}
	}
}

// classArchiveFor returns the class archive for a Kafka release and the installed Java version. The first call creates
// it by starting and stopping the servers, and caches it next to the jars.
func classArchiveFor(ctx context.Context, version string) (classArchive, error) {
	in, err := install(version, brokerRole, classArchive{})
	if err != nil {
		return classArchive{}, err
	}
	java, err := filepath.EvalSymlinks(in.Java)
	if err != nil {
		return classArchive{}, fmt.Errorf("find java: %w", err)
	}
	file, err := os.Stat(java)
	if err != nil {
		return classArchive{}, fmt.Errorf("find java: %w", err)
	}
	stamp := sha256.Sum256(fmt.Appendf(nil, "%s %d %d %s", java, file.Size(), file.ModTime().UnixNano(), in.Libs))
	dir, err := Cached(fmt.Sprintf("kafka-classes-%s-%x", version, stamp[:6]), func(dir string) error {
		if err := os.Mkdir(dir, 0o750); err != nil {
			return fmt.Errorf("create directory of classes: %w", err)
		}
		return record(ctx, version, classArchive{dir: dir, record: true})
	})
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EROFS) { // the cache is read-only
		return classArchive{}, nil
	}
	return classArchive{dir: dir}, err
}

// record starts and stops a broker, and its ZooKeeper if any, so that the JVMs write their class archives.
func record(ctx context.Context, version string, to classArchive) error {
	c, err := open(ctx, Options{Version: version}, to)
	if err != nil {
		return fmt.Errorf("start servers to record class archives: %w", err)
	}
	for _, b := range c.brokers {
		err = errors.Join(err, b.Stop())
	}
	if c.zk != nil {
		err = errors.Join(err, c.zk.Stop())
	}
	return errors.Join(err, c.Close())
}
