// Command setup installs into the cache folder what the tests of some tiers take from package sdks. Run it in the top folder:
//
//	go run ./test/harness/sdks/setup core programs kafka sdks deploy
//
// With -wheels it prints the folder of sdks.Wheels, for the tests of other Go modules. With
// -site it prints the interpreter of sdks.SiteTools, for make docs.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/statefun-kafka/statefun-kafka/test/harness/sdks"
)

// A need installs one thing if it is missing, and gives its path.
type need func(ctx context.Context) (string, error)

// tiers are the needs of each tier. Those of core and programs take nothing but python3.
var tiers = map[string][]need{
	"core":     {sdks.PythonTools},
	"programs": {sdks.Python, sdks.PythonTools, sdks.Wheels, sdks.UV, sdks.Schemathesis, sdks.WebLibraries, sdks.PostgresClient},
	"kafka":    {sdks.Python, sdks.NewestPython, sdks.ConfluentClient, sdks.DataLibraries, sdks.WebLibraries},
	"sdks":     {allLanguages, sdks.DataLibraries},
	"deploy":   {sdks.Axe, sdks.PythonTools, sdks.Wheels, sdks.SiteTools},
}

func allLanguages(ctx context.Context) (string, error) {
	const sources = "test/sdks/functions"
	if _, err := sdks.Install(ctx, sources, sdks.All()); err != nil {
		return "", err
	}
	_, err := sdks.Adapters(ctx, sources)
	return "", err
}

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "setup:", err)
		os.Exit(1)
	}
}

func run() error {
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer cancel()
	wheels := flag.Bool("wheels", false, "only print the folder of the wheels that pip needs to install ./python")
	site := flag.Bool("site", false, "only print the Python that builds the manual's site")
	flag.Parse()
	if *site {
		interpreter, err := sdks.SiteTools(ctx)
		fmt.Println(interpreter)
		return err
	}
	if *wheels {
		folder, err := sdks.Wheels(ctx)
		fmt.Println(folder)
		return err
	}
	var needs []need
	for _, tier := range flag.Args() {
		if tiers[tier] == nil {
			return fmt.Errorf("there is no tier %q: %w", tier, errTiers)
		}
		needs = append(needs, tiers[tier]...)
	}
	if needs == nil {
		return errTiers
	}
	for _, install := range needs {
		if _, err := install(ctx); err != nil {
			return err
		}
	}
	return nil
}

var errTiers = errors.New("name one or more of core, programs, kafka, sdks and deploy")
