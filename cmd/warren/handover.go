package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"warren.io/warren/runtime/addons/upgrades"
	"warren.io/warren/runtime/addons/upgrades/guard"
	"warren.io/warren/runtime/cluster/membership"
)

// handOver passes a command line to the program to which this machine's node has upgraded itself, if there is one.
// It comes before the flags and the configuration file are checked, which may have names that only that one knows.
func handOver(args []string) error {
	if os.Geteuid() != 0 || len(args) < 2 {
		return nil
	}
	command, flags := "", []string(nil)
	if filepath.Base(args[0]) != "warrenctl" && !isForClient(args[1:]) {
		if _, c := commandIn(args); c != nil {
			command, flags = c.Name, args[1:]
		}
	}
	data, run := findDirs(flags)
	if !opensData(command, run) {
		data = guard.UpgradedDataDir(run)
	}
	if data == "" {
		return nil
	}
	if args[1] == "--version" || args[1] == "-v" { // a question about this file
		if running := upgrades.UpgradedTo(data); running != "" {
			fmt.Fprintf(os.Stderr, "note: the node on this machine has upgraded itself to %s\n", running)
		}
		return nil
	}
	switch err := upgrades.HandOver(data); {
	case err == nil, command == "run", command == "join": // a node tries again, and has a log
	case command == "recover" && errors.Is(err, guard.ErrTooOld):
		return err
	default:
		fmt.Fprintf(os.Stderr, "warning: %v\n", err)
	}
	return nil
}

// opensData reports whether a command looks for the program in the data directory. The others have to end on a disk
// that hangs, and ask the run directory if a node has used it.
func opensData(command, run string) bool {
	if command == "" {
		return false
	}
	if slices.Contains([]string{"run", "join", "recover"}, command) {
		return true
	}
	_, err := os.Stat(filepath.Join(run, membership.LockFile))
	return err != nil
}

// findDirs returns what dirs will, but skips whatever it does not understand.
func findDirs(args []string) (data, run string) {
	path, named := os.LookupEnv(configFileVariable)
	if !named {
		path = configFile
	}
	text, _ := os.ReadFile(path)
	settings, _ := parseConfig(text)
	found := map[string]string{}
	for _, f := range dirFlags() {
		flag, configured := f.(*cli.StringFlag), ""
		for pair := range slices.Chunk(settings, 2) {
			if pair[0].Value == flag.Name {
				configured = cmp.Or(pair[1].Alias, pair[1]).Value
			}
		}
		found[flag.Name] = cmp.Or(findFlag(args, flag.Name), os.Getenv(flag.EnvVars[0]), configured, flag.Value)
	}
	return found["data-dir"], found["run-dir"]
}

func findFlag(args []string, name string) (value string) {
	for i, arg := range args {
		flag, attached, isAttached := strings.Cut(arg, "=")
		switch {
		case arg == "--":
			return value
		case flag != "--"+name && flag != "-"+name:
		case isAttached:
			value = attached
		case i+1 < len(args):
			value = args[i+1]
		}
	}
	return value
}
