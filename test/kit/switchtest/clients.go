package switchtest

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// The kinds of client. Consumers use read_committed if their library has it, and group members commit on revocation.
const (
	// Idempotent writes record n to partition n modulo the number of partitions.
	Idempotent = "idempotent"
	// Default is like Idempotent, with the default settings of a library that is not idempotent by default.
	Default = "default"
	// Acknowledged is like Default, with acks=all. It is for kafka-go, whose default is acks=0.
	Acknowledged = "acknowledged"
	// Transactional writes record n to every partition in one transaction, which it aborts if n is a multiple of AbortEvery.
	Transactional = "transactional"
	Eager         = "eager"
	Cooperative   = "cooperative"
	Static        = "static"
	KIP848        = "kip848"
	// Manual assigns all partitions to itself. With Java and librdkafka, it also commits.
	Manual = "manual"
	// Streams counts the records of each idempotent producer with exactly_once_v2. For each record, it writes
	// "COUNT PRODUCER:NUMBER" to the topic NAME-output.
	Streams = "streams"
)

// AbortEvery is the interval of the transactions that a producer aborts on purpose.
const AbortEvery = 5

// Client describes a producer, or all members of a group.
type Client struct {
	Name          string // also the group ID or the transactional ID
	Library, Kind string
	Members       int // 0 means 1
	Bootstrap     string
	Topics        []string
	Partitions    int           // of each topic
	Rate          int           // records per second
	Linger        time.Duration // of a Java or franz-go producer; 0 means the default
	FetchWait     time.Duration // sarama keeps its default, because its group requests wait for its Fetch requests
	// User turns on SASL, with SCRAM-SHA-256. CAFile adds TLS, and varies the mechanism. Only Java, librdkafka, franz-go
	// and sarama use CAFile.
	CAFile, User, Password string
	// Uncompressed turns off the default compression of franz-go. KafkaJS and the pure Python libraries need a plugin to
	// read Snappy.
	Uncompressed bool
	// CommitsLost makes a Java member commit the offsets of its records, without leader epochs, when it has lost its
	// partitions. Many applications do that, because onPartitionsLost calls onPartitionsRevoked by default.
	CommitsLost bool
	// MayFail records the event "failed" in the history. Otherwise that event ends every wait with an error.
	MayFail bool

	// The fields below are guarded by Applications.mu.
	history History
	running []string // the client IDs
	started int
}

// Produces reports whether the client is a producer.
func (c *Client) Produces() bool {
	return slices.Contains([]string{Default, Acknowledged, Idempotent, Transactional}, c.Kind)
}

func (c *Client) settings() []string {
	mechanism := ""
	if c.User != "" {
		mechanism = "SCRAM-SHA-256"
	}
	if c.CAFile != "" {
		mechanism = map[string]string{
			Java3: "PLAIN", Java4: "SCRAM-SHA-512", Librdkafka: "SCRAM-SHA-256", Franz: "SCRAM-SHA-512", Sarama: "PLAIN",
		}[c.Library]
	}
	return []string{
		"kind=" + c.Kind, "group=" + c.Name, "bootstrap=" + c.Bootstrap, "topics=" + strings.Join(c.Topics, ","),
		"partitions=" + strconv.Itoa(c.Partitions), "rate=" + strconv.Itoa(c.Rate), "abort_every=" + strconv.Itoa(AbortEvery),
		"linger_ms=" + strconv.FormatInt(c.Linger.Milliseconds(), 10), "uncompressed=" + strconv.FormatBool(c.Uncompressed),
		"fetch_min_bytes=65536", "fetch_wait_ms=" + strconv.FormatInt(c.FetchWait.Milliseconds(), 10),
		"mechanism=" + mechanism, "ca=" + c.CAFile, "user=" + c.User, "password=" + c.Password,
		"commits_lost=" + strconv.FormatBool(c.CommitsLost),
	}
}

// Applications runs clients and records their events. Its methods must not be called concurrently.
type Applications struct {
	Dir     string // gets a directory with logs for each library
	Clients []*Client

	inputs  map[string]io.WriteCloser // by library
	readers sync.WaitGroup

	mu      sync.Mutex
	byID    map[string]*Client
	failure error
}

// Start starts a client, also after Stop. It does not wait for the client to connect.
func (a *Applications) Start(ctx context.Context, c *Client) error {
	if a.inputs == nil {
		a.inputs, a.byID = map[string]io.WriteCloser{}, map[string]*Client{}
	}
	if a.inputs[c.Library] == nil {
		if err := a.launch(ctx, c.Library); err != nil {
			return fmt.Errorf("start the process of %s: %w", c.Library, err)
		}
	}
	if !slices.Contains(a.Clients, c) {
		a.Clients = append(a.Clients, c)
	}
	a.mu.Lock()
	for range max(1, c.Members) {
		id := c.Name
		c.started++
		if c.started > 1 {
			id += "." + strconv.Itoa(c.started)
		}
		a.byID[id], c.running = c, append(c.running, id)
	}
	a.mu.Unlock()
	return a.Send(c, "start", c.settings()...)
}

// Send sends a command to each running member of a client.
func (a *Applications) Send(c *Client, verb string, args ...string) (err error) {
	for _, id := range a.running(c) {
		_, errWrite := fmt.Fprintln(a.inputs[c.Library], strings.Join(append([]string{verb, id}, args...), "\t"))
		err = errors.Join(err, errWrite)
	}
	return err
}

func (a *Applications) running(c *Client) []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(c.running)
}

// Stop closes clients, and waits until they have stopped.
func (a *Applications) Stop(ctx context.Context, clients ...*Client) (err error) {
	for _, c := range clients {
		err = errors.Join(err, a.Send(c, "stop"))
	}
	return errors.Join(err, a.Await(ctx, clients, func(c *Client) error {
		if len(a.running(c)) > 0 {
			return errors.New("the client has not stopped")
		}
		return nil
	}))
}

// Close ends all processes.
func (a *Applications) Close() {
	for _, input := range a.inputs {
		_ = input.Close() // fails only if the process has exited
	}
	a.readers.Wait()
}

func (a *Applications) launch(ctx context.Context, library string) error {
	dir := filepath.Join(a.Dir, library)
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return err
	}
	args, err := command(ctx, library, dir)
	if err != nil {
		return err
	}
	stderr, err := os.Create(filepath.Join(dir, "out.log"))
	if err != nil {
		return err
	}
	defer stderr.Close() // the process has its own descriptor
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Stderr = stderr
	input, errIn := cmd.StdinPipe()
	output, errOut := cmd.StdoutPipe()
	if err := errors.Join(errIn, errOut, cmd.Start()); err != nil {
		return err
	}
	a.inputs[library] = input
	a.readers.Go(func() {
		for lines := bufio.NewScanner(output); lines.Scan(); {
			a.handle(lines.Text(), time.Now())
		}
		_ = cmd.Wait()                       // the message below has the exit status
		log, _ := os.ReadFile(stderr.Name()) // only for the message
		a.mu.Lock()
		defer a.mu.Unlock()
		a.failure = errors.Join(a.failure, fmt.Errorf("the process of %s ended with %s: %s", library, cmd.ProcessState, log[max(0, len(log)-2000):]))
	})
	return nil
}

func (a *Applications) handle(line string, at time.Time) {
	id, rest, _ := strings.Cut(line, " ")
	event, detail, _ := strings.Cut(rest, " ")
	a.mu.Lock()
	defer a.mu.Unlock()
	switch c := a.byID[id]; {
	case c == nil: // a JVM writes its warnings to the standard output
	case event == "record":
		text, value, _ := strings.Cut(detail, " ")
		partition, err := strconv.Atoi(text)
		record, errValue := ParseRecord(int32(partition), value)
		if err = errors.Join(err, errValue); err != nil {
			a.failure = errors.Join(a.failure, err)
		}
		c.history.Records = append(c.history.Records, Observation{record, at})
	case event == "stopped":
		c.running = slices.DeleteFunc(c.running, func(other string) bool { return other == id })
	case event == "failed" && !c.MayFail:
		a.failure = errors.Join(a.failure, errors.New(line))
	default:
		c.history.Messages = append(c.history.Messages, Message{rest, at})
	}
}
