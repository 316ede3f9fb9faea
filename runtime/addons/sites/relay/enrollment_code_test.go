package relay

import (
	"strings"
	"testing"
)

func TestCodeOfEarlierBoxesIsTheBeginning(t *testing.T) {
	short, full := BoxCode("key", []byte("encryption")), FullBoxCode("key", []byte("encryption"))
	if short != "f51y-rtna-sqx7" || full != "f51y-rtna-sqx7-1f77-vwfv" {
		t.Errorf("codes = %s and %s", short, full)
	}
}

func TestRelayCannotWeakenAFullCode(t *testing.T) {
	box := Box{Key: "key", BoxIdentity: BoxIdentity{EncryptionKey: []byte("encryption")}}
	box.Code = BoxCode(box.Key, box.EncryptionKey)
	full := FullBoxCode(box.Key, box.EncryptionKey)
	for _, text := range []string{box.Code, full, strings.ToUpper(strings.ReplaceAll(full, "-", " "))} {
		if !box.IsNamed(text) || box.IsNamedByShortCode(text) != (text == box.Code) {
			t.Errorf("%q does not name the box as it should", text)
		}
	}
	// This stands for keys whose hash has the same first 60 bits.
	other := Box{Code: box.Code, Key: "key", BoxIdentity: BoxIdentity{EncryptionKey: []byte("other"), Release: "0.2.5", Serial: full}}
	if other.IsNamed(full) {
		t.Error("a box with other keys passes for the full code")
	}
	list := InstallationList{Installations: []Installation{{Code: box.Code, Site: "shop"}}}
	if list.UsedUp(full, "shop") == "" {
		t.Error("a line with the full code is not used up")
	}
}
