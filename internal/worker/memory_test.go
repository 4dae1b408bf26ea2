package worker

import (
	"runtime"
	"runtime/debug"
	"testing"

	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestMemoryLimitIsRaisedOnlyWhileTheLiveHeapDoesNotFit(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	file := config.Default()
	resources := NewResources(&file)
	exhausted := func() bool { return len(resources.memoryConditions()) > 0 }
	if exhausted() {
		t.Fatal("a process without a limit is reported")
	}

	stop := LimitMemory(t.Context(), &file)
	defer stop()
	ballast := make([]byte, file.Worker.Memory)
	runtime.GC()
	testkit.AwaitTrue(t, exhausted, "the condition is reported")
	if limit := readMemoryUse().limit; limit > int64(file.Worker.Memory)*5/4 {
		t.Errorf("the limit %d exceeds the guarantee", limit)
	}

	runtime.KeepAlive(ballast)
	runtime.GC()
	testkit.AwaitTrue(t, func() bool { return !exhausted() }, "the condition ends")
}
