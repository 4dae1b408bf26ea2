package worker

import (
	"context"
	"io"
	"runtime/debug"

	"github.com/causeway-mirror/causeway/internal/app/program"
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
)

func this() program.Program {
	return program.Program{Name: "causeway-worker", Options: options}
}

// Run is the program without its process: arguments in, exit code out.
func Run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	return this().Run(args, stdout, stderr, func() error {
		s, err := read(args)
		if err != nil {
			return err
		}
		debug.SetMemoryLimit(int64(s.Worker.Memory)) // the runtime collects harder near it instead of growing past it
		batch.SetMemoryLimit(int64(s.Worker.Memory))
		return serve(ctx, s, stderr)
	})
}
