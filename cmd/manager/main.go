package main

import (
	"os"

	"github.com/causeway-mirror/causeway/internal/app/manager"
	"github.com/causeway-mirror/causeway/internal/program"
)

func main() { os.Exit(program.Main(manager.Run)) }
