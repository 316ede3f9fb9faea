package warrenctl

import (
	"context"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctltest"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// someMembers makes the same token each time, and lets people log in by those of invites.
type someMembers struct {
	mem  *memstore.Store
	desk *pki.Issuer // of the keys that far made
	someLock
}

func (*someMembers) Addresses() ([]string, error) { return nil, nil }

func (m *someMembers) CreateToken(ctx context.Context, w rpc.TokenParams) (rpc.IssuedToken, error) {
	if w.Program != "" {
		spec := v1.TokenSpec{Role: v1.Role(w.Role), Project: w.Project}
		text, t, err := m.desk.CreateProgramToken(ctx, pki.Author{}, w.Program, spec, w.TTL)
		if err != nil {
			return rpc.IssuedToken{}, err
		}
		return rpc.IssuedToken{Text: text, ID: w.Program, Expires: t.Spec.Expires, Address: "192.0.2.1:7070"}, nil
	}
	t := meta.New[v1.Token]("abcd2345")
	t.Spec = v1.TokenSpec{Role: v1.Role(w.Role), User: w.User, Hash: "00", Expires: ctltest.Noon.Add(w.TTL), Uses: w.Uses}
	t.Metadata.Created = ctltest.Noon
	_, err := m.mem.Commit(ctx, store.Op{Verb: store.Put, Key: t.Key(), Object: t, Guard: store.Any})
	return rpc.IssuedToken{Text: "warren1.PIN.abcd2345.SECRET", ID: "abcd2345", Expires: t.Spec.Expires, Address: "192.0.2.1:7070"}, err
}

func (*someMembers) Join(context.Context, rpc.JoinParams) (rpc.JoinResult, error) {
	return rpc.JoinResult{}, store.ErrForbidden
}

func (m *someMembers) Login(ctx context.Context, l rpc.LoginParams) (rpc.LoginResult, error) {
	if m.desk == nil {
		return rpc.LoginResult{}, store.ErrForbidden
	}
	cert, u, err := m.desk.Login(ctx, l.Token, l.User, l.CSR)
	if err != nil {
		return rpc.LoginResult{}, err
	}
	return rpc.LoginResult{Certificate: cert, Cluster: "c", Role: string(u.Spec.Role), User: u.Metadata.Name}, nil
}

func (*someMembers) Renew(context.Context, string, []byte) (rpc.RenewResult, error) {
	return rpc.RenewResult{}, store.ErrForbidden
}

func (*someMembers) RecordRelayed(map[string]int64) error { return nil }

func (*someMembers) AddMember(context.Context, string, rpc.AddMemberParams) (rpc.AddMemberResult, error) {
	return rpc.AddMemberResult{}, nil
}

func (*someMembers) Yield(string, rpc.StoreID) error { return nil }

func (*someMembers) Managers(context.Context, bool) ([]rpc.MemberStatus, rpc.StoreID, error) {
	return []rpc.MemberStatus{{Name: "n1", Address: "192.0.2.1:7070", Leader: true, Voter: true, Reachable: true},
		{Name: "n2", Address: "192.0.2.2:7070", Voter: true, Detail: "the disk is nearly full"}}, rpc.StoreID{}, nil
}

func (m *someMembers) RenewUser(ctx context.Context, user string, csr []byte) ([]byte, error) {
	return m.desk.RenewUser(ctx, user, csr)
}

func (*someMembers) RecordHeartbeat(string, int64) {}

func (*someMembers) AcceptTunnel(context.Context, string, *rpc.StreamConn) error { return nil }

// open makes the desk of the keys in a folder.
func (m *someMembers) open(ts *testscript.TestScript, dir string) {
	var err error
	m.desk, err = pki.OpenIssuer(dir, m.mem, time.Now)
	ts.Check(err)
}

// invites ROLE [USER] makes a token and keeps it in $TOKEN.
func invites(ts *testscript.TestScript, _ bool, args []string) {
	user := ""
	if len(args) > 1 {
		user = args[1]
	}
	text, _, err := ts.Value("node").(*node).members.desk.CreateToken(context.Background(), user, v1.Role(args[0]), time.Hour, 1)
	ts.Check(err)
	ts.Setenv("TOKEN", text)
}

// ago DAYS is when from then on certificates and tokens are made.
func ago(ts *testscript.TestScript, _ bool, args []string) {
	days, err := strconv.Atoi(args[0])
	ts.Check(err)
	m := ts.Value("node").(*node).members
	m.desk, err = pki.OpenIssuer(ts.MkAbs("keys"), m.mem, func() time.Time { return time.Now().Add(-time.Duration(days) * 24 * time.Hour) })
	ts.Check(err)
}

// private demands that a file is its owner's alone.
func private(ts *testscript.TestScript, _ bool, args []string) {
	s, err := os.Stat(ts.MkAbs(args[0]))
	ts.Check(err)
	if mode := s.Mode().Perm(); mode&0o077 != 0 {
		ts.Fatalf("%s is %s", args[0], strings.TrimSpace(mode.String()))
	}
}
