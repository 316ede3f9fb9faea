package enrollment

import (
	"crypto/ecdh"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"warren.io/warren/runtime/addons/backups/restore/staging"
	"warren.io/warren/runtime/addons/sites/fleet"
	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/cluster/membership"
	"warren.io/warren/runtime/internal/osfile"
	"warren.io/warren/runtime/store/durable"
)

// File is in the data directory from the first boot until head office knows that the box is installed.
const File = "enrollment.json"

// state is the content of File.
type state struct {
	Key           []byte `json:"key"`
	EncryptionKey []byte `json:"encryptionKey"`
	// SiteSecret is the secret of the site token, if the box becomes a site.
	SiteSecret string `json:"siteSecret"`
	// Hardware is the machine that has made the keys.
	Hardware membership.Hardware `json:"hardware,omitzero"`
	// Newest is the ID of the newest approval so far. Approval is that one as it has arrived, unless it was canceled.
	Newest   int64  `json:"newest,omitempty"`
	Approval []byte `json:"approval,omitempty"`
	// Log has the plan and the warnings of the installation.
	Log []string `json:"log,omitempty"`
	// Result is the last report. Once it is set, Approval is gone with its secrets.
	Result []byte `json:"result,omitempty"`
	// AwaitsLink holds back Result until the site has its link.
	AwaitsLink bool `json:"awaitsLink,omitempty"`
	// Retired is set if the box was a node before it got these keys.
	Retired *order `json:"retired,omitempty"`
}

// Exists reports whether a data directory is that of a box whose enrollment has not ended.
func Exists(dataDir string) bool { return osfile.Exists(filepath.Join(dataDir, File)) }

// Reset removes the keys of a box that is not a node yet, and what it has fetched.
func Reset(dataDir, runDir string) error {
	lock, err := membership.LockDir(runDir, 0o755) // a box that waits has locked only this directory
	if errors.Is(err, membership.ErrLocked) {
		return fmt.Errorf("reset: warren is running with data directory %s; try: warren stop", dataDir)
	}
	if err != nil {
		return fmt.Errorf("reset: %w", err)
	}
	defer func() { _ = lock.Close() }()
	if err := staging.In(dataDir).Remove(); err != nil {
		return fmt.Errorf("reset: %w", err)
	}
	if err := osfile.IgnoreMissing(os.Remove(filepath.Join(dataDir, tokenFile))); err != nil {
		return fmt.Errorf("reset: %w", err)
	}
	if err := remove(dataDir); err != nil {
		return fmt.Errorf("reset: %w", err)
	}
	_, _ = fmt.Fprintf(os.Stderr, "removed the keys of the box in %s\n", dataDir)
	return nil
}

func remove(dataDir string) error {
	removeFile := func(name string) error { return osfile.IgnoreMissing(os.Remove(filepath.Join(dataDir, name))) }
	return errors.Join(removeFile(addressFile), removeFile(File), durable.SyncDir(dataDir))
}

func newState() (s state, err error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return s, err
	}
	encryption, err := ecdh.X25519().GenerateKey(rand.Reader)
	if err != nil {
		return s, err
	}
	s = state{EncryptionKey: encryption.Bytes(), SiteSecret: relay.NewSecret(), Hardware: membership.ReadHardware()}
	s.Key, err = x509.MarshalECPrivateKey(key)
	return s, err
}

func readState(dataDir string) (state, error) { return readStateFile(filepath.Join(dataDir, File)) }

func readStateFile(path string) (s state, _ error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return s, err
	}
	if json.Unmarshal(data, &s) != nil { // the error could quote a key
		return state{}, fmt.Errorf("%s: %w", path, errDamaged)
	}
	if _, err := s.keys(); err != nil {
		return state{}, fmt.Errorf("%s: %w", path, errDamaged)
	}
	return s, nil
}

var errDamaged = errors.New("the file is damaged")

func (s state) save(dataDir string) error {
	data, err := json.Marshal(s)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(dataDir, 0o700); err != nil {
		return err
	}
	return durable.Write(filepath.Join(dataDir, File), data)
}

// isFromImage reports whether the keys were made before the disk was copied, so that other boxes have them, too.
func (s state) isFromImage(machine membership.Hardware) bool {
	madeOn := membership.Identity{Hardware: s.Hardware}
	return madeOn.MayBeCopy(machine)
}

// keys are those of a box.
type keys struct {
	certificate tls.Certificate
	encryption  *ecdh.PrivateKey
	// code names the box, and fullCode is on its screen.
	code, fullCode string
}

func (s state) keys() (k keys, err error) {
	key, err := x509.ParseECPrivateKey(s.Key)
	if err != nil {
		return k, err
	}
	if k.certificate, err = relay.Certificate(key); err != nil {
		return k, err
	}
	if k.encryption, err = ecdh.X25519().NewPrivateKey(s.EncryptionKey); err != nil {
		return k, err
	}
	hash, encryptionKey := relay.Hash(k.certificate.Leaf.RawSubjectPublicKeyInfo), k.encryption.PublicKey().Bytes()
	k.code, k.fullCode = relay.BoxCode(hash, encryptionKey), relay.FullBoxCode(hash, encryptionKey)
	return k, nil
}

func (k keys) open(sealed []byte, token relay.Token) (fleet.Approval, error) {
	return fleet.OpenApproval(sealed, token.Login, k.code, k.encryption)
}
