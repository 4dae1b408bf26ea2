package javaclient

import (
	"bufio"
	"crypto/sha256"
	_ "embed"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
)

//go:embed java/Client.java
var source []byte

// callTimeout limits one call. A consumer waits forever for an unreachable cluster.
const callTimeout = 3 * time.Minute

// Client is a running JVM. It is safe for concurrent use, but runs one call at a time.
type Client struct {
	process *os.Process
	errors  string // path of the JVM's standard error

	mu  sync.Mutex
	in  io.Writer
	out *bufio.Scanner
}

// Start starts a JVM with the client of a Kafka release (3.x or later), and stops it when the test ends.
func Start(t *testing.T, version string) *Client {
	t.Helper()
	kafkatest.Require(t)
	libs, err := kafkatest.Libs(version)
	require.NoError(t, err)
	jars := filepath.Join(libs, "*")
	classes, err := Compile(libs, "Client", source)
	require.NoError(t, err)
	java, err := kafkatest.JDK("java")
	require.NoError(t, err)
	dir := t.TempDir()
	cmd := exec.CommandContext(t.Context(), java, "-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData",
		"-Djava.io.tmpdir="+dir, "-cp", classes+string(os.PathListSeparator)+jars, "Client")
	stderr, err := os.Create(filepath.Join(dir, "stderr"))
	require.NoError(t, err)
	defer stderr.Close() // the JVM has its own descriptor
	cmd.Stderr = stderr
	in, err := cmd.StdinPipe()
	require.NoError(t, err)
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // the end of the test's context has killed the JVM
	return &Client{process: cmd.Process, errors: stderr.Name(), in: in, out: bufio.NewScanner(out)}
}

// Compile compiles a class against the jars in the directory libs, and returns the cached directory of the result.
func Compile(libs, class string, text []byte) (string, error) {
	name := fmt.Sprintf("java-client-%s-%.6x", filepath.Base(libs), sha256.Sum256(text))
	return kafkatest.Cached(name, func(dir string) error { return compile(filepath.Join(libs, "*"), dir, class, text) })
}

func compile(jars, dir, class string, text []byte) error {
	javac, err := kafkatest.JDK("javac")
	if err != nil {
		return fmt.Errorf("find javac: %w", err)
	}
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return fmt.Errorf("create the directory of the classes: %w", err)
	}
	file := filepath.Join(dir, class+".java")
	if err := os.WriteFile(file, text, 0o600); err != nil {
		return fmt.Errorf("write the Java source: %w", err)
	}
	if out, err := exec.Command(javac, "-nowarn", "-proc:none", "-cp", jars, "-d", dir, file).CombinedOutput(); err != nil {
		return fmt.Errorf("compile the Java client: %w\n%s", err, out)
	}
	return nil
}

// Record is a produced or consumed record. Its key and value must not contain tabs or line breaks.
type Record struct {
	Topic      string
	Partition  int32
	Offset     int64     // set only by Consume
	Time       time.Time // read only by Produce; zero means now
	Key, Value string
}

// Transaction is a group of records. Without the config transactional.id, they are produced without a transaction.
type Transaction struct {
	Records []Record
	Abort   bool
}

// Produce writes the records with one producer, and returns when all are acknowledged. config has producer configs.
func (c *Client) Produce(t *testing.T, bootstrap []string, config map[string]string, transactions ...Transaction) {
	t.Helper()
	var lines []string
	for _, txn := range transactions {
		var records []string
		for _, r := range txn.Records {
			millis := ""
			if !r.Time.IsZero() {
				millis = strconv.FormatInt(r.Time.UnixMilli(), 10)
			}
			records = append(records, fmt.Sprintf("record\t%s\t%d\t%s\t%s\t%s", r.Topic, r.Partition, millis, r.Key, r.Value))
		}
		switch {
		case config["transactional.id"] == "":
			lines = append(lines, records...)
		case txn.Abort:
			lines = append(append(append(lines, "begin"), records...), "abort")
		default:
			lines = append(append(append(lines, "begin"), records...), "commit")
		}
	}
	c.call(t, "produce", bootstrap, config, lines)
}

// Load starts a producer that writes unique values to all partitions of a topic until Kill is called. With the config
// transactional.id, it aborts every third transaction. Load returns at once, and the client accepts no further calls.
func (c *Client) Load(t *testing.T, bootstrap []string, config map[string]string, topic string) {
	t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sendLocked(t, "load", bootstrap, config, []string{"topic\t" + topic})
}

// Kill sends SIGKILL to the JVM.
func (c *Client) Kill() error { return c.process.Kill() }

// Group describes a run of a consumer group with one member.
type Group struct {
	ID     string
	Topics []string
	// Limits is the number of records to process, by topic and partition. Other partitions are read to their end.
	Limits map[string][]int
	// Config has consumer configs. The defaults are read_committed and auto.offset.reset=none.
	Config map[string]string
}

// Consume joins the group, processes records from the committed offsets on, commits, and leaves the group. It commits
// the offset after the last processed record, or the start position if it processed none. It returns the processed
// records.
func (c *Client) Consume(t *testing.T, bootstrap []string, g Group) []Record {
	t.Helper()
	config := map[string]string{
		"group.id": g.ID, "enable.auto.commit": "false", "isolation.level": "read_committed", "auto.offset.reset": "none",
		"fetch.max.wait.ms": "50", // closing a consumer waits for its last fetch
	}
	maps.Copy(config, g.Config)
	var lines []string
	for _, topic := range g.Topics {
		lines = append(lines, "topic\t"+topic)
		for p, limit := range g.Limits[topic] {
			lines = append(lines, fmt.Sprintf("limit\t%s\t%d\t%d", topic, p, limit))
		}
	}
	return c.call(t, "consume", bootstrap, config, lines)
}

func (c *Client) sendLocked(t *testing.T, command string, bootstrap []string, config map[string]string, lines []string) {
	t.Helper()
	request := []string{command, "config\tbootstrap.servers\t" + strings.Join(bootstrap, ",")}
	for key, value := range config {
		request = append(request, "config\t"+key+"\t"+value)
	}
	_, err := io.WriteString(c.in, strings.Join(append(request, lines...), "\n")+"\n\n")
	require.NoError(t, err)
}

// call sends one request, and returns the records of the response.
func (c *Client) call(t *testing.T, command string, bootstrap []string, config map[string]string, lines []string) []Record {
	t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	timeout := time.AfterFunc(callTimeout, func() { _ = c.process.Kill() }) // ends the response
	defer timeout.Stop()
	c.sendLocked(t, command, bootstrap, config, lines)
	var records []Record
	for c.out.Scan() {
		switch f := strings.Split(c.out.Text(), "\t"); f[0] {
		case "ok":
			return records
		case "error":
			require.FailNow(t, "the Java client failed", "%s: %s", command, f[1])
		case "record":
			r := Record{Topic: f[1], Key: f[4], Value: f[5]}
			_, err := fmt.Sscan(f[2]+" "+f[3], &r.Partition, &r.Offset)
			require.NoError(t, err)
			records = append(records, r)
		}
	}
	log, _ := os.ReadFile(c.errors) // only for the message
	require.FailNow(t, "the Java client exited or timed out", "%s:\n%s", command, log)
	return nil
}
