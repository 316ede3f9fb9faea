package enrollment

import (
	"cmp"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode"

	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/store/durable"
)

// addressFile is in the data directory of a box whose relay has moved since the image was made.
const addressFile = "relay-address.json"

// addresses is the content of addressFile. The token pins the relay's key, so a wrong address only fails.
type addresses struct {
	Fingerprint string `json:"fingerprint"`
	// Advertised is what the relay has last named, and Reached where it has last answered.
	Advertised string `json:"advertised,omitempty"`
	Reached    string `json:"reached,omitempty"`
}

// RememberAddress makes the box that will wait in a data directory dial a relay at another address than its token has.
func RememberAddress(dataDir, fingerprint, address string) error {
	return addresses{Fingerprint: fingerprint, Advertised: address, Reached: address}.save(dataDir)
}

func (a addresses) save(dataDir string) error {
	data, _ := json.Marshal(a) // it has only strings
	if err := os.MkdirAll(dataDir, 0o700); err != nil {
		return err
	}
	return durable.Write(filepath.Join(dataDir, addressFile), data)
}

// addresses falls back on the token if the file is missing, damaged, or of another relay.
func (b *Box) addresses() (a addresses) {
	data, _ := os.ReadFile(filepath.Join(b.DataDir, addressFile))
	if json.Unmarshal(data, &a) != nil || a.Fingerprint != b.token.Fingerprint {
		a = addresses{Fingerprint: b.token.Fingerprint}
	}
	a.Advertised, a.Reached = cmp.Or(a.Advertised, b.token.Address), cmp.Or(a.Reached, b.token.Address)
	return a
}

// dialOrder implements relay.BoxLink.Addresses.
func (b *Box) dialOrder() []string {
	a := b.addresses()
	order := slices.Compact([]string{a.Advertised, a.Reached})
	if !slices.Contains(order, b.token.Address) {
		order = append(order, b.token.Address)
	}
	return order
}

// learnAddress implements relay.BoxLink.OnAddress.
func (b *Box) learnAddress(reached, advertised string) (hasMoved bool) {
	before := b.addresses()
	after := before
	after.Reached = reached
	const maxAddress = 260 // a DNS name with a port
	isPlain := len(advertised) <= maxAddress && !strings.ContainsFunc(advertised, unicode.IsControl)
	if isPlain && relay.CheckAddress(advertised) == nil {
		after.Advertised = advertised
	}
	if after == before {
		return false
	}
	if err := after.save(b.DataDir); err != nil {
		b.Log.Error(err, "cannot save the new address of the relay")
		return false
	}
	b.Log.Info("the relay has moved", "advertised", after.Advertised, "reached", reached)
	return after.Advertised != before.Advertised && after.Advertised != reached
}
