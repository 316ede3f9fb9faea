package membership

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/backup"
	"warren.io/warren/runtime/internal/dial"
	"warren.io/warren/runtime/pki"
)

// Standing is what a backup is restored for.
type Standing = pki.Standing

// The standings that a user can ask for.
const (
	Rehearsal = pki.StoreRehearsal
	TakesOver = pki.StoreTakesOver
)

// ErrSiteRuns means that a recovery has stopped because managers of the backup still run.
var ErrSiteRuns = errors.New("the site of this backup still runs, with a newer state; nothing was restored")

// listeningManagers returns the managers of a state that other machines can reach.
func listeningManagers(all []meta.Object) []*v1.Node {
	return slices.DeleteFunc(ObjectsIn[*v1.Node](all), func(n *v1.Node) bool {
		return n.Status.Role != v1.RoleManager || n.Status.Address == ""
	})
}

// origin returns the record of a recovery from a backup with some objects.
func (r Recovery) origin(all []meta.Object, epoch int64) Origin {
	o := Origin{Standing: cmp.Or(r.Standing, pki.StoreRestored), Epoch: epoch, Restored: time.Now().UTC()}
	for _, n := range listeningManagers(all) {
		o.Managers = append(o.Managers, n.Status.Address)
	}
	return o
}

// CheckSiteLost fails if managers of a backup answer, unless the user has said what the copy is for. A minority may
// run if all of it is among the kept nodes. Silence proves nothing, so the live nodes have a check of their own.
func (r Recovery) CheckSiteLost(ctx context.Context, all []meta.Object, kept []string) error {
	if r.Standing != "" {
		return nil
	}
	managers := listeningManagers(all)
	answers := make([]bool, len(managers))
	var probes sync.WaitGroup
	for i, n := range managers {
		probes.Go(func() { answers[i] = isOneOf(ctx, managers, n.Status.Address) })
	}
	probes.Wait()
	var running []string
	voters, runningVoters, areKept := 0, 0, true
	for i, n := range managers {
		if n.Spec.ManagerMode != v1.ManagerStandby {
			voters++
			if answers[i] {
				runningVoters++
			}
		}
		if answers[i] {
			running = append(running, n.Metadata.Name+" at "+n.Status.Address)
			areKept = areKept && slices.Contains(kept, n.Metadata.Name)
		}
	}
	hasMajority := 2*runningVoters > voters
	if areKept && !hasMajority {
		return ctx.Err()
	}
	keep := ""
	if !hasMajority {
		keep = "try: warrenctl cluster takeover on a manager that answers, which needs no backup\n"
	}
	return fmt.Errorf("%w\nthese managers answer: %s\n%s%s", ErrSiteRuns, strings.Join(running, ", "), keep, chooseStanding)
}

const chooseStanding = "try: warren recover with --rehearse, to try the backup on this machine and leave the site alone\n" +
	"try: warren recover with --take-over, to replace the state of the site with that of the backup"

// CheckSiteOfFileLost also looks for a manager without a port, as the plan for a backup target does.
func (r Recovery) CheckSiteOfFileLost(ctx context.Context, b *backup.Backup, all []meta.Object) error {
	for _, n := range ObjectsIn[*v1.Node](all) {
		if r.Standing != "" || n.Metadata.Name != b.Node || n.Status.Address != "" {
			continue
		}
		for _, address := range n.Status.Endpoints {
			if dial.Answers(ctx, address) {
				return fmt.Errorf("a machine answers at %s, so node %s may still run; nothing was restored\ntry: switch it off\n%s",
					hostOf(address), b.Node, chooseStanding)
			}
		}
	}
	return r.CheckSiteLost(ctx, all, nil)
}

// isOneOf reports whether one of some managers is at an address. It goes by the name in the certificate, and verifies
// nothing: the site may have replaced its authority since the backup, and the clock of a spare is often wrong.
func isOneOf(ctx context.Context, managers []*v1.Node, address string) bool {
	ctx, cancel := context.WithTimeout(ctx, lostTimeout)
	defer cancel()
	dialer := tls.Dialer{Config: &tls.Config{MinVersion: tls.VersionTLS13, ServerName: v1.ManagerName, InsecureSkipVerify: true}}
	conn, err := dialer.DialContext(ctx, "tcp", address)
	if err != nil {
		return false
	}
	defer conn.Close() // nothing is sent
	cert := conn.(*tls.Conn).ConnectionState().PeerCertificates[0]
	isNamed := func(n *v1.Node) bool { return n.Metadata.Name == cert.Subject.CommonName }
	return slices.Contains(cert.DNSNames, v1.ManagerName) && slices.ContainsFunc(managers, isNamed)
}

// ConfirmLoss asks a person whether the site is lost. Only they can tell that from a site which this machine does not
// reach, and whose servers the copy would use beside it.
func (r Recovery) ConfirmLoss(ctx context.Context, b *backup.Backup) error {
	id, err := ReadIdentity(r.DataDir)
	isOfSite := err == nil && id.Cluster == b.Cluster && id.Origin.Standing != pki.StoreRehearsal
	if r.Confirm == nil || r.Standing != "" || isOfSite {
		return nil
	}
	if r.Confirm(ctx) {
		return nil
	}
	return errors.New("not confirmed; nothing was restored\n" + chooseStanding)
}

// setStanding says what a store is for that this machine has restored earlier.
func (r Recovery) setStanding() error {
	id, err := ReadIdentity(r.DataDir)
	if err != nil {
		return err
	}
	if id.IsWorker() || id.Origin.Restored.IsZero() && id.Origin.Standing != pki.StoreRehearsal {
		return fmt.Errorf("node %s was not restored from a backup; try: the same command with --from BACKUP", id.Name)
	}
	if r.Standing == pki.StoreRehearsal && len(id.Managers)+len(id.Standbys) > 0 {
		return fmt.Errorf("other managers have joined node %s, and a rehearsal has only one machine; try: warrenctl node rm", id.Name)
	}
	id.Superseded = id.Superseded || r.Standing == pki.StoreRehearsal
	id.Origin.Standing = r.Standing
	if err := id.Save(r.DataDir); err != nil {
		return err
	}
	r.printStanding(id)
	return nil
}

func (r Recovery) printStanding(id Identity) {
	switch {
	case id.Origin.Standing == pki.StoreRehearsal:
		_, _ = fmt.Fprintf(r.Stdout(), "node %s is a rehearsal, which acts on nothing outside this machine\n", id.Name)
	case r.Standing == pki.StoreTakesOver:
		_, _ = fmt.Fprintf(r.Stdout(), "node %s takes over the site when it runs: the other managers give up their state\n", id.Name)
	}
}

// ObjectsIn returns the objects of one kind.
func ObjectsIn[P meta.Object](all []meta.Object) (found []P) {
	for _, o := range all {
		if x, ok := o.(P); ok {
			found = append(found, x)
		}
	}
	return found
}
