package main

import (
	"os"

	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/internal/ureplicator"
)

func main() { os.Exit(program.Main(ureplicator.RunManager)) }
