package audit

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/api/access"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
)

// unrecorded has the methods of which this package records only refusals, by the reason.
var unrecorded = map[string]string{
	"its commit is recorded": `Warren.Commit Membership.CreateToken Membership.Login SignOn.BrowserLogin`,
	"it records itself":      `NodeOperations.Restart NodeOperations.Reboot`,
	"it changes nothing, and reads neither volumes nor keys": `Warren.Preview Volumes.ListSnapshots VolumeData.HasData
		VolumeRestores.List BackupObjects.List Bundles.Export SignOn.IdentityProvider Docker.Connect`,
	"the call that uses the upload is recorded": `Blobs.Upload Deltas.FindBlobs Deltas.ApplyDelta Layers.Find Layers.Hold`,
	"it gives the same key the same rights":     `Membership.Renew`,
	"only machines can use it": `Membership.Join Membership.Heartbeat Membership.Reach Membership.Place
		Membership.Relay ImageRelay.Connect TaskAPI.Connect`,
}

func TestEveryMethodHasDecided(t *testing.T) {
	exempt := map[string]bool{}
	for _, names := range unrecorded {
		for name := range strings.FieldsSeq(names) {
			exempt["/warren.v1."+strings.Replace(name, ".", "/", 1)] = true
		}
	}
	protoregistry.GlobalFiles.RangeFilesByPackage("warren.v1", func(f protoreflect.FileDescriptor) bool {
		for i := range f.Services().Len() {
			methods := f.Services().Get(i).Methods()
			for j := range methods.Len() {
				m := methods.Get(j)
				name := fmt.Sprintf("/%s/%s", m.Parent().FullName(), m.Name())
				describe, isRecorded := recorded[name]
				if isRecorded == (exempt[name] || rpc.OnlyReads(name)) {
					t.Errorf("%s must be either in recorded, or in unrecorded, or without side effects", name)
				}
				delete(exempt, name)
				if request, _ := protoregistry.GlobalTypes.FindMessageByName(m.Input().FullName()); isRecorded {
					describe(request.New().Interface()) // panics if it expects another type
				}
			}
		}
		return true
	})
	if len(exempt) > 0 {
		t.Errorf("these methods do not exist: %v", exempt)
	}
}

func recordTo(lines *[]string) *Auditor {
	return &Auditor{Record: func(c rpc.Change) {
		*lines = append(*lines, strings.Join(append([]string{c.Author, c.Verb, c.Key}, c.Fields...), " "))
	}}
}

func TestCalls(t *testing.T) {
	var got []string
	a := recordTo(&got)
	call := func(c access.Caller, method string, request proto.Message, err error) {
		call := a.Begin(c.Context(t.Context()), method)
		call.Received(request)
		call.Received(request)
		call.End(t.Context(), err)
	}
	anna := access.Caller{Name: "anna", Role: v1.RoleOperator, User: true}
	exec := &rpc.ExecRequest{Start: &rpc.ExecStart{Task: "db", Args: []string{"mysql -psecret", "secret"}}}
	call(anna, rpc.Warren_Exec_FullMethodName, exec, errors.New("secret"))
	exec.Start.As = &rpc.ExecAs{User: "root", Args: []string{"sh"}}
	call(anna, rpc.Warren_Exec_FullMethodName, exec, nil)
	call(access.Caller{Name: "m2", Role: v1.RoleManager}, rpc.Warren_Exec_FullMethodName, exec, store.ErrForbidden)
	call(anna, rpc.Warren_Get_FullMethodName, &rpc.GetRequest{}, store.ErrNotFound)
	token := pki.NewToken(v1.Fingerprint(nil))
	for range 3 {
		call(anna, rpc.Warren_Forward_FullMethodName, &rpc.ForwardRequest{Start: &rpc.ForwardStart{Task: "db", Port: 80}}, nil)
		call(access.Caller{Address: "192.0.2.7:4711"}, rpc.Membership_Login_FullMethodName,
			&rpc.LoginRequest{Token: token.String()}, store.ErrForbidden)
	}
	root := access.Caller{Name: "root", Role: v1.RoleAdmin, User: true}
	call(root, rpc.Membership_Lock_FullMethodName, &rpc.LockRequest{}, nil)
	staged := &rpc.PutBackupStart{Data: "restore.db-17", Key: []byte("k")}
	call(root, rpc.VolumeBackups_Put_FullMethodName, &rpc.PutBackupRequest{Start: staged}, nil)
	call(root, rpc.VolumeBackups_Save_FullMethodName, &rpc.SaveVolumeRequest{Data: "db-3"}, nil)
	denied := a.Begin(anna.Context(t.Context()), rpc.Volumes_Snapshot_FullMethodName)
	denied.Denied(&rpc.SnapshotRequest{Volume: "db"})
	denied.End(t.Context(), store.ErrForbidden)
	want := []string{
		"anna (operator) asked to exec in Task/db mysql",
		"anna (operator) failed to exec in Task/db mysql",
		"anna (operator) asked to exec in Task/db sh",
		"anna (operator) asked to forward a port of Task/db 80",
		"a stranger from 192.0.2.7 was refused Membership.Login on Token/" + token.ID,
		"root (admin) asked to read the unlock key on ",
		"root (admin) asked to import or restore Volume/db",
		"root (admin) asked to export or back up Volume/db",
		"anna (operator) was refused Volumes.Snapshot on Volume/db",
	}
	if !slices.Equal(got, want) {
		t.Errorf("entries = %q, want %q", got, want)
	}
}

func TestRefusalsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var got []string
		a := recordTo(&got)
		flood := func(name string) (entries int) {
			before := len(got)
			for i := range 200 {
				a.Refused(access.Caller{Name: name}, "", task(fmt.Sprint(i, strings.Repeat("x", 9999))))
			}
			return len(got) - before
		}
		if strangers, bob := flood(""), flood("bob"); strangers != 20 || bob != 20 {
			t.Errorf("%d entries for strangers and %d for bob, want 20 each", strangers, bob)
		}
		for i := range 10 {
			flood(fmt.Sprint("user", i))
		}
		if last := got[len(got)-1]; len(got) != 100 || len(last) > 200 || !strings.Contains(last, "unrecorded") {
			t.Errorf("%d entries, want 100; the last: %s", len(got), last)
		}
		time.Sleep(day)
		if a.Refused(access.Caller{}, "Membership.Join", meta.Key{}); len(got) != 101 {
			t.Error("nothing is recorded on the next day")
		}
	})
}
