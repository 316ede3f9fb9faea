package registry

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

func TestRetryAfterIsObeyedByAllPulls(t *testing.T) {
	for _, status := range []int{http.StatusTooManyRequests, http.StatusServiceUnavailable} {
		var asked atomic.Int64
		web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			asked.Add(1)
			w.Header().Set("Retry-After", "3600")
			w.WriteHeader(status)
		}))
		t.Cleanup(web.Close)
		s := newSource(t, Config{})
		for _, image := range []string{"/a:1", "/a:1", "/b:1"} {
			_, err := s.Resolve(t.Context(), web.Listener.Addr().String()+image, TaskCredentials{})
			if err == nil || !strings.Contains(err.Error(), http.StatusText(status)) {
				t.Errorf("%d, %s: %v", status, image, err)
			}
		}
		if asked.Load() != 1 {
			t.Errorf("after %d the registry was asked %d times", status, asked.Load())
		}
	}
}

func TestShortPauseIsSatOut(t *testing.T) {
	var refused atomic.Pointer[time.Time]
	want := digest.FromString("{}")
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if now := time.Now(); refused.CompareAndSwap(nil, &now) || now.Sub(*refused.Load()) < time.Second {
			w.Header().Set("Retry-After", "1")
			w.WriteHeader(http.StatusTooManyRequests)
			return
		}
		w.Header().Set("Content-Type", ocispec.MediaTypeImageManifest)
		w.Header().Set("Content-Length", "2")
		w.Header().Set("Docker-Content-Digest", want.String())
	}))
	t.Cleanup(web.Close)
	got, err := newSource(t, Config{}).Resolve(t.Context(), web.Listener.Addr().String()+"/a:1", TaskCredentials{})
	if err != nil || got != want.String() {
		t.Errorf("%s, %v", got, err)
	}
}

// limitedRegistry answers with a status, and notes when it was asked.
type limitedRegistry struct {
	status int
	asked  []time.Time
}

func (l *limitedRegistry) RoundTrip(*http.Request) (*http.Response, error) {
	l.asked = append(l.asked, time.Now())
	return &http.Response{StatusCode: l.status, Header: http.Header{}, Body: io.NopCloser(strings.NewReader("slow down"))}, nil
}

func TestPausesGrowWithoutRetryAfter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := &limitedRegistry{status: http.StatusTooManyRequests}
		client := &http.Client{Transport: newPolite(server, 0)}
		ask := func(host string, d time.Duration) (last string) {
			for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(time.Second) {
				answer, err := client.Get("http://" + host)
				if err != nil {
					t.Fatal(err)
				}
				body, _ := io.ReadAll(answer.Body)
				last = fmt.Sprint(answer.StatusCode, " ", string(body))
			}
			return last
		}
		if got := ask("one", 10*time.Minute); got != "429 slow down" || len(server.asked) < 10 || len(server.asked) > 16 {
			t.Errorf("%q after %d requests in ten minutes", got, len(server.asked))
		}
		server.status = http.StatusOK
		if got := ask("other", time.Second); got != "200 slow down" {
			t.Errorf("another registry: %q", got)
		}
		if got := ask("one", maxBusyPause+time.Second); got != "200 slow down" {
			t.Errorf("after the pause: %q", got)
		}
	})
}
