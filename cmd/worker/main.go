package main

import (
	"os"

	"github.com/causeway-mirror/causeway/internal/app/program"
	"github.com/causeway-mirror/causeway/internal/app/worker"
)

func main() { os.Exit(program.Main(worker.Run)) }
