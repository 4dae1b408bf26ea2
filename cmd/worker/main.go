package main

import (
	"os"

	"github.com/causeway-mirror/causeway/internal/app/worker"
	"github.com/causeway-mirror/causeway/internal/program"
)

func main() { os.Exit(program.Main(worker.Run)) }
