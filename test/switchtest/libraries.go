package switchtest

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/causeway-mirror/causeway/test/applications"
	"github.com/causeway-mirror/causeway/test/javaclient"
	"github.com/causeway-mirror/causeway/test/kafkad"
	"github.com/causeway-mirror/causeway/test/kafkatest"
)

// The client libraries.
const (
	Java3      = "java3"
	Java4      = "java4"
	Librdkafka = "librdkafka"
	Franz      = "franz"
	Sarama     = "sarama"
)

// ConfluentKafka is the version of the Python package whose wheel contains librdkafka.
const ConfluentKafka = "2.16.2"

var (
	//go:embed clients/Clients.java
	javaSource []byte
	//go:embed clients/clients.py
	pythonSource string
)

// PythonLibs returns the directory with a version of confluent-kafka, installing it from PyPI if needed (see
// kafkatest.Cached).
func PythonLibs(version string) (string, error) {
	tag, err := exec.Command("python3", "-c", "import sys; print(sys.implementation.cache_tag)").Output()
	if err != nil {
		return "", fmt.Errorf("the librdkafka clients need python3 with pip: %w", err)
	}
	return kafkatest.Cached("confluent-kafka-"+version+"-"+strings.TrimSpace(string(tag)), func(dir string) error {
		pip := exec.Command("python3", "-m", "pip", "install", "-q", "--only-binary", ":all:", "--target", dir, "confluent-kafka=="+version)
		if out, err := pip.CombinedOutput(); err != nil {
			return fmt.Errorf("install confluent-kafka with pip: %w\n%s", err, out)
		}
		return nil
	})
}

// command returns the command line of a library's process, which has its own directory.
func command(ctx context.Context, library, dir string) ([]string, error) {
	switch library {
	case Librdkafka:
		libs, err := PythonLibs(ConfluentKafka)
		return []string{"env", "PYTHONPATH=" + libs, "python3", "-c", pythonSource}, err
	case Franz, Sarama:
		program := filepath.Join(filepath.Dir(dir), "goclients") // the second build finds the program up to date
		build := exec.CommandContext(ctx, "go", "build", "-o", program, "github.com/causeway-mirror/causeway/test/switchtest/goclients")
		if out, err := build.CombinedOutput(); err != nil {
			return nil, fmt.Errorf("build the Go clients: %w\n%s", err, out)
		}
		return []string{program, library}, nil
	}
	java, errJava := kafkatest.JDK("java")
	jars, errJars := applications.Libs(map[string]string{Java3: kafkatest.Kafka3, Java4: kafkatest.Kafka4}[library])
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
