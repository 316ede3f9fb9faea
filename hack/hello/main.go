// Command hello is the demo image: a small web server that describes itself, and that can misbehave on request.
//
// It listens on port 8080 (PORT). / answers with the task, the node, the service, its environment and a counter, as text or, with
// ?format=json, as JSON; /env with the environment alone; /healthz always with "ok"; /crash ends the process at once with code 1; /slow?d=2s
// answers after a delay. Every request is logged as one line on standard output. SIGTERM, SIGINT, SIGQUIT, SIGHUP and SIGUSR1 end it cleanly.
//
// The flags take effect in this order, before it serves:
//
//	-connect ADDR  connect once to HOST:PORT, and exit with code 1 if that fails
//	-eat 64Mi      allocate and keep memory
//	-lines N       write N lines to standard output (-1: endlessly); -rate R lines a second, -width W bytes each,
//	               -stderr every second line to standard error
//	-exit N        exit with code N
//	-fail-after D  serve for D, then exit with code 1
//	-hang-after D  serve for D, then refuse connections and keep running
//	-needs ADDR    exit with code 1 as soon as HOST:PORT takes no connections
//	-schema N      migrate the file of -rows to schema N; exit with code 1 if its schema is newer
//	-stop-slow D   take D to end after a signal
//	-follow FILE   print FILE, and again at each SIGHUP, which then does not end it
//	-ask PORT      exit with code 0 if a hello on this port is healthy, else with 1: the image's HEALTHCHECK
//	-unplug LINK   take a network link such as eth0 down while it serves
//	-rows FILE     POST /rows adds a line, which is on disk before the answer with its number; GET /rows returns the number of lines.
//	               With ?key=K the line has a key; GET /rows/keys lists those, and names a task that was refused as a second writer
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"
)

// options are the flags.
type options struct {
	connect   string
	eat       size
	lines     lines
	exit      int
	failAfter time.Duration
	hangAfter time.Duration
	needs     string
	schema    int
	stopSlow  time.Duration
	follow    string
	ask       string
	rows      string
	unplug    string
}

func main() {
	var o options
	flag.StringVar(&o.connect, "connect", "", "connect once to this `address`, and exit with code 1 if that fails")
	flag.Var(&o.eat, "eat", "allocate and keep so much memory, e.g. 64Mi")
	flag.IntVar(&o.lines.count, "lines", 0, "write so many `lines` to standard output, -1 for no end")
	flag.Float64Var(&o.lines.rate, "rate", 0, "lines a second, 0 for as fast as possible")
	flag.IntVar(&o.lines.width, "width", 0, "bytes of a line, 0 for as many as it needs")
	flag.BoolVar(&o.lines.stderr, "stderr", false, "every second line goes to standard error")
	flag.IntVar(&o.exit, "exit", -1, "exit with this `code` before serving")
	flag.DurationVar(&o.failAfter, "fail-after", 0, "exit with code 1 after so long")
	flag.DurationVar(&o.hangAfter, "hang-after", 0, "refuse connections after so long, and keep running")
	flag.StringVar(&o.needs, "needs", "", "exit with code 1 as soon as this `address` takes no connections")
	flag.IntVar(&o.schema, "schema", 0, "migrate the rows to this `version`, and exit with code 1 if theirs is newer")
	flag.DurationVar(&o.stopSlow, "stop-slow", 0, "take so long to end after a signal")
	flag.StringVar(&o.follow, "follow", "", "say what this `file` has, again at each SIGHUP")
	flag.StringVar(&o.rows, "rows", "", "keep lines in this `file`")
	flag.StringVar(&o.unplug, "unplug", "", "take a `link` down while it serves")
	flag.StringVar(&o.ask, "ask", "", "exit with code 0 if a hello is well that listens on this `port`, else with 1")
	flag.Parse()
	os.Exit(run(o))
}

func run(o options) int {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGHUP, syscall.SIGUSR1)
	if o.connect != "" {
		c, err := net.DialTimeout("tcp", o.connect, 20*time.Second)
		if err != nil {
			fmt.Fprintln(os.Stderr, "hello:", err)
			return 1
		}
		_ = c.Close()
	}
	kept := allocate(int(o.eat))
	defer func() { clear(kept) }() // keeps the memory in use until the end
	if s := o.lines.write(signals); s != nil {
		return stop(s, o.stopSlow)
	}
	if o.ask != "" {
		return ask(o.ask)
	}
	if o.exit >= 0 {
		return o.exit
	}
	if err := prepare(o); err != nil {
		fmt.Fprintln(os.Stderr, "hello:", err)
		return 1
	}
	return serve(signals, o)
}

// ask works without an HTTP client, which would make the image larger by a fifth.
func ask(port string) int {
	c, err := net.Dial("tcp", net.JoinHostPort("127.0.0.1", port))
	if err == nil {
		defer c.Close()
		said := make([]byte, 64)
		fmt.Fprint(c, "GET /healthz HTTP/1.0\r\n\r\n")
		n, _ := c.Read(said)
		if strings.Contains(string(said[:n]), " 200 OK") {
			return 0
		}
		err = errors.New("there is no healthy answer")
	}
	fmt.Fprintln(os.Stderr, "hello:", err)
	return 1
}

// serve answers until a signal arrives or the time to fail has come.
func serve(signals <-chan os.Signal, o options) int {
	l, err := net.Listen("tcp", net.JoinHostPort("", env("PORT", "8080")))
	if err != nil {
		fmt.Fprintln(os.Stderr, "hello:", err)
		return 1
	}
	p := newPage()
	if o.rows != "" {
		if p.rows, err = openRows(o.rows); err != nil {
			fmt.Fprintln(os.Stderr, "hello:", err)
			return 1
		}
	}
	defer setLinkDown(o.unplug)()
	// Tests count lost requests, and their clients may stand still between connecting and asking.
	server := &http.Server{Handler: p.handler(), ReadHeaderTimeout: 5 * time.Minute}
	ended := make(chan error, 1)
	go func() { ended <- server.Serve(l) }()
	fmt.Println("hello: listening on", l.Addr())

	signals = printOnHUP(signals, o.follow)
	select {
	case s := <-signals:
		code := stop(s, o.stopSlow)
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_ = server.Shutdown(ctx) // longer requests are cut off
		return code
	case <-after(o.failAfter):
		fmt.Fprintln(os.Stderr, "hello: failing after", o.failAfter, "as told")
		return 1
	case <-after(o.hangAfter):
		fmt.Fprintln(os.Stderr, "hello: hanging after", o.hangAfter, "as told")
		_ = server.Close()
		return stop(<-signals, o.stopSlow)
	case err := <-watchDependency(o.needs):
		fmt.Fprintln(os.Stderr, "hello:", err)
		return 1
	case err := <-ended:
		if !errors.Is(err, http.ErrServerClosed) {
			fmt.Fprintln(os.Stderr, "hello:", err)
		}
		return 1
	}
}

// printOnHUP prints a file, and again at each SIGHUP. It returns the other signals, or all without a file.
func printOnHUP(signals <-chan os.Signal, file string) <-chan os.Signal {
	if file == "" {
		return signals
	}
	others := make(chan os.Signal, 1)
	tell := func() {
		text, err := os.ReadFile(file)
		if err != nil {
			fmt.Fprintln(os.Stderr, "hello:", err)
			return
		}
		fmt.Printf("hello: %s has %q\n", file, text)
	}
	tell()
	go func() {
		for s := range signals {
			if s == syscall.SIGHUP {
				tell()
			} else {
				others <- s
			}
		}
	}()
	return others
}

func stop(s os.Signal, slow time.Duration) int {
	fmt.Println("hello: stopping on", s)
	time.Sleep(slow)
	fmt.Println("hello: stopped")
	return 0
}

// after is time.After, but never fires for zero.
func after(d time.Duration) <-chan time.Time {
	if d <= 0 {
		return nil
	}
	return time.After(d)
}

func env(name, otherwise string) string {
	if v := os.Getenv(name); v != "" {
		return v
	}
	return otherwise
}
