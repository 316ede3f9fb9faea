package fleet

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/ecdh"
	"crypto/ed25519"
	"crypto/hpke"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"warren.io/warren/runtime/addons/sites/relay"
)

// Approval tells a box what to become. It is signed by head office and encrypted for the box.
type Approval struct {
	// ID orders the approvals of a box, so that a relay cannot bring back an earlier one.
	ID     int64           `json:"id"`
	Action relay.BoxAction `json:"action"`
	Site   string          `json:"site"`
	// Node is the name of the box. A successor takes the name in the backup.
	Node string `json:"node,omitempty"`
	// By is the administrator, for the audit log.
	By          string      `json:"by"`
	ProgressKey ProgressKey `json:"progressKey"`
	// Login is a SiteLogin, for a new site or a successor.
	Login string `json:"login,omitempty"`
	// Manifests are applied once to a new site, as the manifest set Set if that is not empty.
	Manifests []byte  `json:"manifests,omitempty"`
	Set       string  `json:"set,omitempty"`
	Join      Join    `json:"join,omitzero"`
	Restore   Restore `json:"restore,omitzero"`
}

// Format keeps an approval out of logs and errors.
func (Approval) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, "(approval)") }

// Join has the arguments of warren join.
type Join struct {
	Managers []string `json:"managers"`
	Token    string   `json:"token"`
}

// Restore has the arguments of warren recover.
type Restore struct {
	From        string            `json:"from"`
	Credentials map[string][]byte `json:"credentials,omitempty"`
	Passphrases [][]byte          `json:"passphrases"` // those from binary files are not text
	UnlockKey   string            `json:"unlockKey,omitempty"`
	Site        string            `json:"site,omitempty"`
	At          time.Time         `json:"at,omitzero"`
	KeepNodes   []string          `json:"keepNodes,omitempty"`
	LostNodes   []string          `json:"lostNodes,omitempty"`
	Skip        []string          `json:"skip,omitempty"`
	AcceptLoss  bool              `json:"acceptLoss,omitempty"`
	// DryRun comes with the action Join and no managers. That gives the box no claim to the site at any relay.
	DryRun bool `json:"dryRun,omitempty"`
}

// derive returns a key of 256 bits for a purpose.
func (s Secret) derive(words ...string) []byte {
	sum := sha256.Sum256([]byte(mac(s, words...)))
	return sum[:]
}

// officeKey comes from the fleet secret, so that every administrator can approve, and images outlive laptops.
func (s Secret) officeKey() ed25519.PrivateKey { return ed25519.NewKeyFromSeed(s.derive("office key")) }

// OfficeKey returns head office's public key, as the Login of an enrollment token.
func (s Secret) OfficeKey() string {
	return join(hex.EncodeToString(s.officeKey().Public().(ed25519.PublicKey)))
}

// ParseEnrollmentToken parses the token in a fleet's image.
func ParseEnrollmentToken(text string) (relay.Token, error) {
	t, err := relay.ParseToken(relay.BoxToken, text)
	if err == nil {
		_, err = parseOfficeKey(t.Login)
	}
	return t, err
}

func parseOfficeKey(text string) (ed25519.PublicKey, error) {
	fields, err := split(text)
	if err != nil {
		return nil, err
	}
	key, err := hex.DecodeString(fields[0])
	if err != nil || len(key) != ed25519.PublicKeySize {
		return nil, errDamaged
	}
	return key, nil
}

// approvalContext binds the signature and the encryption to one box.
func approvalContext(code string) []byte { return []byte("warren approval " + code + "\n") }

// CheckBox fails for a box that an approval of this fleet would not reach.
func (s Secret) CheckBox(b relay.Box) error {
	if relay.BoxCode(b.Key, b.EncryptionKey) != b.Code {
		return fmt.Errorf("the relay lists other keys for box %s than its code stands for", b.Code)
	}
	if b.OfficeKey != s.OfficeKey() {
		return fmt.Errorf("the token of box %s does not come from you or a colleague, "+
			"or is older than your shared secret", b.Code)
	}
	return nil
}

// Seal returns an approval that only a box can read.
func (s Secret) Seal(a Approval, b relay.Box) ([]byte, error) {
	if err := s.CheckBox(b); err != nil {
		return nil, err
	}
	key, err := hpke.DHKEM(ecdh.X25519()).NewPublicKey(b.EncryptionKey)
	if err != nil {
		return nil, err
	}
	a.ProgressKey = s.ProgressKey(b.Code)
	plain, err := json.Marshal(a)
	if err != nil {
		return nil, err
	}
	sealed, err := hpke.Seal(key, hpke.HKDFSHA256(), hpke.AES256GCM(), approvalContext(b.Code), plain)
	if err != nil {
		return nil, err
	}
	return append(ed25519.Sign(s.officeKey(), append(approvalContext(b.Code), sealed...)), sealed...), nil
}

// OpenApproval is the reverse of Seal, on the box with a code.
func OpenApproval(data []byte, officeKey, code string, key *ecdh.PrivateKey) (a Approval, _ error) {
	office, err := parseOfficeKey(officeKey)
	if err != nil {
		return a, err
	}
	size := min(len(data), ed25519.SignatureSize)
	signature, sealed := data[:size], data[size:]
	if !ed25519.Verify(office, append(approvalContext(code), sealed...), signature) {
		return a, errors.New("the approval is not signed by head office for this box")
	}
	recipient, err := hpke.NewDHKEMPrivateKey(key)
	if err != nil {
		return a, err
	}
	plain, err := hpke.Open(recipient, hpke.HKDFSHA256(), hpke.AES256GCM(), approvalContext(code), sealed)
	if err != nil {
		return a, err
	}
	if json.Unmarshal(plain, &a) != nil { // the error could quote a secret
		return Approval{}, errors.New("the approval cannot be read")
	}
	return a, nil
}

// Progress is what a box tells head office about its installation. It names buckets and volumes.
type Progress struct {
	// State repeats that of the report, where the relay cannot change it.
	State relay.BoxState `json:"state"`
	Node  string         `json:"node,omitempty"`
	// Log has the plan and the warnings, and Step what the box is doing now.
	Log   []string `json:"log,omitempty"`
	Step  string   `json:"step,omitempty"`
	Error string   `json:"error,omitempty"`
}

// ProgressKey encrypts the progress of one box.
type ProgressKey [32]byte

// ProgressKey returns the key of a box, so that any colleague can follow it.
func (s Secret) ProgressKey(code string) ProgressKey { return ProgressKey(s.derive("progress", code)) }

func (k ProgressKey) cipher() cipher.AEAD {
	block, _ := aes.NewCipher(k[:])               // the size is right
	gcm, _ := cipher.NewGCMWithRandomNonce(block) // it is AES
	return gcm
}

// Seal encrypts progress.
func (k ProgressKey) Seal(p Progress) []byte {
	plain, _ := json.Marshal(p) // it has only strings
	return k.cipher().Seal(nil, nil, plain, nil)
}

// Open returns the zero value for what does not come from the box.
func (k ProgressKey) Open(sealed []byte) (p Progress) {
	plain, err := k.cipher().Open(nil, nil, sealed, nil)
	if err != nil || json.Unmarshal(plain, &p) != nil {
		return Progress{}
	}
	return p
}

// BoxStatus is a row in the list of boxes. All its texts come from other machines.
type BoxStatus struct {
	Code      string         `json:"code"`
	State     relay.BoxState `json:"state"`
	Connected bool           `json:"connected"`
	Serial    string         `json:"serial,omitempty"`
	MACs      []string       `json:"macs,omitempty"`
	Release   string         `json:"release,omitempty"`
	From      string         `json:"from,omitempty"`
	Since     time.Time      `json:"since,omitzero"`
	Site      string         `json:"site,omitempty"`
	Message   string         `json:"message,omitempty"`
}

// UnfinishedBoxes describes the boxes that wait or are being installed.
func (s Secret) UnfinishedBoxes(all []relay.Box) (rows []BoxStatus) {
	for _, b := range all {
		if b.State == relay.BoxDone {
			continue
		}
		row := BoxStatus{
			Code: b.Code, State: b.State, Connected: b.Connected, Serial: b.Serial, MACs: b.MACs, Release: b.Release,
			From: b.From, Since: b.Since, Site: b.Site,
		}
		progress := s.ProgressKey(b.Code).Open(b.Progress)
		switch {
		case !b.Connected:
			row.Message = "it is not connected to the relay"
		case progress.Error != "":
			row.Message = progress.Error
		default:
			row.Message = progress.Step
		}
		rows = append(rows, row)
	}
	return rows
}
