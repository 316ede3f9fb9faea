package warrenctl

import (
	"slices"

	"github.com/urfave/cli/v2"

	"warren.io/warren/cmd/warrenctl/internal/alerts"
	"warren.io/warren/cmd/warrenctl/internal/apply"
	"warren.io/warren/cmd/warrenctl/internal/auth"
	"warren.io/warren/cmd/warrenctl/internal/bundle"
	"warren.io/warren/cmd/warrenctl/internal/cluster"
	"warren.io/warren/cmd/warrenctl/internal/compose"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/debug"
	"warren.io/warren/cmd/warrenctl/internal/dockerapi"
	"warren.io/warren/cmd/warrenctl/internal/edit"
	"warren.io/warren/cmd/warrenctl/internal/get"
	"warren.io/warren/cmd/warrenctl/internal/gitops"
	"warren.io/warren/cmd/warrenctl/internal/images"
	"warren.io/warren/cmd/warrenctl/internal/ingress"
	"warren.io/warren/cmd/warrenctl/internal/network"
	"warren.io/warren/cmd/warrenctl/internal/oneoff"
	"warren.io/warren/cmd/warrenctl/internal/rollout"
	"warren.io/warren/cmd/warrenctl/internal/sites"
	"warren.io/warren/cmd/warrenctl/internal/tasks"
	"warren.io/warren/cmd/warrenctl/internal/ui"
	"warren.io/warren/cmd/warrenctl/internal/volumes"
)

// allVerbs returns all verbs in the order of the help. Its overview describes the first group, and only names the others.
func allVerbs(p *ctl.Program) []*cli.Command {
	return slices.Concat(
		group("Common", apply.Command(p), get.Command(p), get.WhyCommand(p), get.DescribeCommand(p), tasks.LogsCommand(p),
			tasks.ExecCommand(p), edit.DeleteCommand(p)),
		group("Files", apply.ValidateCommand(p), apply.DiffCommand(p), apply.ConvertCommand(p), get.ExplainCommand(p),
			get.SchemaCommand(p), compose.Command(p, runLine), gitops.Command(p), bundle.Command(p)),
		group("Change", edit.CreateCommand(p), edit.Command(p), edit.PatchCommand(p), edit.SetCommand(p), edit.ScaleCommand(p),
			edit.ExposeCommand(p), edit.LabelCommand(p), edit.AnnotateCommand(p), oneoff.ServiceCommand(p), edit.SecretCommand(p)),
		group("Updates", rollout.RestartCommand(p), rollout.Command(p), rollout.WaitCommand(p), rollout.ConfirmCommand(p)),
		group("Inspect", ui.Command(p, execute), get.TopCommand(p), get.EventsCommand(p), get.AuditCommand(p), oneoff.Command(p),
			tasks.CopyCommand(p), tasks.PortForwardCommand(p), network.Command(p), debug.Command(p), get.GraphCommand(p)),
		group("Data", cluster.BackupCommand(p), volumes.Command(p), images.Command(p), ingress.CertificateCommand(p)),
		group("Machines", cluster.NodeCommand(p), cluster.Command(p), sites.Command(p, execute), bundle.ReleaseCommand(p),
			alerts.Command(p)),
		group("Access", auth.TokenCommand(p), auth.LoginCommand(p), auth.UserCommand(p), auth.WhoamiCommand(p), auth.ConfigCommand(p),
			dockerapi.Command(p)),
		group("Other", completionCommand(p), versionCommand(p), helpCommand(p)),
	)
}

// group puts verbs under a heading of the help.
func group(title string, all ...*cli.Command) []*cli.Command {
	for _, c := range all {
		c.Category = title
	}
	return all
}
