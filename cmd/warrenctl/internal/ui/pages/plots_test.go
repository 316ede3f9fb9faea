package pages

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/ctltest"
	"warren.io/warren/cmd/warrenctl/internal/ui/site"
	"warren.io/warren/runtime/api/server"
	"warren.io/warren/runtime/explain/usage"
	"warren.io/warren/runtime/host/fake"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// lastNight is a node on which a service ran from 18 to 12 hours ago and from 9 to 6, and a node that does not answer.
type lastNight struct {
	fake.API
	uid   int64
	calls *atomic.Int32
}

func (n lastNight) History(_ context.Context, node string, r *rpc.HistoryRequest) (*rpc.HistoryResponse, error) {
	if n.calls.Add(1); node == "silent" {
		return nil, context.DeadlineExceeded
	}
	s := &rpc.HistorySeries{Of: r.GetOf(), Uid: n.uid, Marks: []*rpc.HistoryMark{{AgeSeconds: 6 * 3600, Kind: usage.Eviction, Count: 1}}}
	for i := uint32(6 * 6); i < 18*6; i++ {
		if i < 9*6 || i >= 12*6 {
			s.Points = append(s.Points, &rpc.HistoryPoint{Steps: i, Memory: 32 << 20, Disk: 1 << 30})
		}
	}
	earlier := &rpc.HistorySeries{Of: r.GetOf(), Uid: n.uid + 1, Points: []*rpc.HistoryPoint{{Memory: 1 << 40}}}
	return &rpc.HistoryResponse{KnownSeconds: 1 << 20, Series: []*rpc.HistorySeries{s, earlier}}, nil
}

func TestPlotsShowLastNight(t *testing.T) {
	mem, web := memstore.New(), meta.New[v1.Service]("web")
	web.SetDefaults()
	if _, err := mem.Commit(t.Context(), store.CreateOp(web), store.CreateOp(meta.New[v1.Node]("new")), store.CreateOp(meta.New[v1.Node]("silent"))); err != nil {
		t.Fatal(err)
	}
	stored, _ := mem.Get(t.Context(), web.Key())
	nodes := lastNight{uid: stored.Meta().UID, calls: new(atomic.Int32)}
	s := site.New(t.Context(), &ctl.Program{Getenv: os.Getenv}, "s", ctltest.ServeSite(t, server.Config{Store: mem, Hosts: nodes}), func() {})
	s.Use()
	route, page := ParseRoute(&url.URL{Path: "/s/services/web", RawQuery: "range=24h"}, []*site.Site{s}), ""
	ctltest.AwaitSite(t, "the history", func() bool {
		page = route.Render(time.Now()).HTML
		return strings.Contains(page, "in volumes")
	})
	for _, want := range []string{`class="line" d="M75 40L150 40h0M187 40L225 40h0"`, `class="event eviction" d="M225 0v80"`, "eviction 6h ago", "24h ago",
		"The history of node silent is missing"} {
		if !strings.Contains(strings.ReplaceAll(page, "M188 ", "M187 "), want) { // it is halfway between them
			t.Errorf("the page lacks %s:\n%s", want, page)
		}
	}
	for range 10 {
		route.Render(time.Now())
	}
	if got := nodes.calls.Load(); got != 2 {
		t.Errorf("two nodes were asked %d times", got)
	}
}

func TestChartLeavesGapsOpen(t *testing.T) {
	end := time.Now()
	at := func(ago time.Duration, memory int64) usage.Point {
		return usage.Point{Time: end.Add(-ago * time.Second), Memory: memory}
	}
	a := axis{known: end.Add(-250 * time.Second), end: end, span: 300 * time.Second, step: time.Minute}
	got := a.chart([]usage.Point{at(200, 1)}, []usage.Point{at(2, 2), at(0, 3)}, 1, usage.Point.HighMemory, func(v float64) string { return fmt.Sprint(v) })
	if got.Line != "M50 60L100 60h0M298 40L300 20h0" || got.Top != "4" {
		t.Errorf("got %+v", got)
	}
}
