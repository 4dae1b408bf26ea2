package main

import (
	"os"

	"github.com/causeway-mirror/causeway/internal/app/program"
	"github.com/causeway-mirror/causeway/internal/cli"
)

func main() { os.Exit(program.Main(cli.Run)) }
