package admission

import (
	"math"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

func TestPassphraseInUseIsKept(t *testing.T) {
	put := func(o meta.Object) store.Op {
		return store.Op{Verb: store.Put, Key: o.Key(), Object: o, Guard: store.Any}
	}
	remove := func(o meta.Object) store.Op { return store.Op{Verb: store.Delete, Key: o.Key(), Guard: store.Any} }
	vault := func(words ...string) *v1.Secret { // KEY=VALUE, or KEY to keep its value
		s := meta.New[v1.Secret]("vault")
		for _, word := range words {
			if key, value, isNew := strings.Cut(word, "="); isNew {
				s.Spec.Put(key, []byte(value))
			} else {
				s.Spec.Keys = append(s.Spec.Keys, v1.DataKey{Name: key})
			}
		}
		return s
	}
	never := store.Op{Verb: store.Check, Key: vault().Key(), Guard: math.MaxInt64}
	users := map[string]func(key string) meta.Object{
		"backuptarget/db": func(key string) meta.Object {
			o := meta.New[v1.BackupTarget]("db")
			o.Spec.URL, o.Spec.Passphrase = "/mnt/stick", v1.BackupPassphrase{Secret: "vault", Key: key}
			return o
		},
		"volume/db": func(key string) meta.Object {
			o := meta.New[v1.Volume]("db")
			o.Spec.Backup = v1.VolumeBackup{Every: meta.Duration(time.Hour), Directory: "/mnt"}
			o.Spec.Backup.Passphrase = v1.BackupPassphrase{Secret: "vault", Key: key}
			return o
		},
	}
	for name, user := range users {
		for what, c := range map[string]struct {
			ops     []store.Op
			refusal string
		}{
			"only the login":       {[]store.Op{put(vault("login=b"))}, "would lose the key pass"},
			"another passphrase":   {[]store.Op{put(vault("pass=two"))}, "would lose the passphrase in pass"},
			"with the same user":   {[]store.Op{put(vault("pass=two")), put(user("pass"))}, "would lose the passphrase in pass"},
			"a wrong previous one": {[]store.Op{put(vault("pass=two", "previous=eno"))}, "would lose the passphrase in pass"},
			"a dry run, as diff":   {[]store.Op{never, put(vault("pass=two"))}, "would lose the passphrase in pass"},
			"a deletion":           {[]store.Op{remove(vault())}, "is used by"},
			"the same passphrase":  {ops: []store.Op{put(vault("pass=one", "login=b"))}},
			"a kept key":           {ops: []store.Op{put(vault("pass", "login=b"))}},
			"the previous one too": {ops: []store.Op{put(vault("pass=two", "previous=one"))}},
			"another key in use":   {ops: []store.Op{put(vault("next=two")), put(user("next"))}},
			"a deletion of both":   {ops: []store.Op{remove(vault()), remove(user("pass"))}},
		} {
			s := guarded(memstore.New())
			if _, err := s.Commit(t.Context(), put(vault("pass=one", "login=a")), put(user("pass"))); err != nil {
				t.Fatal(err)
			}
			_, err := s.Commit(t.Context(), c.ops...)
			isRefused := err != nil && strings.Contains(err.Error(), c.refusal) && strings.Contains(err.Error(), name)
			if c.refusal == "" && err != nil || c.refusal != "" && !isRefused {
				t.Errorf("%s, %s: error = %v, want %q", name, what, err, c.refusal)
			}
		}
	}
}
