package access

import (
	"errors"
	"strings"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// Every method of every service is listed by name.
func TestEveryCallIsListed(t *testing.T) {
	found := 0
	protoregistry.GlobalFiles.RangeFiles(func(f protoreflect.FileDescriptor) bool {
		for i := range f.Services().Len() {
			service := f.Services().Get(i)
			for j := range service.Methods().Len() {
				method := "/" + string(service.FullName()) + "/" + string(service.Methods().Get(j).Name())
				if !strings.HasPrefix(method, "/warren.") && !strings.HasPrefix(method, "/grpc.health.") && !strings.HasPrefix(method, "/grpc.reflection.") {
					continue // of a library
				}
				found++
				if _, ok := calls[method]; !ok {
					t.Errorf("%s is not in calls.go: say who may call it", method)
				}
			}
		}
		return true
	})
	if found != len(calls) {
		t.Errorf("%d methods, and calls.go lists %d", found, len(calls))
	}
	a := Authorizer{OnDenied: func(Caller, error) {}}
	for _, role := range append(v1.UserRoles[:len(v1.UserRoles):len(v1.UserRoles)], v1.RoleManager, v1.RoleWorker, "", "king") {
		if a.Authorize(t.Context(), Caller{Role: role}, "/warren.v1.Warren/New") == nil {
			t.Errorf("%q may make a call that is not listed", role)
		}
	}
}

func TestUnknownKindIsForAdministrators(t *testing.T) {
	if r := RolesFor("Nothing"); r.Read != v1.RoleAdmin || r.Write != v1.RoleAdmin || r.Delete != v1.RoleAdmin {
		t.Errorf("a kind without roles: %+v", r)
	}
}

// Only known roles count.
func TestCertSubject(t *testing.T) {
	for what, x := range map[string]struct {
		organization []string
		role         v1.Role
	}{"no role": {nil, ""}, "administrator": {[]string{"warren:admin"}, v1.RoleAdmin}, "worker": {[]string{"warren:worker"}, v1.RoleWorker},
		"two roles": {[]string{"warren:worker", "warren:admin"}, ""}, "foreign": {[]string{"Acme"}, ""}} {
		if got := certSubject("x", x.organization); got.Role != x.role {
			t.Errorf("%s: %+v", what, got)
		}
	}
	a := Authorizer{OnDenied: func(Caller, error) {}}
	if err := a.Authorize(t.Context(), Caller{}, rpc.Warren_Get_FullMethodName); !errors.Is(err, store.ErrForbidden) {
		t.Errorf("without a certificate: %v", err)
	}
}

// The server passes on only the first request of a call, and finds a task by its field.
func TestCallsForOtherNodesCanBePassedOn(t *testing.T) {
	for method, c := range calls {
		if c.at == Here {
			continue
		}
		m := rpc.Method(method)
		if m.IsStreamingClient() || c.at == NodeOfTask && m.Input().Fields().ByName("task") == nil {
			t.Errorf("%s has to be answered Here", method)
		}
	}
}
