package sitebackups

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"net"
	"os"
	"path"
	"path/filepath"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/addons/backups"
	"warren.io/warren/runtime/addons/backups/target"
	"warren.io/warren/runtime/addons/backups/target/targettest"
	"warren.io/warren/runtime/api/access"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newNode(t *testing.T, name string) *Node {
	t.Helper()
	return &Node{
		DataDir: t.TempDir(), Name: func() string { return name }, Cluster: func() string { return "SHOP" },
		Machine: func() (Machine, error) { return struct{ Machine }{}, nil },
	}
}

type callerStream struct {
	grpc.ServerStream
	who access.Caller
}

func (s callerStream) Context() context.Context { return s.who.Context(s.ServerStream.Context()) }

// connect serves the objects of a node to another one, which calls in a role.
func connect(t *testing.T, from, to *Node, role v1.Role) {
	t.Helper()
	who := access.Caller{Name: from.Name(), Role: role}
	server := grpc.NewServer(
		grpc.UnaryInterceptor(func(ctx context.Context, r any, _ *grpc.UnaryServerInfo, do grpc.UnaryHandler) (any, error) {
			return do(who.Context(ctx), r)
		}),
		grpc.StreamInterceptor(func(srv any, s grpc.ServerStream, _ *grpc.StreamServerInfo, do grpc.StreamHandler) error {
			return do(srv, callerStream{s, who})
		}))
	rpc.RegisterBackupObjectsServer(server, to.Objects())
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	go func() { _ = server.Serve(l) }()
	t.Cleanup(server.Stop)
	conn, err := grpc.NewClient(l.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	must(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	from.Dial = func(string) (rpc.BackupObjectsClient, error) { return rpc.NewBackupObjectsClient(conn), nil }
}

func TestTargetOnAnotherNode(t *testing.T) {
	a, m, b := newNode(t, "a"), newNode(t, "m"), newNode(t, "b")
	connect(t, a, m, v1.RoleAdmin)
	connect(t, m, b, v1.RoleAdmin)
	targettest.Conformance(t, remote{dial: a.Dial, node: "b", url: "node://b"})

	g, began := grant{URL: "node://b"}, time.Now()
	for range 2 { // two series share the limit
		l, done, err := a.useLink(g, 10*chunkSize)
		must(t, err)
		t.Cleanup(done)
		targettest.MustPut(t, l.targetFor(g), "slow", make([]byte, 2*chunkSize))
	}
	if took := time.Since(began); took < 290*time.Millisecond {
		t.Errorf("four chunks at ten a second took only %s", took)
	}
}

func TestWorkerReachesOnlyItsSeries(t *testing.T) {
	vault, to := meta.New[v1.Secret]("vault"), meta.New[v1.BackupTarget]("near")
	vault.Spec.Content.Plain = (&v1.Content{Values: v1.Values{"pass": []byte("correct horse")}, MAC: []byte("k")}).Encode()
	to.Spec.Passphrase, to.Status.URL = v1.BackupPassphrase{Secret: "vault", Key: "pass"}, "node://m"
	db, db2 := meta.New[v1.Volume]("db"), meta.New[v1.Volume]("db2")
	db.Status.Node, db2.Status.Node = "a", "b"
	cluster := memstore.New()
	_, err := cluster.Commit(t.Context(), store.CreateOp(vault), store.CreateOp(to), store.CreateOp(db), store.CreateOp(db2))
	must(t, err)
	a, m := newNode(t, "a"), newNode(t, "m")
	m.HostPaths = []string{t.TempDir()}
	m.Store = func() (store.Store, error) { return cluster, nil }
	connect(t, a, m, v1.RoleWorker)
	open := func(volume string) (remote, string) {
		text, err := m.GrantFor(t.Context(), "near", volume)
		must(t, err)
		opened, key, err := a.OpenGrant(text)
		must(t, err)
		return opened.(reader).Target.(remote), path.Join(key.Series().Prefix(), "x")
	}
	own, ownName := open("db")
	lent, lentName := open("db2") // as for a restore
	targettest.MustPut(t, own, ownName, []byte("rows"))
	targettest.Holds(t, own, ownName, []byte("rows"))
	targettest.Lists(t, lent, path.Dir(lentName), nil)

	withoutKey, elsewhere := lent, own
	withoutKey.proof, elsewhere.url = own.proof, "node://m"+m.HostPaths[0]
	ctx, ignore := t.Context(), func(target.Object) error { return nil }
	for what, err := range map[string]error{
		"write another series":    own.Put(ctx, lentName, nil),
		"climb out of its series": own.Delete(ctx, ownName+"/../../db2/x"),
		"list everything":         own.List(ctx, "", ignore),
		"write what it may read":  lent.Put(ctx, lentName, nil),
		"delete what it may read": lent.Delete(ctx, lentName),
		"read without the key":    withoutKey.List(ctx, path.Dir(lentName), ignore),
		"use another directory":   elsewhere.Put(ctx, ownName, nil),
	} {
		if !errors.Is(err, target.ErrDenied) {
			t.Errorf("%s: error = %v, want access denied", what, err)
		}
	}
}

func TestGrantLacksThePassphrase(t *testing.T) {
	secret := v1.Values{"passphrase": []byte("correct horse"), "password": []byte("login")}
	s := backups.Settings{Cluster: "SHOP", URL: "sftp://u@nas.invalid/", Passphrase: secret["passphrase"], Credentials: secret}
	grants, err := Unlock(s)
	must(t, err)
	values, err := grants(v1.BackupOfVolume, "db")
	must(t, err)
	g, err := parseGrant(values[grantValue])
	must(t, err)
	leaks := bytes.Contains(values[grantValue], base64.StdEncoding.AppendEncode(nil, s.Passphrase))
	if leaks || len(g.Credentials) != 1 || g.Key.Series().Name != "db" {
		t.Errorf("grant = %s, want only the password and the key of db", values[grantValue])
	}
	s.Passphrase = secret["password"]
	if _, err := Unlock(s); err == nil {
		t.Error("the password was accepted as the passphrase")
	}
}

func TestAllowedDirectories(t *testing.T) {
	dir := t.TempDir()
	must(t, os.Symlink(t.TempDir(), filepath.Join(dir, "link")))
	for rest, want := range map[string]bool{"": true, "/new/shop": true, "2": false, "/link": false, "/link/new": false} {
		if got := isWithin(dir+rest, dir); got != want {
			t.Errorf("isWithin(DIR%s) = %t, want %t", rest, got, want)
		}
	}
}
