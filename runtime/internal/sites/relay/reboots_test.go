package relay

import (
	"context"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"warren.io/warren/runtime/internal/sites/batches"
)

type grantor struct{ grants atomic.Bool }

func (*grantor) Store(context.Context, batches.Answer) error { return nil }

func (g *grantor) GrantAll(ctx context.Context) {
	g.grants.Store(true)
	<-ctx.Done()
	g.grants.Store(false)
}

func TestSiteNeedsNoTurnWhileLinkedToAnOldRelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		var g grantor
		go (&Link{Reporter: new(Reporter), Turns: &g}).serve(t.Context(), near, "")
		transport := http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) { return far, nil }}
		transport.Protocols, transport.HTTP2 = HTTP2(PingAfter)
		reports, err := (&http.Client{Transport: &transport}).Get("http://site" + ReportsPath)
		if err != nil {
			t.Fatal(err)
		}
		defer reports.Body.Close()
		synctest.Wait()
		if !g.grants.Load() {
			t.Error("the site waits for a relay that gives no turns")
		}
		far.Close()
		synctest.Wait()
		if g.grants.Load() {
			t.Error("the site does without turns after its link has ended")
		}
	})
}
