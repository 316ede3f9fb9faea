package membership

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/backup"
	"warren.io/warren/runtime/pki"
)

func TestRehearsalStaysOneBesideARestartedManager(t *testing.T) {
	for was, want := range map[Standing]Standing{Rehearsal: Rehearsal, pki.StoreRestored: pki.StoreContested} {
		if got := (Origin{Standing: was}).contested().Standing; got != want {
			t.Errorf("%s becomes %s, want %s", was, got, want)
		}
	}
}

// The manager has an authority that the backup does not know, as after a rotation.
func TestRecoveryFindsAManagerWithAnotherAuthority(t *testing.T) {
	config, err := pki.ServerConfig(t.TempDir(), "m")
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			tls.Server(conn, config).Handshake()
			conn.Close()
		}
	}()
	for name, want := range map[string]error{"m": ErrSiteRuns, "other": nil} {
		n := meta.New[v1.Node](name)
		n.Status.Role, n.Status.Address = v1.RoleManager, l.Addr().String()
		if err := (Recovery{}).CheckSiteLost(t.Context(), []meta.Object{n}, nil); !errors.Is(err, want) {
			t.Errorf("the backup has manager %s: error = %v, want %v", name, err, want)
		}
	}
}

func TestOnlyASpareAsksWhetherTheSiteIsLost(t *testing.T) {
	for name, c := range map[string]struct {
		id       Identity
		standing Standing
		asks     bool
	}{
		"a machine of another cluster": {id: Identity{Cluster: "other"}, asks: true},
		"an earlier rehearsal":         {id: Identity{Cluster: "shop", Origin: Origin{Standing: Rehearsal}}, asks: true},
		"a machine of the site":        {id: Identity{Cluster: "shop"}},
		"with --rehearse":              {standing: Rehearsal},
	} {
		r := Recovery{DataDir: t.TempDir(), Standing: c.standing, Confirm: func(context.Context) bool { return false }}
		c.id.Name = "m"
		if err := c.id.Save(r.DataDir); err != nil {
			t.Fatal(err)
		}
		if err := r.ConfirmLoss(t.Context(), &backup.Backup{Cluster: "shop"}); (err != nil) != c.asks {
			t.Errorf("%s: error = %v, want one: %t", name, err, c.asks)
		}
	}
}
