package server

import (
	"context"
	"crypto/tls"
	"errors"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// The stream windows of the released clients.
const window01, window02 = 256 << 10, 4 << 20

// dialWithWindow connects as the released clients do, which send no release.
func (f *fixture) dialWithWindow(t *testing.T, window int32) rpc.WarrenClient {
	t.Helper()
	c, err := grpc.NewClient("unix://"+f.socket, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithStaticStreamWindowSize(window))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return rpc.NewWarrenClient(c)
}

func encode(t *testing.T, o meta.Object) []byte {
	t.Helper()
	data, err := meta.Encode(o)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func write(ctx context.Context, t *testing.T, api rpc.WarrenClient, o meta.Object, guard store.Revision) error {
	t.Helper()
	_, err := api.Commit(ctx, &rpc.CommitRequest{Ops: []*rpc.Op{{Verb: rpc.Verb_PUT, Key: rpc.ToKey(o.Key()), Json: encode(t, o), Guard: guard}}})
	if known, ok := rpc.FromStatus(err); ok {
		return known
	}
	return err
}

// serveDatabase serves a store with a service that has fields of 0.2, and returns that service as 0.1 sees it.
func serveDatabase(t *testing.T, wrap func(store.Store) store.Store) (*fixture, *v1.Service) {
	t.Helper()
	f := serve(t, func(c *Config) { c.Store = store.Admit(wrap(c.Store), v1.Kinds, time.Now) })
	seen := aService("db")
	seen.Spec.Env = v1.Env{{Name: "PASSWORD"}}
	full := meta.CloneOf(seen)
	full.Spec.Env[0].Secret, full.Spec.Env[0].Key = "db", "password"
	full.Spec.Mounts = []v1.Mount{{Volume: "data", Path: "/data"}}
	seen.Metadata.Revision = commit(t, f.store, put(full))
	return f, seen
}

func unwrapped(s store.Store) store.Store { return s }

func (f *fixture) database(t *testing.T) *v1.Service {
	t.Helper()
	o, err := f.store.Get(t.Context(), meta.Key{Kind: "Service", Name: "db"})
	if err != nil {
		t.Fatal(err)
	}
	return o.(*v1.Service)
}

func TestCommitKeepsWhatTheCallerCannotKnow(t *testing.T) {
	for name, c := range map[string]struct {
		window int32
		header string
		keeps  bool
	}{
		"client of 0.1":                   {window01, "", true},
		"client of 0.2":                   {window02, "", false},
		"other program":                   {1 << 20, "", false},
		"other program that names 0.1":    {1 << 20, "0.1", true},
		"a header goes before the window": {window01, meta.Release, false},
	} {
		t.Run(name, func(t *testing.T) {
			f, s := serveDatabase(t, unwrapped)
			ctx, api := t.Context(), f.dialWithWindow(t, c.window)
			if c.header != "" {
				ctx = metadata.AppendToOutgoingContext(ctx, rpc.ReleaseHeader, c.header)
			}
			s.Metadata.Labels = map[string]string{"tier": "data"}
			preview, err := api.Preview(ctx, &rpc.PreviewRequest{Object: &rpc.Object{Key: rpc.ToKey(s.Key()), Json: encode(t, s)}})
			if err != nil || strings.Contains(string(preview.GetObject().GetJson()), `"mounts"`) != c.keeps {
				t.Errorf("preview: %s, %v", preview.GetObject().GetJson(), err)
			}
			was := f.database(t)
			if err := write(ctx, t, api, s, s.Metadata.Revision); err != nil {
				t.Fatal(err)
			}
			if is := f.database(t); is.Metadata.Labels["tier"] != "data" || meta.SpecChanged(was, is) == c.keeps {
				t.Errorf("stored: %s", encode(t, is))
			}
		})
	}
}

// A worker drops the fields of the status that it does not know, but only those of its Node are meant to go.
func TestCommitKeepsStatus(t *testing.T) {
	f := serve(t, nil)
	task, node := aTask("db-1", ""), meta.New[v1.Node]("n1")
	task.Status.Initialized, node.Status.DiskFull = 1, "the disk is full"
	commit(t, f.store, put(task), put(node))
	api := f.dialWithWindow(t, window01)
	for _, o := range []meta.Object{aTask("db-1", "running"), meta.New[v1.Node]("n1")} {
		if err := write(t.Context(), t, api, o, store.Any); err != nil {
			t.Fatal(err)
		}
	}
	if o, err := f.store.Get(t.Context(), task.Key()); err != nil || o.(*v1.Task).Status.Initialized != 1 || o.(*v1.Task).Status.Message != "running" {
		t.Errorf("task: %+v, %v", o, err)
	}
	if o, err := f.store.Get(t.Context(), node.Key()); err != nil || o.(*v1.Node).Status.DiskFull != "" {
		t.Errorf("node: %+v, %v", o, err)
	}
}

// overtaken is a store in which another write comes before the next commit.
type overtaken struct {
	store.Store
	by chan meta.Object
}

func (s overtaken) Commit(ctx context.Context, ops ...store.Op) (store.Revision, error) {
	select {
	case o := <-s.by:
		if _, err := s.Store.Commit(ctx, put(o)); err != nil {
			return 0, err
		}
	default:
	}
	return s.Store.Commit(ctx, ops...)
}

func TestKeptFieldsAreTheLatest(t *testing.T) {
	other := make(chan meta.Object, 1)
	f, s := serveDatabase(t, func(s store.Store) store.Store { return overtaken{s, other} })
	api, moved := f.dialWithWindow(t, window01), meta.CloneOf(f.database(t))
	moved.Spec.Mounts[0].Path = "/srv"
	other <- moved
	s.Spec.Image = "hello:2"
	if err := write(t.Context(), t, api, s, store.Any); err != nil {
		t.Fatal(err)
	}
	if is := f.database(t); is.Spec.Image != "hello:2" || is.Spec.Mounts[0].Path != "/srv" {
		t.Errorf("stored: %s", encode(t, is))
	}
	if err := write(t.Context(), t, api, s, s.Metadata.Revision); !errors.Is(err, store.ErrConflict) {
		t.Errorf("write of an earlier revision: %v", err)
	}
}

func TestChangeContradictsKeptField(t *testing.T) {
	f, s := serveDatabase(t, unwrapped)
	s.Spec.Env[0].Value = "plain"
	err := write(t.Context(), t, f.dialWithWindow(t, window01), s, store.Any)
	if err == nil || !strings.Contains(err.Error(), "spec.env[0].secret, spec.env[0].key, spec.mounts, which a client of release 0.1 cannot see") {
		t.Errorf("error: %v", err)
	}
}

// releaseRecorder reports the release of each caller that commits.
type releaseRecorder struct {
	store.Store
	releases chan string
}

func (s releaseRecorder) Commit(ctx context.Context, ops ...store.Op) (store.Revision, error) {
	s.releases <- callerRelease(ctx)
	return s.Store.Commit(ctx, ops...)
}

func TestClientNamesItsRelease(t *testing.T) {
	releases := make(chan string, 1)
	f := serve(t, func(c *Config) { c.Store = releaseRecorder{c.Store, releases} })
	commit(t, f.dial(t), put(aService("web")))
	if got := <-releases; got != meta.Release {
		t.Errorf("release %s, want %s", got, meta.Release)
	}
}

func TestReleasedClientsOverTLS(t *testing.T) {
	serverCert, serverPool := certificate(t, "server")
	userCert, userPool := certificate(t, "user")
	releases := make(chan string, 1)
	f := serve(t, func(c *Config) { c.Store = releaseRecorder{c.Store, releases} })
	l, err := ListenTLS("127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{serverCert}, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: userPool})
	if err != nil {
		t.Fatal(err)
	}
	f.serveOn(t, l)
	creds := credentials.NewTLS(&tls.Config{Certificates: []tls.Certificate{userCert}, RootCAs: serverPool})
	for window, want := range map[int32]string{window01: "0.1", window02: "0.2"} {
		c, err := grpc.NewClient(l.Addr().String(), grpc.WithTransportCredentials(creds), grpc.WithStaticStreamWindowSize(window))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		if err := write(t.Context(), t, rpc.NewWarrenClient(c), aService("web"), store.Any); err != nil {
			t.Fatal(err)
		}
		if got := <-releases; got != want {
			t.Errorf("release %s, want %s", got, want)
		}
	}
}
