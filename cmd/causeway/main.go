package main

import (
	"os"

	"github.com/causeway-mirror/causeway/internal/cli"
	"github.com/causeway-mirror/causeway/internal/program"
)

func main() { os.Exit(program.Main(cli.Run)) }
