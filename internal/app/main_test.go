package app

import (
	"flag"
	"testing"

	"github.com/causeway-mirror/causeway/test/testkit"
)

func TestMain(m *testing.M) {
	flag.Parse()
	if !testing.Short() {
		// Most tests spend their time waiting for heartbeats and retries, so the number of cores is no useful limit.
		flag.Set("test.parallel", "12")
	}
	testkit.Main(m)
}
