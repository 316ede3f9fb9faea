package audit

import (
	"cmp"
	"fmt"
	"strings"

	"google.golang.org/protobuf/proto"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
)

// action is what a user asks for. The zero value is not recorded.
type action struct {
	verb    string   // it follows "asked to" and "failed to"
	key     meta.Key // zero for the node that is called
	details []string // names, never values
	repeats bool     // one command makes many such calls
}

// describer returns the action of a call, from its first message.
type describer func(proto.Message) action

func from[R proto.Message](describe func(R) action) describer {
	return func(m proto.Message) action { return describe(m.(R)) }
}

func always(verb string) describer { return func(proto.Message) action { return action{verb: verb} } }

func act(verb string, key meta.Key, details ...string) action {
	return action{verb: verb, key: key, details: details}
}

func (a action) repeated() action {
	a.repeats = true
	return a
}

func task(name string) meta.Key   { return meta.Key{Kind: v1.TaskKind.Name, Name: name} }
func volume(name string) meta.Key { return meta.Key{Kind: v1.VolumeKind.Name, Name: name} }
func image(name string) meta.Key  { return meta.Key{Kind: "Image", Name: name} }

func volumeOf(data string) meta.Key {
	name, _ := v1.ParseDataID(data)
	return volume(strings.TrimPrefix(cmp.Or(name, data), "restore.")) // as warrenctl names data that it stages
}

// recorded are the methods that change something beside the store, enter a task, or hand out data.
// TestEveryMethodHasDecided has the others with side effects, with the reasons.
var recorded = map[string]describer{
	rpc.SignOn_Logout_FullMethodName: always("log out at"), // its commit changes only a status, which is not recorded
	rpc.Warren_Exec_FullMethodName: from(func(r *rpc.ExecRequest) action {
		command := r.GetStart().GetArgs()
		if as := r.GetStart().GetAs(); as != nil {
			command = as.GetArgs()
		}
		return act("exec in", task(r.GetStart().GetTask()), program(command))
	}),
	rpc.Warren_Forward_FullMethodName: from(func(r *rpc.ForwardRequest) action {
		return act("forward a port of", task(r.GetStart().GetTask()), fmt.Sprint(r.GetStart().GetPort())).repeated()
	}),
	rpc.Metrics_Scrape_FullMethodName: from(func(r *rpc.ScrapeRequest) action {
		if r.GetTask() == "" {
			return action{}
		}
		return act("scrape", task(r.GetTask()), fmt.Sprint(r.GetPort())).repeated()
	}),
	rpc.Warren_ReadFiles_FullMethodName: from(func(r *rpc.ReadFilesRequest) action {
		return act("copy from", task(r.GetTask()), r.GetPath())
	}),
	rpc.Warren_WriteFiles_FullMethodName: from(func(r *rpc.WriteFilesRequest) action {
		return act("copy to", task(r.GetStart().GetTask()), r.GetStart().GetPath(), r.GetStart().GetName())
	}),

	rpc.Warren_ImportImage_FullMethodName: always("import images on"),
	rpc.Warren_RemoveImage_FullMethodName: from(func(r *rpc.RemoveImageRequest) action {
		return act("remove", image(r.GetImage()))
	}),
	rpc.Warren_PinImage_FullMethodName: from(func(r *rpc.PinImageRequest) action {
		if r.GetPinned() {
			return act("pin", image(r.GetImage()))
		}
		return act("unpin", image(r.GetImage()))
	}),
	rpc.Warren_TagImage_FullMethodName: from(func(r *rpc.TagImageRequest) action {
		return act("tag", image(r.GetName()), "from "+r.GetImage())
	}),
	rpc.Warren_PullImage_FullMethodName: from(func(r *rpc.PullImageRequest) action {
		return act("pull", image(r.GetImage()), r.GetDigest())
	}),
	rpc.Bundles_Apply_FullMethodName: always("apply a bundle on"),

	rpc.Volumes_Snapshot_FullMethodName:        snapshot("take a snapshot of"),
	rpc.Volumes_RestoreSnapshot_FullMethodName: snapshot("restore a snapshot of"),
	rpc.Volumes_RemoveSnapshot_FullMethodName:  snapshot("delete a snapshot of"),
	rpc.VolumeData_RemoveKept_FullMethodName: from(func(r *rpc.DataRequest) action {
		return act("delete kept data of", volumeOf(r.GetData()), r.GetData())
	}),
	rpc.VolumeData_CompareUpload_FullMethodName: from(func(r *rpc.CompareUploadRequest) action {
		return act("compare an upload with", volumeOf(r.GetData()), r.GetResolution())
	}),
	rpc.Moves_Fetch_FullMethodName: from(func(r *rpc.FetchRequest) action {
		return act("fetch the data of", volumeOf(r.GetVolume()))
	}),
	rpc.Moves_Bring_FullMethodName: from(func(r *rpc.BringRequest) action {
		return act("fetch the data of", volumeOf(r.GetVolume()))
	}),

	rpc.Warren_Backup_FullMethodName: always("back up the cluster on"),
	rpc.VolumeBackups_Save_FullMethodName: from(func(r *rpc.SaveVolumeRequest) action {
		if r.GetDone() {
			return act("finish a backup of", volumeOf(r.GetData()), r.GetSnapshot())
		}
		if r.GetNode() == "" && r.GetDirectory() == "" { // the caller gets the data, and has its key
			return act("export or back up", volumeOf(r.GetData()), r.GetSnapshot())
		}
		return act("back up", volumeOf(r.GetData()), r.GetSnapshot(), r.GetNode(), r.GetDirectory())
	}),
	rpc.VolumeBackups_Put_FullMethodName: from(func(r *rpc.PutBackupRequest) action {
		start := r.GetStart()
		if len(start.GetKey()) > 0 {
			return act("import or restore", volumeOf(start.GetData()))
		}
		return act("store a backup of", volumeOf(start.GetData()), start.GetDirectory(), start.GetFile())
	}),
	rpc.VolumeBackups_Read_FullMethodName: from(func(r *rpc.ReadBackupRequest) action {
		return act("read a backup on", meta.Key{}, r.GetFile()).repeated()
	}),
	rpc.VolumeRestores_Room_FullMethodName: from(func(r *rpc.RestoreRoomRequest) action {
		if !r.GetDiscard() {
			return action{}
		}
		return act("make room by discarding", volumeOf(r.GetData()))
	}),
	rpc.VolumeRestores_Stage_FullMethodName: from(func(r *rpc.StageRestoreRequest) action {
		if r.GetStaged() == "" {
			return action{}
		}
		return act("restore a backup of", volume(r.GetVolume()), r.GetTarget(), r.GetBackup())
	}),
	rpc.BackupObjects_Put_FullMethodName:    backupObject("write backups through"),
	rpc.BackupObjects_Get_FullMethodName:    backupObject("read backups through"),
	rpc.BackupObjects_Delete_FullMethodName: backupObject("delete backups through"),

	rpc.Warren_Stop_FullMethodName:       always("stop"),
	rpc.Debug_Reports_FullMethodName:     always("make a debug bundle of"),
	rpc.Membership_Unlock_FullMethodName: always("unlock"),
	rpc.Membership_Yield_FullMethodName:  always("give up the store of"),
	rpc.Membership_Lock_FullMethodName: from(func(r *rpc.LockRequest) action {
		if r.GetChange() && r.GetKey() != "" { // a change records itself, and answers with the caller's own key
			return action{}
		}
		return act("read the unlock key on", meta.Key{}).repeated()
	}),
	rpc.Takeover_TakeOver_FullMethodName: from(func(r *rpc.TakeOverRequest) action {
		if r.GetNode() == "" {
			return action{}
		}
		return action{verb: "take over on"}
	}),
	rpc.Retirement_Retire_FullMethodName: from(retirement),
}

// retirement leaves out the steps that stop no task.
func retirement(r *rpc.RetireRequest) action {
	var nodes []string
	for _, box := range r.GetBoxes() {
		nodes = append(nodes, box.GetNode())
	}
	switch r.GetStep() {
	case rpc.RetireStep_RETIRE_STEP_STOP:
		return act("stop the tasks of retiring nodes through", meta.Key{}, nodes...).repeated()
	case rpc.RetireStep_RETIRE_STEP_WIPE:
		return act("wipe nodes through", meta.Key{}, nodes...)
	default:
		return action{}
	}
}

func snapshot(verb string) describer {
	return from(func(r *rpc.SnapshotRequest) action { return act(verb, volume(r.GetVolume()), r.GetName()) })
}

func backupObject(verb string) describer {
	return from(func(r *rpc.BackupObjectRequest) action { return act(verb, meta.Key{}, r.GetUrl()).repeated() })
}

// program leaves out arguments and variables, which may be passwords, even if they were quoted as one word.
func program(command []string) string {
	if len(command) == 0 {
		return ""
	}
	if end := strings.IndexAny(command[0], " \t\n="); end >= 0 {
		return command[0][:end]
	}
	return command[0]
}
