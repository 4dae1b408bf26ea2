// Command kafkalibs downloads the jars and the librdkafka package that a tier of the tests uses, and prints their directories:
//
//	kafkalibs default|integration|long
package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/causeway-mirror/causeway/test/kit/applibs"
	"github.com/causeway-mirror/causeway/test/kit/javahelix"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/switchtest"
)

func main() {
	if err := run(os.Stdout, os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "kafkalibs:", err)
		os.Exit(1)
	}
}

type download struct {
	libs    func(version string) (dir string, err error)
	version string
}

func downloadsByTier() map[string][]download {
	brokers := []download{
		{kafkatest.Libs, kafkatest.Kafka3},
		{kafkatest.Libs, kafkatest.Kafka4},
	}
	clients := []download{{applibs.Libs, kafkatest.Kafka4}}
	nightly := []download{
		{switchtest.PythonLibs, switchtest.Librdkafka},
		{kafkatest.Libs, kafkatest.Kafka0},
		{kafkatest.Libs, kafkatest.Kafka1},
		{kafkatest.Libs, kafkatest.Kafka2},
		{applibs.Libs, kafkatest.Kafka3},
		{kafkatest.MirrorMakerLibs, kafkatest.Kafka3},
		{javahelix.Libs, javahelix.Helix06},
		{javahelix.Libs, javahelix.Helix14},
	}
	return map[string][]download{
		"default":     brokers,
		"integration": slices.Concat(brokers, clients),
		"long":        slices.Concat(brokers, clients, nightly),
	}
}

func run(out io.Writer, args []string) error {
	downloads := downloadsByTier()
	if len(args) != 1 || downloads[args[0]] == nil {
		return errors.New("usage: kafkalibs default|integration|long")
	}
	for _, jars := range downloads[args[0]] {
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
