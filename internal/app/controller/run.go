package controller

import (
	"context"
	"io"

	"github.com/causeway-mirror/causeway/internal/app/program"
)

func this() program.Program {
	return program.Program{Name: "causeway-controller", Options: options}
}

// Run is the program without its process: arguments in, exit code out.
func Run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	return this().Run(args, stdout, stderr, func() error {
		s, err := read(args)
		if err != nil {
			return err
		}
		return serve(ctx, s, stderr)
	})
}
