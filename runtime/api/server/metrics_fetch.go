package server

import (
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/store"
)

// Limits of scrapes.
const (
	// scrapeTimeout is how long a scrape may take.
	scrapeTimeout = 30 * time.Second
	// maxPageSize is the size of the largest page of metrics, uncompressed.
	maxPageSize = 16 << 20

	maxPageMemory    = 32 << 20 // of all scrapes on a node
	compressorSize   = 1 << 20
	maxScrapeHeaders = 16 << 10
)

// The content types of metrics.
const (
	textType        = "text/plain; version=0.0.4; charset=utf-8"
	openMetricsType = "application/openmetrics-text"
)

var (
	errPageTooLarge = fmt.Errorf("%w: the metrics have more than %dMi", store.ErrTooLarge, maxPageSize>>20)
	errScrapesBusy  = store.Unavailablef("too many large scrapes are under way")
)

// pageMemory limits the bytes that all scrapes hold. A limit on their number would let silent targets starve the others.
type pageMemory struct{ used atomic.Int64 }

// metricsPage holds compressed metrics. It is passed on only when it is complete, so that a failure has a clear answer.
type metricsPage struct {
	OpenMetrics bool

	memory *pageMemory
	held   int64
	limit  int64 // of the memory of all pages, for this one to get more
	data   bytes.Buffer
}

// NewPage returns an empty page, which the caller has to release.
func (m *pageMemory) NewPage() *metricsPage { return &metricsPage{memory: m, limit: maxPageMemory} }

// Release returns the memory of the page.
func (p *metricsPage) Release() { p.memory.used.Add(-p.held) }

func (p *metricsPage) hold(size int) error {
	p.held += int64(size)
	if p.memory.used.Add(int64(size)) > p.limit {
		return errScrapesBusy
	}
	return nil
}

// Bytes returns the compressed metrics.
func (p *metricsPage) Bytes() []byte { return p.data.Bytes() }

// Write appends compressed data.
func (p *metricsPage) Write(b []byte) (int, error) {
	if p.data.Len()+len(b) > maxPageSize {
		return 0, errPageTooLarge
	}
	if err := p.hold(len(b)); err != nil {
		return 0, err
	}
	return p.data.Write(b)
}

// FromHandler fills the page with the metrics of this process.
func (p *metricsPage) FromHandler(ctx context.Context, h http.Handler) error {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, "/metrics", http.NoBody)
	if err != nil {
		return err
	}
	w := &pageRecorder{header: http.Header{}, status: http.StatusOK}
	if h.ServeHTTP(w, r); w.status != http.StatusOK {
		return store.Unavailablef("%s", strings.TrimSpace(w.String()))
	}
	return p.compress(w)
}

type pageRecorder struct {
	bytes.Buffer
	header http.Header
	status int
}

// Header implements http.ResponseWriter.
func (r *pageRecorder) Header() http.Header { return r.header }

// WriteHeader implements http.ResponseWriter.
func (r *pageRecorder) WriteHeader(status int) { r.status = status }

// taskDialer connects to a port of a task.
type taskDialer func(ctx context.Context, task string, port int) (net.Conn, error)

// FromTask fills the page with the metrics of a task. It follows no redirect, and passes on no page with an error.
func (p *metricsPage) FromTask(ctx context.Context, dial taskDialer, q *rpc.ScrapeRequest) error {
	if !isPath(q.GetPath()) {
		return rpc.Invalid("%.80q is not a path like /metrics", q.GetPath())
	}
	address := fmt.Sprintf("http://localhost:%d%s", q.GetPort(), q.GetPath())
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, address, http.NoBody)
	if err != nil {
		return err
	}
	r.Header.Set("Accept", "text/plain;version=0.0.4")
	transport := &http.Transport{
		DisableKeepAlives: true, DisableCompression: true, MaxResponseHeaderBytes: maxScrapeHeaders,
		DialContext: func(context.Context, string, string) (net.Conn, error) {
			return dial(ctx, q.GetTask(), int(q.GetPort()))
		},
	}
	answer, err := transport.RoundTrip(r)
	if err != nil {
		return store.Unavailablef("%s", whyNoAnswer(ctx, err))
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		return store.Unavailablef("task %s answers %s on port %d with the status %d", q.GetTask(), q.GetPath(), q.GetPort(), answer.StatusCode)
	}
	p.limit = maxPageMemory / 2 // tasks that stall must leave room for the metrics of nodes
	p.OpenMetrics = strings.HasPrefix(answer.Header.Get("Content-Type"), openMetricsType)
	return p.compress(answer.Body)
}

// whyNoAnswer leaves out the quoted part of an error, which is what a server that does not speak HTTP has sent.
func whyNoAnswer(ctx context.Context, err error) string {
	if ctx.Err() != nil {
		return "the task has not answered in time"
	}
	text, _, _ := strings.Cut(err.Error(), ` "`)
	return text
}

func (p *metricsPage) compress(from io.Reader) error {
	if err := p.hold(compressorSize); err != nil {
		return err
	}
	to := gzip.NewWriter(p)
	size, err := io.Copy(to, io.LimitReader(from, maxPageSize+1))
	switch {
	case err != nil:
		return err
	case size > maxPageSize:
		return errPageTooLarge
	}
	return to.Close()
}

// Serve answers a request with the page. Whatever a task has sent, a browser takes it for text.
func (p *metricsPage) Serve(w http.ResponseWriter, r *http.Request) error {
	var body io.Reader = &p.data
	if strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
		w.Header().Set("Content-Encoding", "gzip")
	} else {
		plain, err := gzip.NewReader(body)
		if err != nil {
			return err
		}
		body = io.LimitReader(plain, maxPageSize)
	}
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Content-Type", textType)
	if p.OpenMetrics {
		w.Header().Set("Content-Type", openMetricsType+"; version=1.0.0; charset=utf-8")
	}
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(scrapeTimeout))
	_, _ = io.Copy(w, body) // fails if the client is gone
	return nil
}
