package applications

import (
	_ "embed"

	"github.com/causeway-mirror/causeway/test/kafkatest"
)

//go:embed pom.xml
var pom []byte

// Libs returns the directory with the applications' jars for a Kafka release, downloading them from Maven Central if
// needed (see kafkatest.Cached).
func Libs(version string) (string, error) {
	return kafkatest.Cached(libsName(version), func(dir string) error { return kafkatest.FetchJars(dir, pom, "-Dkafka="+version) })
}

func libsName(version string) string { return "application-libs-" + version }
