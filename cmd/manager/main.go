package main

import (
	"os"

	"github.com/causeway-mirror/causeway/internal/app/controller"
	"github.com/causeway-mirror/causeway/internal/program"
)

func main() { os.Exit(program.Main(controller.RunManager)) }
