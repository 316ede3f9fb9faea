// Command actor is the program of every service in a generated day. It reports to the test over TCP and obeys its orders,
// so that the test sees each start and each file without starting a process.
package main

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"warren.io/warren/e2e/compose/internal/day"
)

func main() {
	if slices.Equal(os.Args[1:], []string{day.Check}) {
		return
	}
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "actor:", err)
		os.Exit(99)
	}
}

func run() error {
	stopped := make(chan os.Signal, 1)
	signal.Notify(stopped, syscall.SIGTERM)
	go func() {
		<-stopped
		exit(os.Getenv("STOP_CODE"))
	}()
	if port := os.Getenv("PORT"); port != "" {
		l, err := net.Listen("tcp", ":"+port)
		if err != nil {
			return err
		}
		defer l.Close()
	}
	fmt.Println("actor: starts with setting", os.Getenv("SETTING"))
	test, err := net.Dial("tcp", os.Getenv("TEST"))
	if err != nil {
		return err
	}
	reports, orders := json.NewEncoder(test), bufio.NewScanner(test)
	report := day.Report{Project: os.Getenv("PROJECT"), Service: os.Getenv("SERVICE"), Setting: os.Getenv("SETTING"), Orders: os.Args[1:]}
	for reports.Encode(report) == nil && orders.Scan() {
		report = obey(orders.Text())
	}
	return errors.New("the test has hung up")
}

func exit(code string) {
	fmt.Fprintln(os.Stderr, "actor: exits with", code)
	n, _ := strconv.Atoi(code)
	os.Exit(n)
}

func obey(order string) (r day.Report) {
	verb, rest, _ := strings.Cut(order, " ")
	var err error
	switch verb {
	case "exit":
		exit(rest)
	case "write":
		path, text, _ := strings.Cut(rest, " ")
		err = cmp.Or(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644))
	case "remove":
		err = os.Remove(rest)
	case day.Look:
		r.Files, err = look()
	}
	if err != nil {
		r.Error = err.Error()
	}
	return r
}

// ofTheEngine has what an engine adds to a container. TestProbe compares that.
var ofTheEngine = []string{"/proc", "/sys", "/dev", "/actor", "/.dockerenv", "/etc/hosts", "/etc/hostname", "/etc/resolv.conf"}

func look() (map[string]string, error) {
	files := map[string]string{}
	return files, filepath.WalkDir("/", func(path string, entry fs.DirEntry, err error) error {
		isLeftOut := slices.Contains(ofTheEngine, path)
		switch {
		case err != nil:
			return err
		case isLeftOut && entry.IsDir():
			return fs.SkipDir
		case isLeftOut || !entry.Type().IsRegular():
			return nil
		}
		text, err := os.ReadFile(path)
		files[path] = string(text)
		return err
	})
}
