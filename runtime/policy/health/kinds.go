package health

import (
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/kinds"
)

// descriptor says how the objects of a kind are assessed.
type descriptor struct {
	kind   *meta.Kind
	assess func(*Input, meta.Object) []Assessment
}

func describeKind[P meta.Object](kind *meta.Kind, assess func(*Input, P) []Assessment) descriptor {
	return descriptor{kind: kind, assess: func(v *Input, o meta.Object) []Assessment { return assess(v, o.(P)) }}
}

// descriptors has the kinds with a health, causes before their effects. It is filled by init, since its functions refer to it.
var descriptors []descriptor

func init() {
	descriptors = []descriptor{
		describeKind(v1.NodeKind, (*Input).nodeAspects),
		describeKind(v1.UpgradeKind, (*Input).upgradeAspects),
		describeKind(v1.VolumeKind, (*Input).volumeAspects),
		describeKind(v1.GitSourceKind, (*Input).gitSourceAspects),
		describeKind(v1.BundleKind, (*Input).bundleAspects),
		describeKind(v1.SetKind, (*Input).setAspects),
		describeKind(v1.ServiceKind, (*Input).serviceAspects),
		describeKind(v1.TaskKind, (*Input).taskAspects),
		describeKind(v1.JobKind, (*Input).jobAspects),
		describeKind(v1.CronJobKind, (*Input).cronJobAspects),
		describeKind(v1.CertificateKind, (*Input).certificateAspects),
		describeKind(v1.IngressKind, (*Input).ingressAspects),
		describeKind(v1.RelayKind, (*Input).relayAspects),
		describeKind(v1.FloatingAddressKind, (*Input).floatingAddressAspects),
		describeKind(v1.LogTargetKind, (*Input).logTargetAspects),
		describeKind(v1.LogShipperKind, (*Input).logShipperAspects),
		describeKind(v1.BackupTargetKind, (*Input).backupTargetAspects),
		describeKind(v1.BackupSeriesKind, (*Input).backupSeriesAspects),
		describeKind(v1.NotificationKind, (*Input).notificationAspects),
		describeKind(v1.CustomResourceKind, (*Input).customAspects),
	}
}

// descriptorOf returns a descriptor without a function for a kind that has no health, and false for an unknown one.
func descriptorOf(kind string) (descriptor, bool) {
	i := slices.IndexFunc(descriptors, func(d descriptor) bool { return d.kind.Name == kind })
	if i < 0 {
		return descriptor{}, kinds.Of(kind).Health == kinds.NoHealth
	}
	return descriptors[i], true
}

// Kinds returns the kinds that have a health, causes before their effects.
func Kinds() (all []*meta.Kind) {
	for _, d := range descriptors {
		all = append(all, d.kind)
	}
	return all
}

// AssessedKinds returns the names of the kinds that assessments read.
func AssessedKinds() []string {
	names := []string{v1.EventKind.Name, v1.SecretKind.Name, v1.ConfigKind.Name, v1.ClusterKind.Name,
		v1.CustomResourceDefinitionKind.Name}
	for _, kind := range Kinds() {
		names = append(names, kind.Name)
	}
	return names
}

// Reads completes the inputs of a controller that calls InputOf. The kinds that it adds trigger no run.
func Reads(inputs []control.Input) []control.Input {
	for _, kind := range AssessedKinds() {
		if !slices.ContainsFunc(inputs, func(in control.Input) bool { return in.Kind == kind }) {
			inputs = append(inputs, control.Input{Kind: kind, Items: control.NoItems})
		}
	}
	return inputs
}

// InputOf returns the input for assessments by a controller.
func InputOf(tx *control.Tx) Input {
	return Input{Snapshot: tx.Snapshot(AssessedKinds()...), Now: tx.Now()}
}
