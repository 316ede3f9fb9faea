package bundle

import (
	"crypto"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/crypto/ssh"

	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store/durable"
)

// Receipt lists what a cluster has, so that the next bundle can omit it.
type Receipt struct {
	Cluster string    `json:"cluster"`
	Node    string    `json:"node"` // that wrote the receipt
	Time    time.Time `json:"time"`
	Bundle  string    `json:"bundle"`
	Number  int64     `json:"number"`
	Digest  string    `json:"digest"`
	// Images are the images of services. The cluster keeps them.
	Images []Image `json:"images,omitempty"`
	// Deltas is for the warrenctl of the last release, which makes no deltas without it.
	Deltas bool `json:"deltas,omitempty"`
}

// Image is an image that the cluster has.
type Image struct {
	Name   string `json:"name"`
	Digest string `json:"digest"`
	// Layers are the digests of its content without manifests, as sha256:...
	Layers []string `json:"layers,omitempty"`
}

// ReceiptExtension is the file name extension of receipts.
const ReceiptExtension = ".receipt"

// ReceiptPath returns the path of a bundle's receipt, which is next to it.
func ReceiptPath(path string) string {
	return strings.TrimSuffix(path, filepath.Ext(path)) + ReceiptExtension
}

// SaveReceipt writes a receipt that everybody can read, since it contains no secrets. It does not overwrite the receipt of another
// cluster, since a USB stick may go to several sites: then the name contains the cluster. It returns the path.
func SaveReceipt(path string, text []byte) (string, error) {
	if there, err := os.ReadFile(path); err == nil && clusterOf(there) != "" && clusterOf(there) != clusterOf(text) {
		path = strings.TrimSuffix(path, ReceiptExtension) + "-" + strings.ToLower(clusterOf(text)) + ReceiptExtension
	}
	if err := durable.Write(path, text); err != nil {
		return path, err
	}
	_ = os.Chmod(path, 0o644) // fails on FAT, which has no modes
	return path, nil
}

// clusterOf returns the cluster that a receipt names, without checking the signature.
func clusterOf(text []byte) string {
	var r Receipt
	if b, _ := pem.Decode(text); b == nil || b.Type != receiptBlock || json.Unmarshal(b.Bytes, &r) != nil {
		return ""
	}
	return r.Cluster
}

// The PEM blocks of a receipt, and the namespace of its signature.
const (
	receiptBlock     = "WARREN RECEIPT"
	certificateBlock = "CERTIFICATE"
	receiptNamespace = "warren-receipt"
)

// MaxReceipt is the maximum size of a receipt in bytes.
const MaxReceipt = 16 << 20

// Sign encodes a receipt and signs it with the key of a certificate.
func (r Receipt) Sign(cert *x509.Certificate, key crypto.Signer) ([]byte, error) {
	text, err := json.Marshal(r)
	if err != nil {
		return nil, err
	}
	signer, err := ssh.NewSignerFromSigner(key)
	if err != nil {
		return nil, err
	}
	sign, err := pki.SignSSH(text, signer, receiptNamespace)
	if err != nil {
		return nil, err
	}
	out := pem.EncodeToMemory(&pem.Block{Type: receiptBlock, Bytes: text})
	out = append(out, pem.EncodeToMemory(&pem.Block{Type: certificateBlock, Bytes: cert.Raw})...)
	return append(out, sign...), nil
}

// ErrNotReceipt means that a file is not a receipt, or damaged.
var ErrNotReceipt = errors.New("is not a receipt, or is damaged")

// OpenReceipt decodes a receipt. vouched checks that the certificate belongs to the right cluster at a time.
func OpenReceipt(data []byte, vouched func(*x509.Certificate, time.Time) error) (*Receipt, error) {
	text, rest := pem.Decode(data)
	if text == nil || text.Type != receiptBlock {
		return nil, ErrNotReceipt
	}
	shown, rest := pem.Decode(rest)
	if shown == nil || shown.Type != certificateBlock {
		return nil, ErrNotReceipt
	}
	cert, err := x509.ParseCertificate(shown.Bytes)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNotReceipt, err)
	}
	key, err := ssh.NewPublicKey(cert.PublicKey)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNotReceipt, err)
	}
	if _, err := pki.VerifySSH(text.Bytes, rest, receiptNamespace, []pki.SigningKey{{PublicKey: key}}); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNotReceipt, err)
	}
	r := &Receipt{}
	if err := json.Unmarshal(text.Bytes, r); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNotReceipt, err)
	}
	return r, vouched(cert, r.Time)
}
