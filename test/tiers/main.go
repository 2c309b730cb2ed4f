// Command tiers runs the tests that test/slow.txt gives to a tier, and prints the time of each
// package. The Makefile sets a tier up, and then runs this command in the top folder:
//
//	go run ./test/tiers [-n] [-only FOLDER] TIER [FLAG OF GO TEST...]
//
// The name "others" stands for all tiers of CI but "test".
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path"
	"slices"
	"syscall"

	"github.com/statefun-kafka/statefun-kafka/test/harness/tiers"
)

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "tiers:", err)
		os.Exit(1)
	}
}

func run() error {
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer cancel()
	dry := flag.Bool("n", false, "print the commands of go test, and run none")
	only := flag.String("only", "", `run only the packages in this folder; "engine" stands for all packages of the product`)
	flag.Parse()
	if flag.NArg() == 0 {
		return errors.New("name a tier of " + tiers.File)
	}
	root, err := os.Getwd()
	if err != nil {
		return fmt.Errorf("find the checkout: %w", err)
	}
	r, err := newRunner(root)
	if err != nil {
		return err
	}
	r.flags, r.dry = flag.Args()[1:], *dry
	if *only == "engine" {
		r = r.only(testPackage.isEngine)
	} else if *only != "" {
		r = r.only(func(p testPackage) bool { return within(p.folder, path.Clean(*only)) })
	}
	if flag.Arg(0) == "others" {
		return r.runOthers(ctx)
	}
	t, found := findTier(flag.Arg(0))
	if !found {
		return fmt.Errorf("there is no tier %q: see %s", flag.Arg(0), tiers.File)
	}
	_, err = r.run(ctx, t)
	return err
}

func newRunner(root string) (r runner, err error) {
	r = runner{root: root, out: os.Stdout}
	if r.table, err = tiers.Read(root); err != nil {
		return r, err
	}
	for _, line := range r.table.Lines {
		for _, name := range line.Tiers {
			if _, found := findTier(name); !found { // a misspelt tier would take its tests out of CI
				return r, fmt.Errorf("%s:%d: there is no tier %q", tiers.File, line.Number, name)
			}
		}
	}
	r.packages, err = findPackages(os.DirFS(root))
	return r, err
}

func findTier(name string) (_ tier, found bool) {
	i := slices.IndexFunc(allTiers, func(t tier) bool { return t.name == name })
	if i < 0 {
		return tier{}, false
	}
	return allTiers[i], true
}
