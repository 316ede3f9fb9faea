package volumes

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/store"
)

// Site is the nodes and volumes of a cluster at one moment.
type Site struct {
	nodes   []*v1.Node
	volumes []*v1.Volume
}

// OperationFacts returns what an operation does, and how it has ended.
func OperationFacts(_ *ctl.Program, op *v1.VolumeOperation) [][2]string {
	return [][2]string{{"phase", cmp.Or(string(op.Status.Phase), "waits for its turn")}, {"cause", op.Status.Message},
		{"type", string(op.Spec.Type)}, {"volume", op.Spec.Volume}, {"node", op.Spec.Node}, {"previous data", op.Status.Snapshot}}
}

// ReadSite lists the nodes and volumes of the cluster.
func ReadSite(ctx context.Context, s *client.Store) (Site, error) {
	all, err := resource.VolumesAndNodes(ctx, s, true)
	return Site{resource.Sorted[*v1.Node](v1.NodeKind, all), resource.Sorted[*v1.Volume](v1.VolumeKind, all)}, err
}

// operation is a VolumeOperation that this command has asked for.
type operation struct {
	p *ctl.Program
	s *client.Store
	*v1.VolumeOperation
}

// startOperation creates an operation, in one commit with other changes.
func startOperation(p *ctl.Program, ctx context.Context, s *client.Store, op *v1.VolumeOperation, with ...store.Op) (*operation,
	error) {
	_, err := s.Commit(ctx, append(with, store.CreateOp(op))...)
	return &operation{p, s, op}, err
}

func newOperation(spec v1.VolumeOperationSpec) *v1.VolumeOperation {
	prefix := strings.TrimRight(spec.Volume[:min(len(spec.Volume), 40)], ".-")
	op := meta.New[v1.VolumeOperation](strings.ToLower(prefix + "-" + string(spec.Type) + "-" + rand.Text()[:6]))
	op.Spec = spec
	return op
}

// await waits until the status satisfies done. It returns an error if the operation fails first.
func (o *operation) await(ctx context.Context, done func(v1.VolumeOperationStatus) bool) error {
	deleted := false
	err := resource.WatchState(o.p, ctx, o.s.Only(v1.VolumeOperationKind.Name), func(key meta.Key, is meta.Object) {
		if op, ok := is.(*v1.VolumeOperation); key == o.Key() {
			if deleted = !ok; ok {
				o.Status = op.Status
			}
		}
	}, func() error {
		switch {
		case deleted:
			return fmt.Errorf("%s was deleted in the meantime", o.ref())
		case o.Status.Phase == v1.OperationFailed:
			return errors.New(o.Status.Message)
		case done(o.Status):
			return resource.ErrDone
		}
		return nil
	})
	if errors.Is(err, resource.ErrDone) {
		return nil
	}
	return err
}

func (o *operation) ref() string { return ctl.RefName(v1.VolumeOperationKind.Name, o.Metadata.Name) }

func hasSucceeded(s v1.VolumeOperationStatus) bool { return s.Phase == v1.OperationSucceeded }

// replaceData carries out a Restore, a Reset or a Convert, and says where the previous data is.
func replaceData(p *ctl.Program, ctx context.Context, s *client.Store, most ctl.Timeout, request *v1.VolumeOperation,
	with ...store.Op) error {
	op, err := startOperation(p, ctx, s, request, with...)
	if err != nil {
		return err
	}
	noteBusyTasks(p, ctx, s, request.Spec.Volume)
	return op.awaitReplaced(ctx, most)
}

// awaitReplaced waits for the end of an operation of replaceData.
func (o *operation) awaitReplaced(ctx context.Context, most ctl.Timeout) error {
	p, spec := o.p, o.Spec
	timed, _, cancel := most.Context(ctx)
	defer cancel()
	switch err := o.await(timed, hasSucceeded); {
	case ctl.TimedOut(ctx, timed, err):
		return &ctl.ExitError{Err: fmt.Errorf("%s has not finished %s; it continues", o.ref(), most), Code: ctl.CodeTimeout,
			Hint: "warrenctl why volume/" + spec.Volume}
	case ctx.Err() != nil:
		p.Note("the operation continues: warrenctl get %s", o.ref())
		return ctx.Err()
	case err != nil:
		return err
	case o.Status.Snapshot != "":
		p.Note("the previous data is in the snapshot %s@%s", spec.Volume, o.Status.Snapshot)
	}
	return nil
}

// duringBackup calls take as an operation of type Backup, which records the file that it returns and may stop the volume's tasks
// meanwhile. If this process dies, the operation expires and they start again.
func duringBackup(p *ctl.Program, ctx context.Context, s *client.Store, v *v1.Volume, stopTasks bool,
	take func() (file string, err error)) error {
	spec := v1.VolumeOperationSpec{Volume: v.Metadata.Name, Type: v1.OperationBackup, StopTasks: stopTasks}
	op, err := startOperation(p, ctx, s, newOperation(spec))
	if err != nil {
		if !stopTasks { // a backup matters more than its record
			_, err = take()
		}
		return err
	}
	stopRenewing := op.keepRenewing(ctx)
	if stopTasks {
		p.Note("stopping the tasks that use volume %s", v.Metadata.Name)
		noteBusyTasks(p, ctx, s, v.Metadata.Name)
		err = op.await(ctx, func(s v1.VolumeOperationStatus) bool { return s.TasksStopped })
	}
	file := ""
	if err == nil {
		file, err = take()
	}
	stopRenewing()
	op.finish(ctx, file, err == nil)
	return err
}

// keepRenewing renews a Backup until the returned function is called.
func (o *operation) keepRenewing(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var renewer sync.WaitGroup
	renewer.Go(func() {
		for ctl.Sleep(ctx, v1.BackupLease/4) == nil {
			// If the operation expires, tasks start, which makes a backup fail that depends on their absence.
			_ = o.update(ctx, func(s *v1.VolumeOperationSpec) { s.Renewals++ })
		}
	})
	return func() { cancel(); renewer.Wait() }
}

func (o *operation) update(ctx context.Context, change func(*v1.VolumeOperationSpec)) error {
	_, _, err := resource.ModifySilently(ctx, o.s, []meta.Key{o.Key()}, func(op meta.Object) (string, error) {
		change(&op.(*v1.VolumeOperation).Spec)
		return "", nil
	})
	return err
}

// finish completes a Backup, or withdraws one that has failed. It does so after an interrupt, too.
func (o *operation) finish(ctx context.Context, file string, complete bool) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
	defer cancel()
	var err error
	if complete {
		err = o.update(ctx, func(s *v1.VolumeOperationSpec) { s.File = file })
	} else {
		_, err = o.s.Commit(ctx, resource.DeleteOp(o.Key()))
	}
	if err != nil && o.Spec.StopTasks {
		o.p.Note("the tasks start again when %s expires, within %s: %v", o.ref(), v1.BackupLease, err)
	}
}
