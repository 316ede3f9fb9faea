package access

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
)

func helpUsers(t *testing.T) string {
	t.Helper()
	text, err := os.ReadFile("../../../cmd/warrenctl/help/users.md")
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestHelpHasTheRolesOfKinds(t *testing.T) {
	help := helpUsers(t)
	for _, k := range v1.Kinds {
		r := RolesFor(k.Name)
		if !k.UserWritable() && !k.UserRequests {
			r.Write = "-"
		}
		if !k.UserWrites && !k.UserDeletes {
			r.Delete = "-"
		}
		row := []string{k.Name, string(r.Read), string(r.Write), string(r.Delete)}
		if !strings.Contains(help, "\n| "+strings.Join(row, " | ")+" |") {
			t.Errorf("warrenctl help users lacks the row %q", row)
		}
	}
}

func TestHelpHasTheRolesOfCommands(t *testing.T) {
	may := map[v1.Role]string{}
	for _, m := range regexp.MustCompile(`(?m)^- \*\*(\w+)\*\* can (.*\n(?:  .*\n)*)`).FindAllStringSubmatch(helpUsers(t), -1) {
		may[v1.Role(m[1])] = strings.Join(strings.Fields(strings.ReplaceAll(m[2], "`", "")), " ")
	}
	for method, command := range map[string]string{
		rpc.Warren_Logs_FullMethodName:             "logs",
		rpc.Warren_Usage_FullMethodName:            "top",
		rpc.Warren_Why_FullMethodName:              "why",
		rpc.Warren_ListImages_FullMethodName:       "image list",
		rpc.Volumes_ListSnapshots_FullMethodName:   "volume snapshots",
		rpc.Membership_Managers_FullMethodName:     "cluster status",
		rpc.Warren_Preview_FullMethodName:          "diff of secrets",
		rpc.Warren_Exec_FullMethodName:             "exec",
		rpc.Warren_ReadFiles_FullMethodName:        "cp",
		rpc.Warren_Forward_FullMethodName:          "port-forward",
		rpc.Warren_ImportImage_FullMethodName:      "image import",
		rpc.Volumes_Snapshot_FullMethodName:        "volume snapshot",
		rpc.Volumes_RestoreSnapshot_FullMethodName: "volume restore",
		rpc.Volumes_RemoveSnapshot_FullMethodName:  "volume rm",
		rpc.VolumeBackups_Save_FullMethodName:      "volume backup",
		rpc.Bundles_Export_FullMethodName:          "bundle create",
		rpc.Bundles_Apply_FullMethodName:           "bundle apply",
		rpc.Membership_CreateToken_FullMethodName:  "token create",
		rpc.Membership_Unlock_FullMethodName:       "unlock",
		rpc.Audit_Read_FullMethodName:              "audit",
		rpc.Warren_Backup_FullMethodName:           "backup create",
		rpc.Warren_Stop_FullMethodName:             "warren stop",
	} {
		if role := calls[method].role; !regexp.MustCompile(`\b` + command + `\b`).MatchString(may[role]) {
			t.Errorf("warrenctl help users does not list %q for the role %s, which %s takes", command, role, method)
		}
	}
}
