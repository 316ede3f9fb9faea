//go:build linux

// Probe reports what a program can see in its container.
//
// It connects to the test through a socket in a read-only mount, which works with any network and makes no service a
// writer. It sends one JSON object of facts for each event and each request. The connection ends when the process does.
//
// Usage: probe SERVICE [FLAG...], or probe note TEXT as a hook, or probe check as a health check.
package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log"
	"net"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"
)

var (
	listens = flag.Bool("listen", false, "answer connections")
	hears   = flag.Bool("hear", false, "answer multicasts and broadcasts")
	calls   = flag.Bool("call", false, "send multicasts and broadcasts")
	deaf    = flag.Bool("deaf", false, "keep running after a signal")
	needs   = flag.String("needs", "", "the peer to ask for a last time after a signal")
	peers   = list("peers", "names to connect to")
	aliases = list("aliases", "FACT=NAME: names to connect to, only to see who answers")
	names   = list("names", "names to resolve")
	files   = list("files", "files and directories to examine")
	devices = list("devices", "devices to open")
)

func list(name, usage string) *[]string {
	var all []string
	flag.Func(name, usage, func(text string) error {
		all = strings.Split(text, ",")
		return nil
	})
	return &all
}

// facts are observations by name. Neither has anything that changes from run to run, such as a task's address.
type facts map[string]string

// set records a value, or the error that took its place.
func (f facts) set(name string, value any, err error) {
	var errno syscall.Errno
	switch {
	case errors.As(err, &errno):
		f[name] = errno.Error()
	case err != nil:
		f[name] = "fails"
	default:
		f[name] = strings.Join(strings.Fields(fmt.Sprint(value)), " ")
	}
}

func main() {
	if len(os.Args) < 2 {
		log.Fatal("usage: probe SERVICE [FLAG...]")
	}
	var err error
	switch os.Args[1] {
	case "note":
		err = os.WriteFile(noteFile, []byte(strings.Join(os.Args[2:], " ")), 0o644)
	case "check":
		_, err = ask("127.0.0.1")
	default:
		err = errors.Join(flag.CommandLine.Parse(os.Args[2:]), run(os.Args[1]))
	}
	if err != nil {
		log.Fatal(err)
	}
}

const noteFile = "/tmp/note"

func run(service string) error {
	signals := make(chan os.Signal, 8)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGUSR1)
	if err := serve(service); err != nil {
		return err
	}
	hello := facts{"service": service, "version": os.Getenv("VERSION")}
	fromStart := facts{}
	fromStart.leaveTraces(service)
	if *needs != "" {
		a, err := ask(*needs)
		fromStart.set("dependency at the start", a.Service, err)
	}
	test, err := net.Dial("unix", "/test/socket")
	if err != nil {
		return err
	}
	requests := make(chan string)
	go func() {
		defer close(requests)
		for lines := bufio.NewScanner(test); lines.Scan(); {
			requests <- lines.Text()
		}
	}()
	out := json.NewEncoder(test)
	for err = out.Encode(hello); err == nil; {
		select {
		case s := <-signals:
			err = out.Encode(stopping(s))
			if !*deaf {
				return err
			}
		case request := <-requests:
			if request != "look" {
				return errors.New("crashing on request")
			}
			f := fromStart
			f.process()
			f.limits()
			f.fileSystem()
			f.network()
			err = out.Encode(f)
		}
	}
	return err
}

// stopping returns what a program sees between a signal and its end.
func stopping(s os.Signal) facts {
	f := facts{"signal": s.String(), "hook": read(noteFile)}
	if *needs != "" {
		time.Sleep(2 * time.Second) // the last piece of work, during which a peer that was stopped too early ends
		a, err := ask(*needs)
		f.set("dependency at the end", a.Service, err)
	}
	return f
}

// read returns the text of the first of some files that exists.
func read(paths ...string) string {
	for _, path := range paths {
		if data, err := os.ReadFile(path); err == nil {
			return strings.TrimSpace(string(data))
		}
	}
	return ""
}
