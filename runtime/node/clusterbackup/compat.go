package clusterbackup

import (
	"encoding/json"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/reconciler"
	"warren.io/warren/controllers/sets"
)

// downgrade returns Backup.Downgraded, and modifies the objects. They get fields that no user has asked for,
// and for which release 0.2.3 would refuse the whole backup.
func downgrade(objects []meta.Object) (map[meta.Key][]byte, error) {
	downgraded := map[meta.Key][]byte{}
	for _, o := range objects {
		if len(v1.UnreadableFields(o, "0.2.3")) == 0 {
			continue
		}
		switch o := o.(type) {
		case *v1.Authority:
			o.Status = v1.AuthorityStatus{}
		case *v1.Node:
			o.Status.Settings = v1.NodeSettingsStatus{}
			o.Status.Reboot, o.Status.RebootOrder = v1.RebootReport{}, v1.RebootOrder{}
			o.Status.ImageOrders, o.Status.ImageReports, o.Status.Platforms, o.Status.Firewalled = nil, nil, nil, nil
			o.Status.FullVolumes, o.Status.CannotRestart, o.Status.Upgrade.Reason = nil, false, ""
			for i := range o.Status.Kept {
				o.Status.Kept[i].Records = ""
			}
			if o.Status.Ingress != nil {
				o.Status.Ingress.WrongProtocols, o.Status.Ingress.ClosedPorts, o.Status.Ingress.UI = nil, nil, ""
			}
		case *v1.Service:
			o.Spec.DockerLabels = nil
			downgradeImage(&o.Status.Image)
			if o.Status.Rollout != nil {
				downgradeRetry(o.Status.Rollout.Retry)
			}
		case *v1.Revision:
			downgradeImage(&o.Status.Image)
		case *v1.Task:
			reconciler.Downgrade(o)
			o.Status.RoomNeeded, o.Status.Fence, o.Status.ExposedPorts = 0, "", nil
			o.Status.StopRequest, o.Status.UpdateLock, o.Status.ChangedFiles = v1.StopRequest{}, "", false
		case *v1.VIP:
			o.Spec.SourceNAT, o.Spec.DefaultPort, o.Spec.LAN, o.Spec.Firewall = nil, 0, nil, nil
		case *v1.Volume:
			o.Spec.Owner, o.Spec.Mode = "", ""
			o.Status.Standby.Writer.Delegation, o.Status.Inherited = 0, ""
			o.Status.Checkpoint, o.Status.Standby.Copy.Set = v1.VolumeCheckpoint{}, 0
			o.Status.Replaced, o.Status.Restored = v1.VolumeRestore{}, v1.VolumeRestore{}
		case *v1.Job:
			downgradeJob(&o.Status)
		case *v1.CronJob:
			for i := range o.Status.Report.Runs {
				downgradeJob(&o.Status.Report.Runs[i].Status)
			}
		case *v1.User:
			o.Status.SignOn, o.Status.Sessions = nil, nil
		case *v1.Trial:
			o.Status.WaitsFor, o.Status.Restarted = "", time.Time{}
		case *v1.Set:
			sets.Downgrade(o)
			downgradeRetry(o.Status.Retry)
		case *v1.GitSource:
			o.Status.Services = nil
		case *v1.Bundle:
			o.Status.Services = nil
		default:
			continue
		}
		text, err := json.Marshal(o)
		if err != nil {
			return nil, err
		}
		downgraded[o.Key()] = text
	}
	return downgraded, nil
}

func downgradeJob(status *v1.JobStatus) { status.Restores, status.UndoneIn = nil, "" }

func downgradeImage(image *v1.ServiceImage) {
	image.Before, image.SupersededPulls, image.Healthcheck = nil, nil, ""
}

func downgradeRetry(retry *v1.Retry) {
	if retry != nil {
		retry.Node, retry.RoomNeeded = "", 0
	}
}
