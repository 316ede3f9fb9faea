// Package release makes and checks the signed images in which Warren's own program travels to nodes.
// See hack/design/upgrades.md#releases.
package release

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"runtime"

	"golang.org/x/crypto/ssh"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/policy"
)

// namespace keeps the signature of a bundle or of a commit from passing for that of a release.
const namespace = "warren-release"

const (
	// MaxProgram is the largest size of a program in bytes.
	MaxProgram = 512 << 20
	// maxDocument limits each JSON document.
	maxDocument = 256 << 10
)

// Reasons not to run a program, besides those of pki.VerifySSH. Use errors.Is.
var (
	ErrUnsigned   = errors.New("the release is not signed; sign it with warrenctl release sign, and import it again")
	ErrDamaged    = errors.New("the release is damaged")
	ErrNotRelease = errors.New("not a release of Warren")
)

// Statement describes one program. It is what a signature covers. Later releases may add fields.
type Statement struct {
	Build
	Arch   string `json:"arch"`
	Size   int64  `json:"size"`
	SHA256 string `json:"sha256"`
	// RollbackTo is the oldest version that reads what the program stores before its upgrade is confirmed.
	RollbackTo string `json:"rollbackTo"`
}

// CheckRollback returns an error unless a node could go back from the program to a version.
func (s Statement) CheckRollback(version string) error {
	if compareNumbers(version, s.RollbackTo) < 0 {
		return policy.RefusalOfRelease("this node", version, s.Version, s.RollbackTo)
	}
	return nil
}

func (s Statement) checkMachine() error {
	if s.Arch != runtime.GOARCH {
		return fmt.Errorf("the program is for %s, and this machine is %s", s.Arch, runtime.GOARCH)
	}
	return nil
}

// copyProgram copies at most one byte more than the program has, and fails if it has read anything else.
func (s Statement) copyProgram(to io.Writer, from io.Reader) error {
	sum := sha256.New()
	size, err := io.Copy(io.MultiWriter(to, sum), io.LimitReader(from, s.Size+1))
	if err != nil {
		return err
	}
	if size != s.Size || hex.EncodeToString(sum.Sum(nil)) != s.SHA256 {
		return fmt.Errorf("%w: the program for %s does not match its checksum", ErrDamaged, s.Arch)
	}
	return nil
}

// Envelope has a statement as the very text that was signed, with its signatures.
type Envelope struct {
	Text       string   `json:"statement"`
	Signatures []string `json:"signatures,omitempty"`
}

// Statement parses the text. It does not look at the signatures.
func (e Envelope) Statement() (Statement, error) {
	var s Statement
	if err := json.Unmarshal([]byte(e.Text), &s); err != nil {
		return Statement{}, fmt.Errorf("%w: its statement cannot be read: %v", ErrDamaged, err)
	}
	if s.Size < 1 || s.Size > MaxProgram {
		return Statement{}, fmt.Errorf("the program has %d bytes; 1 byte to %s are allowed",
			s.Size, meta.Bytes(MaxProgram))
	}
	return s, checkVersion(s.Version)
}

// sign adds a signature, unless the key has signed already.
func (e *Envelope) sign(key ssh.Signer) error {
	if _, err := e.signer([]pki.SigningKey{{PublicKey: key.PublicKey()}}); err == nil {
		return nil
	}
	armored, err := pki.SignSSH([]byte(e.Text), key, namespace)
	if err == nil {
		e.Signatures = append(e.Signatures, string(armored))
	}
	return err
}

// signer returns one of the keys that has signed the statement.
func (e Envelope) signer(keys []pki.SigningKey) (pki.SigningKey, error) {
	var invalid, untrusted error
	for _, armored := range e.Signatures {
		key, err := pki.VerifySSH([]byte(e.Text), []byte(armored), namespace, keys)
		switch {
		case err == nil:
			return key, nil
		case errors.Is(err, pki.ErrUntrusted):
			untrusted = err
		default:
			invalid = err
		}
	}
	return pki.SigningKey{}, cmp.Or(invalid, untrusted, ErrUnsigned)
}

// readJSON decodes a document of a limited size.
func readJSON(from io.Reader, into any) error {
	return json.NewDecoder(io.LimitReader(from, maxDocument)).Decode(into)
}
