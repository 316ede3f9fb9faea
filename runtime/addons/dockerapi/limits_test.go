package dockerapi

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"warren.io/warren/runtime/api/server"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// pipeWriter takes an answer only as fast as its client reads.
type pipeWriter struct {
	net.Conn
}

func (pipeWriter) Header() http.Header { return http.Header{} }
func (pipeWriter) WriteHeader(int)     {}
func (pipeWriter) Flush()              {}

// ask sends a request, and returns the answer.
func ask(t *testing.T, api *API, path string) io.Reader {
	client, server := net.Pipe()
	t.Cleanup(func() { client.Close() })
	go func() {
		defer server.Close()
		api.ServeHTTP(pipeWriter{server}, httptest.NewRequestWithContext(t.Context(), "GET", path, nil))
	}()
	return client
}

func apiOf(s store.Store) *API {
	return New(server.DockerCluster{Store: s, Authorize: func(context.Context) error { return nil },
		View:            func(context.Context, ...string) (store.Store, error) { return s, nil },
		MaySeeVariables: func(context.Context) bool { return false },
		Info:            func(context.Context) (rpc.Info, error) { return rpc.Info{}, nil }})
}

func TestListsWaitForClientsThatDoNotRead(t *testing.T) {
	for _, path := range []string{"/containers/json", "/info", "/networks", "/networks/shop-default", "/events?since=1"} {
		synctest.Test(t, func(t *testing.T) {
			f := &fixture{t: t, Store: memstore.New(service("web"), running("web", 1, 1))}
			api, start := apiOf(f), time.Now()
			for range 3 * maxLists {
				ask(t, api, path)
			}
			synctest.Wait()
			if n := f.lists.Load(); n != maxLists {
				t.Errorf("%s: %d lists at once, want %d", path, n, maxLists)
			}
			for _, next := range []struct {
				path  string
				waits time.Duration
			}{{"/containers/shop-web-1/json", 0}, {"/containers/json", 3 * pieceTimeout}} {
				text, _ := io.ReadAll(ask(t, api, next.path))
				if !strings.Contains(string(text), "/shop-web-1") || time.Since(start) != next.waits {
					t.Errorf("behind %s, %s = %.50s after %v", path, next.path, text, time.Since(start))
				}
			}
		})
	}
}

func TestSlowClientsAreNotCutOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		web := service("web")
		web.Metadata.Annotate("long", strings.Repeat("x", 4*pieceSize))
		f := &fixture{t: t, Store: memstore.New(web, running("web", 1, 1))}
		api := apiOf(f)
		list := ask(t, api, "/containers/json")
		for range 4 {
			time.Sleep(pieceTimeout / 2)
			if _, err := io.CopyN(io.Discard, list, pieceSize); err != nil {
				t.Fatalf("the list ends: %v", err)
			}
		}
		var streams []io.Reader
		for range maxLists + 1 { // they have a turn only as they begin
			streams = append(streams, ask(t, api, "/events"))
		}
		time.Sleep(2 * pieceTimeout)
		f.put(running("web", 2, 2))
		time.Sleep(2 * pieceTimeout)
		for _, stream := range streams {
			if _, err := io.CopyN(io.Discard, stream, 1); err != nil {
				t.Errorf("the events end: %v", err)
			}
		}
	})
}

func TestInspectsWaitTheirTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var begun atomic.Int32
		api := apiOf(nil)
		api.cluster.View = func(ctx context.Context, _ ...string) (store.Store, error) {
			begun.Add(1)
			<-ctx.Done()
			return nil, ctx.Err()
		}
		for range 2 * maxLookups {
			ask(t, api, "/containers/shop-web-1/json")
		}
		synctest.Wait()
		if n := begun.Load(); n != maxLookups {
			t.Errorf("%d inspects at once, want %d", n, maxLookups)
		}
	})
}

func TestRememberedListsAreBounded(t *testing.T) {
	l, tasks := newLimits(), map[string]*task{"shop-web-1-1": nil}
	l.remembered.TryAcquire(maxRemembered - 1)
	var first, second connection
	l.remember(&first, &catalog{tasks: tasks})
	l.remember(&second, &catalog{tasks: tasks})
	if first.listed == nil || second.listed != nil {
		t.Fatal("want only the first list remembered")
	}
	streamed := first.takeList()
	defer runtime.KeepAlive(streamed)
	if l.remember(&first, &catalog{tasks: tasks}); first.listed == nil {
		t.Fatal("the list that a stream of events has taken keeps its room")
	}
	first.listed = nil
	for deadline := time.Now().Add(time.Minute); second.listed == nil; runtime.GC() {
		if time.Now().After(deadline) {
			t.Fatal("the room of a forgotten list stays taken")
		}
		l.remember(&second, &catalog{tasks: tasks})
	}
}
