package backups

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/backups/restore"
	"warren.io/warren/runtime/addons/backups/restore/staging"
	"warren.io/warren/runtime/addons/backups/target"
	"warren.io/warren/runtime/backup"
	"warren.io/warren/runtime/cluster/membership"
	"warren.io/warren/runtime/host/volumes"
	"warren.io/warren/runtime/host/volumes/pool"
	"warren.io/warren/runtime/internal/dial"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store/etcd"
)

// SiteRecovery recovers the state, the volumes and the images of a site. From is the URL of its backup target.
type SiteRecovery struct {
	membership.Recovery
	restore.Options
	CredentialsFile string
	VolumePool      meta.Bytes
	// DryRun only prints what would be restored. From may also be a backup file then.
	DryRun bool
	// Credentials, if not nil, are the data of the target's Secret. They replace CredentialsFile and the environment.
	Credentials target.Credentials
	// Succeed makes this machine the site's successor, and not a rehearsal: the machine that it replaces stands down.
	Succeed bool
	// UnlockKey is needed to succeed a site whose managers start locked. It stays in the memory of this process.
	UnlockKey string
	// CheckState, if not nil, can refuse the objects in the chosen backup before anything else is fetched.
	CheckState func([]meta.Object) error

	successor *successor // nil without Succeed
}

func (r SiteRecovery) open() (*restore.Source, error) {
	if r.Credentials != nil {
		return restore.OpenWith(r.From, r.Credentials, r.Passphrases)
	}
	return restore.Open(r.From, r.CredentialsFile, r.Passphrases)
}

// Run recovers the site. It changes nothing until all data has arrived, and continues after an interruption.
func (r SiteRecovery) Run(ctx context.Context) error {
	if err := r.run(ctx); err != nil {
		return fmt.Errorf("recover: %w", err)
	}
	return nil
}

func (r SiteRecovery) run(ctx context.Context) error {
	if missing := membership.CheckDisks(r.DataDir); missing != nil && !r.WithoutDisk {
		return missing
	}
	if r.DryRun && !restore.IsURL(r.From) {
		b, all, err := r.PlanFile()
		if err != nil {
			return err
		}
		return r.CheckSiteOfFileLost(ctx, b, all)
	}
	source, err := r.open()
	if err != nil {
		return err
	}
	defer source.Close()
	plan, err := restore.PlanRecovery(ctx, source, r.From, r.Options, r.Succeed)
	if unread, ok := errors.AsType[*restore.StateError](err); ok {
		unread.Err = staging.WithRemedy(unread.Err, unread.Backup)
	}
	if err != nil {
		return err
	}
	if r.Succeed {
		r.successor = &successor{after: plan.LatestEpoch()}
	}
	area := staging.In(r.DataDir)
	if r.DryRun {
		return r.review(ctx, plan, area)
	}
	return r.Locked(func() error {
		if err := r.prepare(ctx, area); err != nil {
			return err
		}
		if err := r.review(ctx, plan, area); err != nil {
			return err
		}
		if err := r.ConfirmLoss(ctx, plan.State); err != nil {
			return err
		}
		if err := area.Fetch(ctx, source, plan.Plan, r.Stderr()); err != nil {
			return err
		}
		if err := r.commit(context.WithoutCancel(ctx), plan.Plan, plan.State, area); err != nil {
			return err
		}
		r.poolVolumes(ctx, plan.Plan, plan.State)
		return nil
	})
}

// prepare checks the data directory, and takes back what a recovery has done that was killed before it had a store.
func (r SiteRecovery) prepare(ctx context.Context, area staging.Area) error {
	p := pool.At(r.DataDir)
	if err := p.Prepare(ctx, 0, logr.Discard()); err != nil { // only mounts one that exists
		return err
	}
	var err error
	if area.Committing() && !etcd.Exists(r.EtcdDir()) {
		err = area.Undo()
	} else {
		err = r.CheckEmpty()
	}
	if err != nil {
		return err
	}
	return p.Prepare(ctx, r.VolumePool, logr.Discard())
}

// identity returns who this machine is. A new one takes the place of the manager that made the backup.
func (r SiteRecovery) identity(state *backup.Backup) membership.Identity {
	if id, err := membership.ReadIdentity(r.DataDir); err == nil {
		return id
	}
	return membership.Identity{Name: state.Node}
}

// review completes the plan, prints it, and checks that it can be carried out.
func (r SiteRecovery) review(ctx context.Context, plan *restore.RecoveryPlan, area staging.Area) error {
	if r.CheckState != nil {
		if err := r.CheckState(plan.Objects); err != nil {
			return err
		}
	}
	machine := restore.Machine{Node: r.identity(plan.State).Name, HasData: area.HasData}
	if r.Succeed {
		if err := r.planSuccession(plan.Objects, machine.Node); err != nil {
			return err
		}
	}
	if r.Standing == pki.StoreRehearsal {
		plan.LeaveNodesAlone(plan.Objects)
	}
	if err := plan.Review(ctx, machine, dial.Answers); err != nil {
		return err
	}
	plan.Print(r.Stdout(), r.Stderr(), time.Now())
	if !r.Succeed {
		if err := r.CheckSiteLost(ctx, plan.Objects, r.KeepNodes); err != nil {
			return err
		}
	}
	return errors.Join(plan.Check(), area.CheckSpace(plan.Plan))
}

// commit puts everything in place. It begins with the new epoch, so that warren refuses to run until the store, which
// comes last, is there.
func (r SiteRecovery) commit(ctx context.Context, plan *restore.Plan, state *backup.Backup, area staging.Area) error {
	id := r.identity(state)
	id.Cluster = state.Cluster
	id.Role, id.Managers = "", nil
	if r.Succeed {
		id.Epoch = max(id.Epoch, r.successor.after)
		r.successor.restored = plan.NewestFrom(id.Name)
	}
	id.Epoch = membership.NewEpoch(max(state.Revision, id.Epoch), state.Created, time.Now())
	if err := area.Begin(plan); err != nil {
		return err
	}
	if err := id.Save(r.DataDir); err != nil {
		return err
	}
	turn := id.Epoch // turns grow more slowly than revisions
	if err := area.Install(plan, turn, r.Stderr()); err != nil {
		return err
	}
	objects := plan.Apply(turn)
	if r.Succeed {
		objects = expectHostData(objects, id.Name)
	}
	if err := r.Install(ctx, state, objects, r.succeed); err != nil {
		return err
	}
	return errors.Join(area.Remove(), r.ExpectPresentDisks())
}

// poolVolumes gives the restored volumes that have a standby the storage of new ones. They also work without it.
func (r SiteRecovery) poolVolumes(ctx context.Context, plan *restore.Plan, state *backup.Backup) {
	objects, _ := state.Decode(v1.Kinds) // review has done so
	for _, o := range objects {
		v, ok := o.(*v1.Volume)
		if !ok || v.Spec.Standby.Every == 0 || r.VolumePool == pool.Off {
			continue
		}
		name, id := v.Metadata.Name, v1.DataID(v.Metadata.Name, v.Metadata.UID)
		isRestored := func(p restore.Part) bool { return p.Backup.ID != "" && !p.Kept && p.Backup.About().VolumeID() == id }
		if !slices.ContainsFunc(plan.Parts, isRestored) {
			continue
		}
		if err := volumes.MoveIntoPool(ctx, r.DataDir, id); err != nil {
			r.Warn(fmt.Sprintf("volume %s is on plain storage: %v\ntry: warrenctl volume convert %[1]s", name, err))
		}
	}
}
