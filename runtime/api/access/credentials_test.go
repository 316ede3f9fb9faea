package access

import (
	"context"
	"crypto/x509"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

func TestCredentialMayCallWhatAUserMayExceptRenew(t *testing.T) {
	a := &Authorizer{OnDenied: func(Caller, error) {}}
	needKey := []string{rpc.Membership_Renew_FullMethodName, rpc.SignOn_Session_FullMethodName, rpc.SignOn_Logout_FullMethodName}
	for _, role := range v1.UserRoles {
		user, program := Caller{Name: "anna", Role: role, User: true}, Caller{Name: "token/ci", Role: role, Credential: "ci"}
		for method := range calls {
			want := a.Authorize(t.Context(), user, method) == nil && !slices.Contains(needKey, method)
			if err := a.Authorize(t.Context(), program, method); (err == nil) != want {
				t.Errorf("%s as %s: %v", method, role, err)
			}
		}
	}
}

// TestExpiryCutsConnectionsWithoutALeader has no controller that would mark it.
func TestExpiryCutsConnectionsWithoutALeader(t *testing.T) {
	s := memstore.New()
	issuer, err := pki.OpenIssuer(t.TempDir(), s, pki.Now)
	if err != nil {
		t.Fatal(err)
	}
	text, _, err := issuer.CreateProgramToken(t.Context(), pki.Author{}, "ci", v1.TokenSpec{Role: v1.RoleViewer}, time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	all, _, _ := s.List(t.Context())
	synctest.Test(t, func(t *testing.T) {
		s, token := memstore.New(), all[0].Clone().(*v1.Token)
		token.Spec.Expires = pki.Now().Add(time.Hour)
		put := store.Op{Verb: store.Put, Key: token.Key(), Object: token, Guard: store.Any}
		if _, err := s.Commit(t.Context(), put); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		run, began := func(f func()) { go f() }, time.Now()
		c := NewCredentials(NewUsers(ctx, s, run, func(string, func(*x509.Certificate) bool) int { return 0 }), run)
		who, validity := c.Caller(ctx, text)
		if who.Err() != nil {
			t.Fatal(who.Err())
		}
		<-validity.Done()
		if lasted := time.Since(began); lasted.Round(time.Minute) != time.Hour {
			t.Errorf("its connections are cut after %s", lasted)
		}
	})
}
