package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
)

// Joiner makes this machine a node of a cluster.
type Joiner struct {
	DataDir string
	Name    string // of the node; "" for the host name
	// Listen and Advertise are the flags, Address is where other machines reach this one, "" if that is unknown.
	Listen, Advertise, Address string
	Log                        logr.Logger
}

// Join joins the cluster of a manager. Only the identity, written last, makes a node of the machine; without it, nothing is left behind.
func (j Joiner) Join(ctx context.Context, manager string, token pki.Token) (err error) {
	if err := checkNoNode(j.DataDir); err != nil {
		return err
	}
	cleanup, keep := cleanupAfter(j.DataDir), false
	defer func() {
		if err != nil && !keep {
			cleanup()
		}
	}()
	lock, err := LockDir(j.DataDir, 0o700)
	if err != nil {
		keep = errors.Is(err, ErrLocked) // everything belongs to another process that joins at the same time
		return cmp.Or(checkNoNode(j.DataDir), err)
	}
	defer lock.Close()
	if err := checkNoNode(j.DataDir); err != nil {
		keep = true
		return err
	}
	keep, err = j.join(ctx, manager, token)
	return err
}

// checkNoNode fails if there is a node in a directory.
func checkNoNode(dir string) error {
	if CheckNode(dir) != nil {
		return nil
	}
	id, err := ReadIdentity(dir)
	return fmt.Errorf("there is already a node in %s: %s\ntry: warren run, to keep using it; or warren reset, to remove it first", dir, cmp.Or(id.Name, fmt.Sprint(err)))
}

// join reports whether the managers may have admitted the machine. Then another attempt needs the key that they know.
func (j Joiner) join(ctx context.Context, manager string, token pki.Token) (admitted bool, err error) {
	name, keys := cmp.Or(j.Name, defaultName()), filepath.Join(j.DataDir, "keys")
	r, err := pki.NewJoinRequest(name, token.Pin)
	if err == nil {
		err = r.SaveKey(keys)
	}
	if err != nil {
		return false, err
	}
	csr, err := r.CSR()
	if err != nil {
		return false, err
	}
	s, err := client.Dial(manager, client.Options{TLS: r.TLS()})
	if err != nil {
		return false, err
	}
	defer s.Close()
	joined, err := client.CallWithToken(ctx, func(ctx context.Context) (rpc.JoinResult, error) {
		return s.Membership.Join(ctx, rpc.JoinParams{Token: token.String(), Name: name, Address: j.Address, CSR: csr})
	})
	if err != nil {
		admitted = r.ReachedManager() && !errors.Is(err, store.ErrForbidden) && !errors.Is(err, client.ErrTooOld)
		if hint := client.TokenHint(err); hint != "" {
			err = fmt.Errorf("%w\ntry: %s", err, hint)
		}
		return admitted, err
	}
	if err := r.Save(keys, joined.Certificate, joined.Authority); err != nil {
		return true, err
	}
	id := Identity{Name: name, Cluster: joined.Cluster, Role: v1.Role(joined.Role), Listen: j.Listen, Advertise: j.Advertise, Managers: joined.Managers}
	if at, err := net.ResolveTCPAddr("tcp", manager); err == nil { // only a proxy may know the name
		id.JoinedThrough = at.String()
	}
	if !slices.Contains(id.Managers, manager) {
		id.Managers = append([]string{manager}, id.Managers...)
	}
	if err := id.Save(j.DataDir); err != nil {
		return true, err
	}
	j.Log.Info("joined", "node", name, "cluster", id.Cluster, "role", id.Role, "manager", manager)
	return true, nil
}

// cleanupAfter returns a function that removes what a failed join leaves in a directory: all of it, if the directory does not exist now.
func cleanupAfter(dir string) func() {
	before, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return func() { _ = os.RemoveAll(dir) }
	}
	return func() {
		for _, name := range []string{LockFile, "keys", IdentityFile, IdentityFile + ".new", identityCopy, identityCopy + ".new"} {
			if !slices.ContainsFunc(before, func(e os.DirEntry) bool { return e.Name() == name }) {
				_ = os.RemoveAll(filepath.Join(dir, name))
			}
		}
	}
}
