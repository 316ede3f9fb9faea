package get

import (
	"io"
	"net/netip"
	"slices"
	"strconv"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/host"
)

func TestMountWords(t *testing.T) {
	for _, c := range []struct {
		m    v1.Mount
		want string
	}{
		{v1.Mount{Secret: "db"}, "/run/secrets/db: secret/db"},
		{v1.Mount{Path: "/k", Secret: "db", Key: "password"}, "/k: secret/db, key password"},
		{v1.Mount{Path: "/etc/app/", Config: "app", OnChange: v1.ChangeSignals}, "/etc/app: config/app; a change updates the files and sends SIGHUP"},
		{v1.Mount{Path: "/etc/app", Config: "app", OnChange: v1.ChangeSilent}, "/etc/app: config/app; a change updates the files"},
		{v1.Mount{Path: "/tmp", Tmpfs: &v1.Tmpfs{}}, "/tmp: memory"},
		{v1.Mount{Path: "/tmp", Tmpfs: &v1.Tmpfs{Size: 64 << 20}}, "/tmp: memory 64Mi"},
		{v1.Mount{Path: "/d", Volume: "rows"}, "/d: volume/rows"},
		{v1.Mount{Path: "/d", HostPath: "/srv/d", ReadOnly: true}, "/d: /srv/d of the node, read-only"},
	} {
		if got := mountLines([]v1.Mount{c.m})[0][1]; got != c.want {
			t.Errorf("%q, want %q", got, c.want)
		}
	}
	if got, want := formatUlimits(v1.Ulimits{"nproc": {Soft: 1, Hard: 2}, "memlock": {Soft: -1, Hard: -1}}), "memlock unlimited, nproc 1 to 2"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestPeerCells(t *testing.T) {
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	for _, c := range []struct {
		peer host.PeerState
		want []string
	}{
		{host.PeerState{Name: "n2", Endpoint: netip.MustParseAddrPort("192.0.2.2:7072"), Handshake: now.Add(-48 * time.Second), Received: 2 << 20, Sent: 512,
			RTT: 1234567, MTU: 1420}, []string{"direct", "192.0.2.2:7072", "48s", "2Mi", "512B", "1.23ms", "1420"}},
		{host.PeerState{Name: "n3", Relayed: true}, []string{"relayed", "", "", "0B", "0B", "", ""}},
		{host.PeerState{Name: "n4", Relayed: true, Silent: true}, []string{"silent", "", "", "0B", "0B", "", ""}},
	} {
		if got := PeerCells(c.peer, now); !slices.Equal(got, c.want) {
			t.Errorf("%s: %q, want %q", c.peer.Name, got, c.want)
		}
	}
}

func TestDescribingAServiceCostsNoMoreAmongMany(t *testing.T) {
	cost := func(services int) float64 {
		var all []meta.Object
		for i := range services {
			all = append(all, meta.New[v1.Service]("web-"+strconv.Itoa(i)))
		}
		d := newDescriber(&ctl.Program{Out: io.Discard, Err: io.Discard, Now: time.Now}, all)
		return testing.AllocsPerRun(1, func() { d.print(all[0], false) })
	}
	if few, many := cost(10), cost(1000); many > 2*few {
		t.Errorf("%.0f allocations among 10 services, and %.0f among 1,000", few, many)
	}
}
