package pki

import (
	"crypto/sha256"
	"fmt"
)

// This file has the notice by which a machine tells the one that it has replaced to stand down.
// See hack/design/succession.md.

// SuccessionNotice says that another machine has taken the place of a manager. The cluster's authority signs it, so the relay and
// the backup targets that pass it on need not be trusted.
type SuccessionNotice struct {
	Cluster string `json:"cluster"` // ID
	Node    string `json:"node"`
	// Epoch is the revision at which the successor's store began. The notice concerns only stores below it.
	Epoch     int64  `json:"epoch"`
	Signature []byte `json:"signature"`
	// Restored is when the newest volume backup that the successor has used was made, in Unix seconds, or 0. It is not
	// signed: it only decides what the replaced machine reports.
	Restored int64 `json:"restored,omitempty"`
}

// MaxNoticeSize is the size of a Notice in JSON.
const MaxNoticeSize = 600

// EpochTrailer is the metadata with which a manager answers a node's Whoami: its epoch if it is a successor, or 0.
const EpochTrailer = "warren-successor"

// Digest returns what the signature covers.
func (n SuccessionNotice) Digest() []byte {
	sum := sha256.Sum256(fmt.Appendf(nil, "warren succession %q %q %d", n.Cluster, n.Node, n.Epoch))
	return sum[:]
}

// Supersedes reports whether a store with a revision, or an epoch, is older than the successor's.
func (n SuccessionNotice) Supersedes(revision int64) bool { return revision < n.Epoch }
