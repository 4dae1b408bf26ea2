// Command kafkalibs downloads the jars and the librdkafka package that the tests use, and prints their directories.
package main

import (
	"fmt"
	"io"
	"os"

	"github.com/causeway-mirror/causeway/test/kit/applibs"
	"github.com/causeway-mirror/causeway/test/kit/javahelix"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/switchtest"
)

func main() {
	if err := run(os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "kafkalibs:", err)
		os.Exit(1)
	}
}

func run(out io.Writer) error {
	for _, jars := range []struct {
		libs    func(version string) (dir string, err error)
		version string
	}{
		{kafkatest.Libs, kafkatest.Kafka0},
		{kafkatest.Libs, kafkatest.Kafka1},
		{kafkatest.Libs, kafkatest.Kafka2},
		{kafkatest.Libs, kafkatest.Kafka3},
		{kafkatest.Libs, kafkatest.Kafka4},
		{kafkatest.MirrorMakerLibs, kafkatest.Kafka3},
		{applibs.Libs, kafkatest.Kafka3},
		{applibs.Libs, kafkatest.Kafka4},
		{javahelix.Libs, javahelix.Helix06},
		{javahelix.Libs, javahelix.Helix14},
		{switchtest.PythonLibs, switchtest.Librdkafka},
	} {
		dir, err := jars.libs(jars.version)
		if err != nil {
			return err
		}
		if _, err := fmt.Fprintln(out, dir); err != nil {
			return err
		}
	}
	return nil
}
