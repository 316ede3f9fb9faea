package enrollment

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/addons/sites/fleet"
	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/cluster/membership"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newBox returns a blank box that has made its keys, and what a relay would list of it.
func newBox(t *testing.T, office fleet.Secret) (*Box, relay.Box) {
	t.Helper()
	token := relay.Token{
		Kind: relay.BoxToken, Name: "image", Address: "127.0.0.1:1", Fingerprint: relay.NewSecret(),
		Secret: relay.NewSecret(), Login: office.OfficeKey(),
	}
	b := &Box{Token: token.Encode(), DataDir: t.TempDir(), RunDir: t.TempDir(), SetStatus: func(error) {}}
	must(t, b.load())
	return b, relay.Box{
		Code: b.keys.code, Key: relay.Hash(b.keys.certificate.Leaf.RawSubjectPublicKeyInfo),
		BoxIdentity: relay.BoxIdentity{EncryptionKey: b.keys.encryption.PublicKey().Bytes(), OfficeKey: token.Login},
	}
}

func TestBoxTakesOnlyNewApprovalsOfItsOffice(t *testing.T) {
	office, stranger := fleet.NewSecret(), fleet.NewSecret()
	b, listed := newBox(t, office)
	_, other := newBox(t, office)
	seal := func(by fleet.Secret, id int64, to relay.Box) []byte {
		to.OfficeKey = by.OfficeKey()
		sealed, err := by.Seal(fleet.Approval{ID: id, Action: relay.FoundSite, Site: "shop", Manifests: []byte("sesame")}, to)
		must(t, err)
		return sealed
	}
	second := seal(office, 2, listed)
	a, changes := b.verify(relay.BoxOffer{ID: 2, Sealed: second})
	if !changes || a.Site != "shop" {
		t.Fatal("a genuine approval is ignored")
	}
	must(t, b.accept(a, second))
	if file, _ := os.ReadFile(filepath.Join(b.DataDir, File)); bytes.Contains(file, []byte("shop")) {
		t.Errorf("the approval is on the disk in the clear: %s", file)
	}
	must(t, b.accept(nil, nil))
	must(t, b.load()) // as after a reboot
	changed := seal(office, 3, listed)
	changed[len(changed)-1]++
	for name, offer := range map[string]relay.BoxOffer{
		"canceled":       {ID: 2, Sealed: second},
		"earlier":        {ID: 1, Sealed: seal(office, 1, listed)},
		"earlier as new": {ID: 3, Sealed: second},
		"other office":   {ID: 3, Sealed: seal(stranger, 3, listed)},
		"other box":      {ID: 3, Sealed: seal(office, 3, other)},
		"changed":        {ID: 3, Sealed: changed},
		"empty":          {ID: 3},
	} {
		if _, changes := b.verify(offer); changes {
			t.Errorf("%s: the box takes it", name)
		}
	}
	listed.EncryptionKey = other.EncryptionKey
	if _, err := office.Seal(fleet.Approval{}, listed); err == nil {
		t.Error("head office encrypts for a key that the code does not stand for")
	}
}

func TestOnlyBackupsOfTheSiteAreRestored(t *testing.T) {
	b, _ := newBox(t, fleet.NewSecret())
	linked := func(site, fingerprint string) []meta.Object {
		return []meta.Object{relay.Token{Name: site, Fingerprint: fingerprint}.Object()}
	}
	for name, c := range map[string]struct {
		objects      []meta.Object
		plain, named bool // whether it is restored without and with --site
	}{
		"its own":       {linked("shop", b.token.Fingerprint), true, true},
		"another site":  {linked("depot", b.token.Fingerprint), false, false},
		"another relay": {linked("shop", "other"), false, true},
		"no relay":      {nil, false, true},
	} {
		plain := b.recovery(fleet.Approval{Site: "shop"}).CheckState(c.objects)
		named := b.recovery(fleet.Approval{Site: "shop", Restore: fleet.Restore{Site: "CLUSTER@0"}}).CheckState(c.objects)
		if (plain == nil) != c.plain || (named == nil) != c.named {
			t.Errorf("%s: %v, and with --site: %v", name, plain, named)
		}
	}
}

func TestKeysFromAnotherMachineAreNotUsed(t *testing.T) {
	made := state{Hardware: membership.Hardware{Serial: "1"}}
	if !made.isFromImage(membership.Hardware{Serial: "2"}) || made.isFromImage(made.Hardware) {
		t.Error("a copy is not told from its original")
	}
}

func TestDamagedKeysAreReplaced(t *testing.T) {
	b, listed := newBox(t, fleet.NewSecret())
	must(t, os.WriteFile(filepath.Join(b.DataDir, File), nil, 0o600))
	must(t, b.load())
	if b.keys.code == listed.Code || b.keys.code == "" {
		t.Errorf("code = %q, want a new one", b.keys.code)
	}
}

func TestSerialNumber(t *testing.T) {
	sys := t.TempDir()
	must(t, os.MkdirAll(sys+"/class/dmi/id", 0o700))
	for name, text := range map[string]string{
		"product_serial": "To Be Filled By O.E.M.\n", "chassis_serial": "0000 0000\n", "board_serial": " S4X\x1b81937\x00\n",
	} {
		must(t, os.WriteFile(sys+"/class/dmi/id/"+name, []byte(text), 0o600))
	}
	if got := readSerial(sys); got != "S4X81937" {
		t.Errorf("serial = %q, want that of the board", got)
	}
}

func TestLongProgressKeepsItsWarnings(t *testing.T) {
	key := fleet.NewSecret().ProgressKey("code")
	p := &progress{link: new(relay.BoxLink), key: key}
	for i := range 2000 {
		_, _ = fmt.Fprintf(p, "volume/%d   1h ago   1Gi\n", i)
	}
	_, _ = fmt.Fprint(p, "warning: volume/db ")
	_, _ = fmt.Fprint(p, "has no backup\nfetching volume/1\n")
	p.now.Error = strings.Repeat("<", 1<<20)
	sealed := sealWithinLimit(key, p.now)
	got := key.Open(sealed)
	hasWarning := slices.Contains(got.Log, "warning: volume/db has no backup")
	if len(sealed) > relay.MaxProgress+64 || !hasWarning || got.Step != "fetching volume/1" {
		t.Errorf("%d bytes, log = %q, step = %q", len(sealed), got.Log, got.Step)
	}
}
