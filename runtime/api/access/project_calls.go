package access

import (
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	reflectv1 "google.golang.org/grpc/reflection/grpc_reflection_v1"
	reflectv1alpha "google.golang.org/grpc/reflection/grpc_reflection_v1alpha"
	"google.golang.org/protobuf/proto"

	"warren.io/warren/apis/rpc"
)

// limit is what becomes of a call by a user who is limited to projects. The zero value refuses it.
type limit struct {
	isAllowed bool
	// request checks the first message, and again whenever the projects change while the call lasts.
	request func(*Confinement, proto.Message) error
	// answer takes out of each message what belongs to others.
	answer func(*Confinement, proto.Message)
}

var (
	refused    = limit{}
	harmless   = limit{isAllowed: true} // it tells and changes nothing of any project
	byView     = limit{isAllowed: true} // it reaches only the store of Authorizer.View
	byRegistry = limit{isAllowed: true} // it reaches only the images of Authorizer.Registry
	byCalls    = limit{isAllowed: true} // a route that uses the view, and beyond that the Confinement of a method
)

func checked[M proto.Message](check func(*Confinement, M) error) limit {
	return limit{isAllowed: true, request: func(c *Confinement, m proto.Message) error { return check(c, m.(M)) }}
}

func filtered[M proto.Message](l limit, filter func(*Confinement, M)) limit {
	l.answer = func(c *Confinement, m proto.Message) { filter(c, m.(M)) }
	return l
}

// withinProjects has every gRPC method, and every HTTP route by its pattern. A test fails for one that is missing.
var withinProjects = map[string]limit{
	rpc.Warren_Get_FullMethodName:     byView,
	rpc.Warren_List_FullMethodName:    byView,
	rpc.Warren_Watch_FullMethodName:   byView,
	rpc.Warren_Commit_FullMethodName:  byView,
	rpc.Warren_Preview_FullMethodName: byView,
	rpc.Docker_Connect_FullMethodName: byCalls,

	rpc.Membership_Join_FullMethodName:                                  harmless,
	rpc.Membership_Login_FullMethodName:                                 harmless,
	rpc.SignOn_IdentityProvider_FullMethodName:                          harmless,
	rpc.SignOn_BrowserLogin_FullMethodName:                              harmless,
	rpc.SignOn_Session_FullMethodName:                                   harmless,
	rpc.SignOn_Logout_FullMethodName:                                    harmless,
	rpc.Membership_Renew_FullMethodName:                                 harmless,
	rpc.Membership_Whoami_FullMethodName:                                harmless,
	rpc.Membership_Managers_FullMethodName:                              harmless,
	rpc.Warren_Info_FullMethodName:                                      harmless, // after MaskCheck
	rpc.Warren_Graph_FullMethodName:                                     harmless,
	healthpb.Health_Check_FullMethodName:                                harmless,
	healthpb.Health_Watch_FullMethodName:                                harmless,
	healthpb.Health_List_FullMethodName:                                 harmless,
	reflectv1.ServerReflection_ServerReflectionInfo_FullMethodName:      harmless,
	reflectv1alpha.ServerReflection_ServerReflectionInfo_FullMethodName: harmless,

	rpc.Warren_Logs_FullMethodName:        checked((*Confinement).readLog),
	rpc.TaskLogs_ListLogs_FullMethodName:  filtered(checked((*Confinement).findLogs), (*Confinement).ownLogs),
	rpc.TaskLogs_LastLines_FullMethodName: filtered(checked((*Confinement).findLogs), (*Confinement).ownLines),
	rpc.Warren_Why_FullMethodName:         filtered(checked((*Confinement).why), (*Confinement).ownReasons),
	rpc.Warren_Usage_FullMethodName:       filtered(harmless, (*Confinement).ownUsage),
	rpc.Fences_Refusals_FullMethodName:    checked((*Confinement).refusals),
	rpc.Warren_Exec_FullMethodName:        checked((*Confinement).exec),
	rpc.Warren_Forward_FullMethodName:     checked((*Confinement).forward),
	rpc.Warren_ReadFiles_FullMethodName:   checked((*Confinement).readFiles),
	rpc.Warren_WriteFiles_FullMethodName:  checked((*Confinement).writeFiles),

	rpc.UsageHistory_History_FullMethodName: filtered(harmless, (*Confinement).ownHistory),

	rpc.Warren_ListImages_FullMethodName:  filtered(harmless, (*Confinement).ownImages),
	rpc.Warren_WatchPulls_FullMethodName:  filtered(harmless, (*Confinement).ownPulls),
	rpc.Warren_ImportImage_FullMethodName: checked((*Confinement).importImage),
	rpc.Warren_RemoveImage_FullMethodName: checked(changeImage[*rpc.RemoveImageRequest]),
	rpc.Warren_PinImage_FullMethodName:    checked(changeImage[*rpc.PinImageRequest]),
	rpc.Warren_TagImage_FullMethodName:    checked((*Confinement).tagImage),
	rpc.Warren_PullImage_FullMethodName:   checked((*Confinement).pullImage),
	rpc.Tags_ResolveImage_FullMethodName:  checked((*Confinement).resolveImage),
	rpc.Bundles_Export_FullMethodName:     checked((*Confinement).exportImages),
	rpc.Blobs_Upload_FullMethodName:       byRegistry,
	rpc.Deltas_FindBlobs_FullMethodName:   byRegistry,
	rpc.Deltas_ApplyDelta_FullMethodName:  byRegistry,
	rpc.Layers_Find_FullMethodName:        checked(useLayers[*rpc.FindLayersRequest]),
	rpc.Layers_Hold_FullMethodName:        checked(useLayers[*rpc.HoldLayersRequest]),

	rpc.Volumes_ListSnapshots_FullMethodName:    checked(useVolume[*rpc.ListSnapshotsRequest]),
	rpc.Volumes_Snapshot_FullMethodName:         checked((*Confinement).useSnapshots),
	rpc.Volumes_RemoveSnapshot_FullMethodName:   checked((*Confinement).useSnapshots),
	rpc.Volumes_RestoreSnapshot_FullMethodName:  checked((*Confinement).restoreSnapshot),
	rpc.VolumeData_HasData_FullMethodName:       checked((*Confinement).useData),
	rpc.VolumeData_RemoveKept_FullMethodName:    checked((*Confinement).useData),
	rpc.VolumeData_CompareUpload_FullMethodName: checked((*Confinement).compareUpload),
	rpc.VolumeBackups_Save_FullMethodName:       checked((*Confinement).saveVolume),
	rpc.VolumeBackups_Put_FullMethodName:        checked((*Confinement).putBackup),
	rpc.VolumeBackups_Read_FullMethodName:       checked((*Confinement).readBackup),
	rpc.VolumeRestores_Room_FullMethodName:      checked((*Confinement).makeRoom),
	rpc.VolumeRestores_List_FullMethodName:      checked(useVolume[*rpc.ListRestorableRequest]),
	rpc.VolumeRestores_Stage_FullMethodName:     checked((*Confinement).stageRestore),

	rpc.Bundles_Apply_FullMethodName:          refused, // a bundle is applied with the rights of its signer
	rpc.Warren_Stop_FullMethodName:            refused,
	rpc.Warren_Backup_FullMethodName:          refused,
	rpc.Membership_CreateToken_FullMethodName: refused,
	rpc.Membership_Yield_FullMethodName:       refused,
	rpc.Membership_Unlock_FullMethodName:      refused,
	rpc.Membership_Lock_FullMethodName:        refused,
	rpc.Membership_Heartbeat_FullMethodName:   refused,
	rpc.Membership_Reach_FullMethodName:       refused,
	rpc.Membership_Place_FullMethodName:       refused,
	rpc.Membership_Relay_FullMethodName:       refused,
	rpc.Takeover_TakeOver_FullMethodName:      refused,
	rpc.Moves_Fetch_FullMethodName:            refused, // users move a volume by its spec
	rpc.Moves_Bring_FullMethodName:            refused,
	rpc.Debug_Reports_FullMethodName:          refused,
	rpc.Audit_Read_FullMethodName:             refused,
	rpc.NodeOperations_Process_FullMethodName: refused,
	rpc.NodeOperations_Log_FullMethodName:     refused,
	rpc.NodeOperations_Check_FullMethodName:   refused,
	rpc.NodeOperations_Restart_FullMethodName: refused,
	rpc.NodeOperations_Reboot_FullMethodName:  refused,
	rpc.Retirement_Retire_FullMethodName:      refused,
	rpc.BackupObjects_Put_FullMethodName:      refused,
	rpc.BackupObjects_Get_FullMethodName:      refused,
	rpc.BackupObjects_List_FullMethodName:     refused,
	rpc.BackupObjects_Delete_FullMethodName:   refused,
	rpc.Images_Locate_FullMethodName:          refused,
	rpc.ImageRelay_Connect_FullMethodName:     refused,
	rpc.Tags_ResolveElsewhere_FullMethodName:  refused,
	rpc.Metrics_Scrape_FullMethodName:         refused,
	rpc.TaskAPI_Connect_FullMethodName:        refused,

	"/":                               harmless, // it lists the paths
	"/healthz":                        harmless,
	"/readyz":                         harmless, // after MaskCheck
	"/hooks/git/":                     harmless, // the secret of the source counts, whoever calls
	"/v1/{kind}":                      byView,
	"/v1/{kind}/{name}":               byView,
	"/v1/{kind}/{name}/status":        byView,
	"/v1/check":                       byView,
	"/v1/openapi.json":                byView,
	"/v1/services/{name}/undo":        byView,
	"/v1/services/{name}/restart":     byView,
	"/v1/services/{name}/rollout":     byView,
	"/metrics/targets":                byView,
	"/metrics/services/{name}/{slot}": byView,
	"/v1/apply":                       byCalls,
	"/v1/services/{name}/pull":        byCalls,
	"/v1/logs/{name}":                 byCalls,
	"/v1/logs/{kind}/{name}":          byCalls,
	"/v1/images":                      byCalls,
	"/v2/":                            byRegistry,
	"/metrics":                        refused, // the labels name every service
	"/metrics/nodes/{name}":           refused,
	"/debug/pprof/":                   refused,
	"/v1/nodes/{name}/process":        refused,
	"/v1/nodes/{name}/log":            refused,
	"/v1/nodes/{name}/check":          refused,
	"/v1/nodes/{name}/restart":        refused,
	"/v1/nodes/{name}/reboot":         refused,
}

// CheckRoute denies a user who is limited to projects the HTTP routes that are not confined to those.
func (c Caller) CheckRoute(pattern string) error {
	if !c.Role.IsLimited() || withinProjects[pattern].isAllowed {
		return nil
	}
	return c.forbidden("the route "+pattern, "")
}
