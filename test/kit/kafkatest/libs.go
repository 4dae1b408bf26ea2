package kafkatest

import (
	_ "embed"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/causeway-mirror/causeway/test/kit/kafkad"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

const (
	// Kafka0 is the oldest supported source. It has no record batches, no idempotent producers and no DescribeConfigs.
	Kafka0 = "0.10.2.2"
	// Kafka1 is an old release without topic IDs, fetch leader epochs, zstd and DescribeProducers. It forgets a
	// producer ID when the producer's last record is deleted, and then accepts only sequence 0 from it.
	Kafka1 = "1.1.1"
	// Kafka2 is an old release without topic IDs and DescribeProducers.
	Kafka2 = "2.4.1"
	// Kafka3 is the release tested with ZooKeeper. Kafka 3 is the last major version that supports ZooKeeper.
	Kafka3 = "3.9.2"
	// Kafka4 is the release tested with KRaft.
	Kafka4 = "4.4.0"
)

//go:embed pom.xml
var pom []byte

//go:embed old.xml
var oldPom []byte

// Libs returns the directory with the jars of a Kafka release, downloading them from Maven Central if needed (see
// Cached).
func Libs(version string) (string, error) {
	model := pom
	if version == Kafka0 || version == Kafka1 || version == Kafka2 {
		model = oldPom
	}
	return Cached("kafka-libs-"+version, func(dir string) error { return FetchJars(dir, model, "-Dkafka="+version) })
}

// Cached returns the named cache directory under CAUSEWAY_KAFKA_HOME, or by default under causeway in the user's cache
// directory. If it does not exist, fill is called to create it. A file lock lets several processes call Cached
// concurrently. The directory is renamed into place only when complete, so a partial download is never used.
func Cached(name string, fill func(dir string) error) (string, error) {
	home, err := libsHome()
	if err != nil {
		return "", err
	}
	dir := filepath.Join(home, name)
	if exists(dir) {
		return dir, nil
	}
	if err := os.MkdirAll(home, 0o750); err != nil {
		return "", fmt.Errorf("create cache directory: %w", err)
	}
	lock, err := os.OpenFile(dir+".lock", os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return "", fmt.Errorf("open lock of %s: %w", name, err)
	}
	defer lock.Close() // releases the lock
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		return "", fmt.Errorf("lock %s: %w", name, err)
	}
	if exists(dir) { // another process created it while we waited for the lock
		return dir, nil
	}
	tmp, err := os.MkdirTemp(home, "fetch-")
	if err != nil {
		return "", fmt.Errorf("create directory for %s: %w", name, err)
	}
	defer os.RemoveAll(tmp) // best effort
	made := filepath.Join(tmp, "made")
	if err := fill(made); err != nil {
		return "", err
	}
	if err := os.Rename(made, dir); err != nil {
		return "", fmt.Errorf("move %s into place: %w", name, err)
	}
	return dir, nil
}

// FetchJars creates dir and uses Maven to download a project's dependencies into it. model is the POM, and properties
// are Maven arguments such as -Dname=value.
func FetchJars(dir string, model []byte, properties ...string) error {
	file := dir + ".pom.xml"
	if err := os.WriteFile(file, model, 0o600); err != nil {
		return fmt.Errorf("write pom: %w", err)
	}
	args := append([]string{"-q", "-B", "-f", file, "dependency:copy-dependencies", "-DoutputDirectory=" + dir}, properties...)
	if out, err := exec.Command("mvn", args...).CombinedOutput(); err != nil { // Maven has its own time-outs
		return fmt.Errorf("fetch jars with maven %v: %w\n%s", properties, err, out)
	}
	return nil
}

func libsHome() (string, error) { return kafkad.Cache(os.Getenv("CAUSEWAY_KAFKA_HOME")) }

// JDK returns the path of a JDK program such as java or javac, from JAVA_HOME if set and otherwise from PATH.
func JDK(program string) (string, error) { return kafkad.JDK(os.Getenv("JAVA_HOME"), program) }

// briefJVMs reports whether servers start with reduced JIT compilation. UseBriefJVMs sets it.
var briefJVMs bool //nolint:gochecknoglobals // a property of the process, like testing.Testing

// UseBriefJVMs makes a program start servers as a test binary does: with less JIT compilation, which saves CPU time but
// lowers the peak throughput. Call it before the first server starts.
func UseBriefJVMs() { briefJVMs = true }

// install returns the installation used to run servers of a Kafka release. CAUSEWAY_KAFKA_LOG sets their log level.
func install(version, role string, archive classArchive) (kafkad.Install, error) {
	java, err := JDK("java")
	if err != nil {
		return kafkad.Install{}, fmt.Errorf("find java: %w", err)
	}
	libs, err := Libs(version)
	return kafkad.Install{
		Java: java, Libs: libs, LogLevel: os.Getenv("CAUSEWAY_KAFKA_LOG"), ShortLived: (testing.Testing() || briefJVMs) && !testkit.Long(), Flags: archive.flags(role),
	}, err
}

// Missing returns the reason why brokers of a release cannot run on this machine, or nil if they can.
func Missing(version string) error { return MissingJars("kafka-libs-" + version) }

// MissingJars returns an error that explains why the Java programs in the named cache directory cannot run on this
// machine. It returns nil if they can run.
func MissingJars(name string) error {
	if _, err := JDK("java"); err != nil {
		return errors.New("java is not installed")
	}
	home, err := libsHome()
	if err != nil {
		return err
	}
	if exists(filepath.Join(home, name)) {
		return nil
	}
	if _, err := exec.LookPath("mvn"); err != nil {
		return fmt.Errorf("%s is not in %s and mvn, which fetches it, is not installed", name, home)
	}
	return nil
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
