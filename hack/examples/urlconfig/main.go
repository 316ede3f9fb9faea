// Urlconfig is a controller that runs outside of Warren. It keeps the key "content" of a Config equal to the document at the URL in its
// annotation example.com/url. See hack/design/controllers.md#a-controller-of-your-own.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"
	"unicode/utf8"

	"github.com/go-logr/logr"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/control"
)

const (
	annotationURL   = "example.com/url"
	annotationError = "example.com/error" // why the last fetch has failed
)

type controller struct{ interval time.Duration }

func (controller) Contract() control.Contract {
	return control.Contract{
		Name: "urlconfig", Runs: control.Outside,
		Kind:   "Config", // Reconcile runs for each Config, and again when it changes
		Reads:  []control.Input{{Kind: "Config"}},
		Writes: []string{"Config.spec.data", "Config.metadata.annotations"},
	}
}

func (c controller) Reconcile(_ context.Context, tx *control.Tx, name string) (control.Result, error) {
	config, ok := control.Get[v1.Config](tx, name)
	if !ok || config.Metadata.Annotations[annotationURL] == "" {
		return control.Result{}, nil // work that is no longer wanted is cancelled
	}
	// A reconcile must not block. The engine runs the fetch, and calls Reconcile again with each result.
	url := config.Metadata.Annotations[annotationURL]
	fetched := control.Work[string]{
		Key: url, Every: c.interval,
		Run: func(ctx context.Context) (string, error) { return fetch(ctx, url) },
	}.Want(tx)

	// Modify writes only if something has changed.
	control.Modify(tx, config, func(config *v1.Config) {
		switch {
		case fetched.Err != nil: // the last content stays
			config.Metadata.Annotate(annotationError, fetched.Err.Error())
		case fetched.Done():
			config.Metadata.Annotate(annotationError, "")
			if config.Spec.Data == nil {
				config.Spec.Data = map[string]string{}
			}
			config.Spec.Data["content"] = fetched.Value
		}
	})
	return control.Result{}, nil
}

func fetch(ctx context.Context, url string) (string, error) {
	const timeout, maxSize = 30 * time.Second, 64 << 10
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return "", err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return "", err
	}
	defer func() { _ = response.Body.Close() }()
	if response.StatusCode != http.StatusOK {
		return "", fmt.Errorf("get %s: %s", url, response.Status)
	}
	body, err := io.ReadAll(io.LimitReader(response.Body, maxSize+1))
	if err == nil && (len(body) > maxSize || !utf8.Valid(body)) {
		err = fmt.Errorf("get %s: not a text of at most %d bytes", url, maxSize)
	}
	return string(body), err
}

func run(server string, c controller) error {
	api, err := client.Dial(server, client.Options{})
	if err != nil {
		return err
	}
	defer func() { _ = api.Close() }()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	engine := &control.Engine{
		Name: "urlconfig", Store: api.Only("Config"), Kinds: v1.Kinds,
		Controllers: []control.Controller{c}, Log: logr.FromSlogHandler(slog.Default().Handler()),
	}
	return engine.Run(ctx)
}

func main() {
	server := flag.String("server", "unix:///run/warren/warren.sock", "the API of a manager")
	interval := flag.Duration("interval", time.Minute, "how often to fetch each URL")
	flag.Parse()
	if err := run(*server, controller{*interval}); !errors.Is(err, context.Canceled) {
		log.Fatal(err)
	}
}
