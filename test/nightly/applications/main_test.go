package applications

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/applibs"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkad"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// shared is started by the first test that needs it.
var shared environment

func TestMain(m *testing.M) { testkit.Main(stopShared{m}) }

// stopShared runs the tests and stops the shared processes before the check for leaked goroutines.
type stopShared struct{ m *testing.M }

func (s stopShared) Run() int {
	code := s.m.Run()
	if err := shared.stop(); err != nil {
		fmt.Fprintln(os.Stderr, "stop the shared processes:", err)
		code = max(code, 1)
	}
	return code
}

// environment holds the processes that all tests share. kafkatest.Shared has only one broker for each release, but the
// streams group protocol needs Kafka 4 on both sides.
type environment struct {
	once       sync.Once
	err        error
	dir        string
	sjc1, dca1 *kafkatest.Cluster
	jvm        *kafkad.Process
	jvmAddress string
	names      atomic.Int64 // makes names unique, also with -count
}

// use starts the environment if necessary. Like kafkatest.Require, it skips the test if that is impossible.
func (e *environment) use(t *testing.T) {
	t.Helper()
	kafkatest.Require(t)
	if err := kafkatest.MissingJars(applibs.Name(kafkatest.Kafka4)); err != nil {
		t.Skipf("no application libraries: %v", err)
	}
	e.once.Do(func() { e.err = e.start(t.Context()) })
	require.NoError(t, e.err)
	testkit.KeepLog(t, e.jvm.Name, e.jvm.Log)
	testkit.KeepLog(t, "sjc1", e.sjc1.Broker(0).Log)
	testkit.KeepLog(t, "dca1", e.dca1.Broker(0).Log)
	testkit.AwaitTrue(t, func() bool {
		require.True(t, e.jvm.Running(), "the JVM of the applications has exited")
		return harness.NewAPI(t, e.jvmAddress).Get("/").Status != 0
	})
}

func (e *environment) start(ctx context.Context) (err error) {
	if e.dir, err = os.MkdirTemp("", "causeway-applications-"); err != nil {
		return err
	}
	options := kafkatest.Options{LongSessions: true, Config: map[string]string{
		"group.streams.initial.rebalance.delay.ms": "0",
		"group.streams.assignment.interval.ms":     "0",
		"group.streams.heartbeat.interval.ms":      "200",
		"group.streams.min.heartbeat.interval.ms":  "200",
	}}
	var (
		wg   sync.WaitGroup
		errs [3]error
	)
	wg.Go(func() { e.sjc1, errs[0] = kafkatest.Open(ctx, options) })
	wg.Go(func() { e.dca1, errs[1] = kafkatest.Open(ctx, options) })
	errs[2] = e.startJVM()
	wg.Wait()
	return errors.Join(errs[:]...)
}

func (e *environment) startJVM() error {
	ports, err := kafkad.FreePorts(1)
	if err != nil {
		return err
	}
	source, err := filepath.Abs(filepath.Join("java", "Applications.java"))
	if err != nil {
		return err
	}
	args, err := javaCommand(applibs.Libs, kafkatest.Kafka4, e.dir, source, strconv.Itoa(ports[0]))
	if err != nil {
		return err
	}
	e.jvm = &kafkad.Process{Name: "applications", Dir: e.dir, Args: args}
	e.jvmAddress = kafkad.Loopback(ports[0])
	return e.jvm.Launch()
}

// javaCommand returns the command line of a Java program that logs to dir. main is a class or a source file.
func javaCommand(libs func(version string) (string, error), version, dir, main string, args ...string) ([]string, error) {
	java, err := kafkatest.JDK("java")
	if err != nil {
		return nil, err
	}
	jars, err := libs(version)
	if err != nil {
		return nil, err
	}
	install := kafkad.Install{Java: java, Libs: jars, LogLevel: os.Getenv("CAUSEWAY_KAFKA_LOG"), ShortLived: true}
	return install.Command(dir, "768m", main, args...)
}

func (e *environment) stop() (err error) {
	if e.jvm != nil {
		err = e.jvm.Kill()
	}
	for _, cluster := range []*kafkatest.Cluster{e.sjc1, e.dca1} {
		if cluster != nil {
			err = errors.Join(err, cluster.Close())
		}
	}
	return errors.Join(err, os.RemoveAll(e.dir))
}
