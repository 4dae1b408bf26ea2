// Package applibs downloads the jars of Kafka's Java clients, Kafka Streams, Kafka Connect and the Parallel Consumer.
package applibs

import (
	_ "embed"

	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
)

//go:embed pom.xml
var pom []byte

// Libs returns the directory with the applications' jars for a Kafka release, downloading them from Maven Central if
// needed (see kafkatest.Cached).
func Libs(version string) (string, error) {
	return kafkatest.Cached(Name(version), func(dir string) error { return kafkatest.FetchJars(dir, pom, "-Dkafka="+version) })
}

// Name returns the name of that directory in the cache.
func Name(version string) string { return "application-libs-" + version }
