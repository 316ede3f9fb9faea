package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"text/tabwriter"
	"time"
)

// welcome waits until the demo works, and then says what to try.
func (d *demo) welcome(ctx context.Context) error {
	step("waiting for an answer of hello")
	var greeting string
	if err := await(ctx, startTimeout, func() (err error) { greeting, err = d.callHello(ctx); return err }); err != nil {
		why, _ := warrenctl(ctx, "why", "service/hello")
		return fmt.Errorf("hello does not answer: %w\n%s", err, why)
	}
	page, err := d.startPage(ctx)
	if err != nil {
		return err
	}
	all, err := warrenctl(ctx, "get", "nodes,services,tasks")
	if err != nil {
		return err
	}
	current.Store(nil)

	w := tabwriter.NewWriter(os.Stdout, 0, 0, 3, ' ', 0)
	fmt.Printf("\n%s\n\n%s\n\n", all, greeting)
	fmt.Fprintf(w, `The demo runs the stack in %s, and follows your edits there. See it in a browser:

  %s

The service moody crashes every 20 seconds on purpose, so the page soon has a problem to explain. Or try, in another terminal:

  export WARREN_SERVER=unix://%s
  bin/warrenctl get tasks -w	# watch the tasks
  curl http://localhost:%d/	# call hello at its published port; one of its tasks answers
  bin/warrenctl get vips	# show its virtual IP; tasks also reach it as http://hello/
  bin/warrenctl logs -f service/hello	# follow its logs
  bin/warrenctl scale service/hello=5	# run more tasks, until the file is applied again
  bin/demo kill node1	# kill -9 the node; its tasks keep running, and it adopts them
`, kioskDir, page, d.dirs.api(), d.port)
	if d.nodes > 1 {
		fmt.Fprint(w, `  bin/demo cut node2	# pull its cable; it goes Down, and its tasks start on other nodes
  bin/demo return node2	# plug it in again
`)
	}
	fmt.Fprintf(w, `  bin/warrenctl events -w	# follow the events
  bin/warrenctl help	# list all verbs and topics

The log is %s. Ctrl-C ends the demo and removes its tasks, network and data, volumes included.
`, logFile)
	return w.Flush()
}

// callHello returns the first two lines of hello's page.
func (d *demo) callHello(ctx context.Context) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, fmt.Sprintf("http://127.0.0.1:%d/", d.port), nil)
	if err != nil {
		return "", err
	}
	r, err := (&http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}).Do(request)
	if err != nil {
		return "", err
	}
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)
	if r.StatusCode != http.StatusOK {
		err = errors.New(r.Status)
	}
	lines := strings.Split(string(body), "\n")
	return strings.Join(lines[:min(2, len(lines))], "\n"), err
}

// startPage returns the address of the page, which has its token and so stays out of the log.
func (d *demo) startPage(ctx context.Context) (string, error) {
	ui := command(context.Background(), "bin/warrenctl", "ui", "--no-browser")
	ui.Stderr = d.log
	out, err := ui.StdoutPipe()
	if err != nil {
		return "", err
	}
	if err := d.startHelper("warrenctl ui", ui); err != nil {
		return "", err
	}
	defer context.AfterFunc(ctx, func() { out.Close() })()
	address, err := bufio.NewReader(out).ReadString('\n')
	if err != nil {
		return "", fmt.Errorf("warrenctl ui has printed no address: %w", err)
	}
	return strings.TrimSpace(address), nil
}
