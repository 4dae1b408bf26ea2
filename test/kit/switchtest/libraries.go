package switchtest

import (
	"context"
	"embed"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/causeway-mirror/causeway/test/kit/applibs"
	"github.com/causeway-mirror/causeway/test/kit/javaclient"
	"github.com/causeway-mirror/causeway/test/kit/kafkad"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
)

// The client libraries.
const (
	Java3        = "java3"
	Java4        = "java4"
	Librdkafka   = "librdkafka"
	Franz        = "franz"
	Sarama       = "sarama"
	KafkaGo      = "kafkago"
	KafkaPython3 = "kafkapython3"
	KafkaPython2 = "kafkapython2"
	// PinnedKafkaPython is KafkaPython2 with the request versions of Kafka 0.10.1, which Kafka 4 has removed (KIP-896).
	PinnedKafkaPython = "pinned"
	Aiokafka          = "aiokafka"
	KafkaJS           = "kafkajs"
)

// The versions of the packages from PyPI and npm. The versions of the Go libraries are in go.mod and kafkago/go.mod.
const (
	confluentKafkaVersion = "2.16.2" // its wheel contains librdkafka
	kafkaPython3Version   = "3.0.13"
	kafkaPython2Version   = "2.0.2"
	pinnedAPIVersion      = "0.10.1"
	aiokafkaVersion       = "0.15.0"
	kafkaJSVersion        = "2.2.4"
)

var (
	//go:embed clients/Clients.java
	javaSource []byte
	//go:embed clients/*.py clients/*.cjs
	scripts embed.FS
)

// Title returns the usual name of a library, with its version.
func Title(ctx context.Context, library string) (string, error) {
	module, isGo := map[string]string{
		Franz: "github.com/twmb/franz-go", Sarama: "github.com/IBM/sarama", KafkaGo: "github.com/segmentio/kafka-go",
	}[library]
	if isGo {
		version, err := runGo(ctx, library, "list", "-m", "-f", "{{.Version}}", module)
		return filepath.Base(module) + " " + strings.TrimPrefix(version, "v"), err
	}
	return map[string]string{
		Java3:        "Java " + kafkatest.Kafka3,
		Java4:        "Java " + kafkatest.Kafka4,
		Librdkafka:   "librdkafka " + confluentKafkaVersion,
		KafkaPython3: "kafka-python " + kafkaPython3Version,
		KafkaPython2: "kafka-python " + kafkaPython2Version,
		Aiokafka:     "aiokafka " + aiokafkaVersion,
		KafkaJS:      "KafkaJS " + kafkaJSVersion,
	}[library], nil
}

// output runs a program, and returns its standard output.
func output(cmd *exec.Cmd) (string, error) {
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("run %s: %w\n%s", cmd, err, stderr.String())
	}
	return strings.TrimSpace(string(out)), nil
}

// PythonLibs returns the directory with a Python library, installing it from PyPI if needed (see kafkatest.Cached).
func PythonLibs(library string) (string, error) {
	requirements := map[string][]string{
		Librdkafka:   {"confluent-kafka==" + confluentKafkaVersion},
		KafkaPython3: {"kafka-python==" + kafkaPython3Version},
		KafkaPython2: {"kafka-python==" + kafkaPython2Version},
		Aiokafka:     {"aiokafka==" + aiokafkaVersion, "typing-extensions==4.16.0"},
	}[library]
	tag, err := output(exec.Command("python3", "-c", "import sys; print(sys.implementation.cache_tag)"))
	if err != nil {
		return "", fmt.Errorf("the %s clients need python3 with pip: %w", library, err)
	}
	return kafkatest.Cached(strings.ReplaceAll(requirements[0], "==", "-")+"-"+tag, func(dir string) error {
		pip := exec.Command("python3", "-m", "pip", "install", "-q", "--only-binary", ":all:", "--target", dir)
		pip.Args = append(pip.Args, requirements...)
		_, err := output(pip)
		return err
	})
}

// command returns the command line of a library's process, which has its own directory.
func command(ctx context.Context, library, dir string) ([]string, error) {
	switch library {
	case Librdkafka:
		return pythonCommand(library, dir, "librdkafka_clients.py")
	case KafkaPython3, KafkaPython2:
		return pythonCommand(library, dir, "kafka_python_clients.py")
	case PinnedKafkaPython:
		args, err := pythonCommand(KafkaPython2, dir, "kafka_python_clients.py")
		return append(args, pinnedAPIVersion), err
	case Aiokafka:
		return pythonCommand(library, dir, "aiokafka_clients.py")
	case KafkaJS:
		return nodeCommand(ctx, dir)
	case Franz, Sarama, KafkaGo:
		program, errPath := filepath.Abs(filepath.Join(dir, "..", "bin", goProgram(library)))
		_, err := runGo(ctx, library, "build", "-o", program) // a second build finds the program up to date
		return []string{program, library}, errors.Join(errPath, err)
	default:
		return javaCommand(library, dir)
	}
}

// goProgram returns the directory of this package that has the clients of a Go library.
func goProgram(library string) string {
	if library == KafkaGo {
		return "kafkago"
	}
	return "goclients"
}

// runGo runs the go command in the source directory of a library's clients.
func runGo(ctx context.Context, library string, args ...string) (string, error) {
	root, err := output(exec.CommandContext(ctx, "go", "list", "-m", "-f", "{{.Dir}}"))
	if err != nil {
		return "", err
	}
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Dir = filepath.Join(root, "test", "kit", "switchtest", goProgram(library))
	return output(cmd)
}

// extractScript copies all scripts to a new directory in dir, and returns the path of one of them.
func extractScript(dir, name string) (string, error) {
	dir, err := os.MkdirTemp(dir, "scripts")
	if err != nil {
		return "", err
	}
	return filepath.Join(dir, "clients", name), os.CopyFS(dir, scripts)
}

func pythonCommand(library, dir, name string) ([]string, error) {
	libs, err := PythonLibs(library)
	if err != nil {
		return nil, err
	}
	script, err := extractScript(dir, name)
	return []string{"env", "PYTHONPATH=" + libs, "python3", script}, err
}

func nodeCommand(ctx context.Context, dir string) ([]string, error) {
	libs, err := kafkatest.Cached("kafkajs-"+kafkaJSVersion, func(prefix string) error {
		// KafkaJS has no dependencies, so it needs no lock file.
		_, err := output(exec.CommandContext(ctx, "npm", "install", "--no-save", "--no-audit", "--ignore-scripts",
			"--prefix", prefix, "kafkajs@"+kafkaJSVersion))
		return err
	})
	if err != nil {
		return nil, err
	}
	script, err := extractScript(dir, "kafkajs_clients.cjs")
	return []string{"env", "NODE_PATH=" + filepath.Join(libs, "node_modules"), "node", script}, err
}

func javaCommand(library, dir string) ([]string, error) {
	java, errJava := kafkatest.JDK("java")
	jars, errJars := applibs.Libs(map[string]string{Java3: kafkatest.Kafka3, Java4: kafkatest.Kafka4}[library])
	if err := errors.Join(errJava, errJars); err != nil {
		return nil, err
	}
	classes, err := javaclient.Compile(jars, "Clients", javaSource)
	if err != nil {
		return nil, err
	}
	install := kafkad.Install{Java: java, Libs: classes + string(os.PathListSeparator) + jars, LogLevel: "INFO", ShortLived: true}
	return install.Command(dir, "512m", "Clients")
}
