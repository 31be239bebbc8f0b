package provider

import (
	"context"
	"fmt"
	"time"

	"terraform-provider-quorate/internal/api"
)

// vmUpdate changes a VM in several steps. Each step sends only the values that have changed.
type vmUpdate struct {
	*operation
	prior, planned vmModel
}

func updateVM(ctx context.Context, op *operation, prior, planned vmModel) error {
	u := vmUpdate{op, prior, planned}
	steps := []func(context.Context) error{u.updateMetadata, u.stopIfRequired}
	// HA requires a shared pool, so HA is disabled before a migration and enabled after a migration.
	if deref(prior.HA) {
		steps = append(steps, u.edit, u.migrate)
	} else {
		steps = append(steps, u.migrate, u.edit)
	}
	for _, step := range append(steps, u.updateDisks, u.updateCloudInit, u.startOrRestart) {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (u vmUpdate) updateMetadata(ctx context.Context) error {
	return setMetadata(ctx, u.name, u.prior.Metadata, u.planned.Metadata, u.VmsSetMetadataWithResponse)
}

func (u vmUpdate) stopIfRequired(ctx context.Context) error {
	if deref(u.prior.PowerState) == stopped {
		return nil
	}
	if *u.planned.PowerState == stopped {
		return u.stop(ctx)
	}
	if !deref(u.planned.AllowRestart) {
		return nil
	}
	vm, err := u.getVM(ctx)
	if err != nil {
		return err
	}
	// Quorate changes HA, removes a device and adds the first cloud-init seed only while the VM is stopped.
	isFirstSeed := vm.Status.CloudInit == nil && !isZero(cloudInitChange(u.prior, u.planned))
	if vm.Spec.Ha != *u.planned.HA || isFirstSeed || losesDevice(u.prior, u.planned) {
		return u.stop(ctx)
	}
	return nil
}

func (u vmUpdate) stop(ctx context.Context) error {
	wait := fmt.Sprintf("%.0fs", durationOr(u.planned.ShutdownTimeout, 2*time.Minute).Seconds())
	body := api.VmsStopJSONRequestBody{Wait: &wait, Force: u.planned.ForceStop}
	response, err := u.VmsStopWithResponse(ctx, u.name, nil, body)
	if err != nil {
		return err
	}
	return u.waitForChange(ctx, response.JSON202)
}

func (u vmUpdate) migrate(ctx context.Context) error {
	if !needsMigration(u.prior, u.planned) {
		return nil
	}
	pool := ifChanged(u.prior.Disks[systemSlot].Pool, u.planned.Disks[systemSlot].Pool)
	body := api.VmsMigrateJSONRequestBody{Node: u.planned.Node, Pool: pool, AllowDowntime: u.planned.AllowRestart}
	response, err := u.VmsMigrateWithResponse(ctx, u.name, nil, body)
	if err != nil {
		return err
	}
	return u.waitForTask(ctx, response.JSON202)
}

func (u vmUpdate) edit(ctx context.Context) error {
	prior, planned := u.prior, u.planned
	spec := api.VmSpecUpdate{
		Cpus:               ifChanged(prior.CPUs, planned.CPUs),
		Memory:             toSize(ifChanged(prior.MemoryMiB, planned.MemoryMiB), "MiB"),
		Arch:               ifChanged(prior.Arch, planned.Arch),
		BootOrder:          ifChanged(prior.BootOrder, planned.BootOrder),
		SmbiosUuid:         ifChanged(prior.SMBIOSUUID, planned.SMBIOSUUID),
		Clock:              ifChanged(prior.Clock, planned.Clock),
		CpuModel:           ifChanged(prior.CPUModel, planned.CPUModel),
		Emulate:            ifChanged(prior.Emulate, planned.Emulate),
		Firmware:           ifChanged(prior.Firmware, planned.Firmware),
		HardwareVersion:    ifChanged(prior.HardwareVersion, planned.HardwareVersion),
		Profile:            ifChanged(prior.Profile, planned.Profile),
		SecureBoot:         ifChanged(prior.SecureBoot, planned.SecureBoot),
		Tpm:                ifChanged(prior.TPM, planned.TPM),
		Nics:               ifChanged(toNICUpdates(prior.NICs), toNICUpdates(planned.NICs)),
		Devices:            ifChanged(toDeviceRequests(prior.Devices), toDeviceRequests(planned.Devices)),
		Iso:                nullableIfChanged(prior.ISO, planned.ISO),
		SecondIso:          nullableIfChanged(prior.SecondISO, planned.SecondISO),
		Ha:                 ifChanged(prior.HA, planned.HA),
		DeletionProtection: ifChanged(prior.DeletionProtection, planned.DeletionProtection),
		NeedsHa:            ifChanged(prior.NeedsHA, planned.NeedsHA),
		NeedsBackup:        ifChanged(prior.NeedsBackup, planned.NeedsBackup),
		Isolated:           ifChanged(prior.Isolated, planned.Isolated),
		OnPanic:            ifChanged(prior.OnPanic, planned.OnPanic),
		StartOrder:         ifChanged(prior.StartOrder, planned.StartOrder),
		StartDelay:         ifChanged(prior.StartDelay, planned.StartDelay),
		WaitForGuestAgent:  ifChanged(prior.WaitForGuestAgent, planned.WaitForGuestAgent),
		Placement:          placementChange(prior.Placement, planned.Placement),
	}
	if isZero(spec) {
		return nil
	}
	response, err := u.VmsUpdateWithResponse(ctx, u.name, nil, api.VmsUpdateJSONRequestBody{Spec: &spec})
	if err != nil {
		return err
	}
	return u.waitForChange(ctx, response.JSON202)
}

func cloudInitChange(priorVM, plannedVM vmModel) api.VmsSetCloudInitJSONRequestBody {
	prior, planned := deref(priorVM.CloudInit), deref(plannedVM.CloudInit)
	body := api.VmsSetCloudInitJSONRequestBody{
		User:          ifChanged(prior.User, planned.User),
		Password:      ifChanged(prior.Password, planned.Password),
		SshKeys:       ifChanged(new(orEmpty(prior.SSHKeys)), new(orEmpty(planned.SSHKeys))),
		UserData:      nullableIfChanged(prior.UserData, planned.UserData),
		NetworkConfig: nullableIfChanged(prior.NetworkConfig, planned.NetworkConfig),
	}
	// The API has one setting for both attributes, and only userData can remove it.
	if planned.UserDataBase64 != nil {
		body.UserData = nil
		body.UserDataBase64 = ifChanged(prior.UserDataBase64, planned.UserDataBase64)
	} else if prior.UserDataBase64 != nil {
		body.UserData = toNullable(planned.UserData)
	}
	if !isZero(body) {
		body.AllowInvalid = planned.AllowInvalid
	}
	return body
}

func (u vmUpdate) updateCloudInit(ctx context.Context) error {
	body := cloudInitChange(u.prior, u.planned)
	if isZero(body) {
		return nil
	}
	response, err := u.VmsSetCloudInitWithResponse(ctx, u.name, nil, body)
	if err != nil {
		return err
	}
	return u.waitForTask(ctx, response.JSON202)
}

func (u vmUpdate) startOrRestart(ctx context.Context) error {
	if *u.planned.PowerState == stopped {
		return nil
	}
	switch vm, err := u.getVM(ctx); {
	case err != nil:
		return err
	case isStopped(vm) || deref(u.prior.PowerState) != running:
		return u.start(ctx)
	case !vm.Status.IsRestartNeeded:
		return nil
	case !deref(u.planned.AllowRestart):
		u.warnAboutRestart()
		return nil
	}
	if err := u.stop(ctx); err != nil {
		return err
	}
	return u.start(ctx)
}

func (u vmUpdate) start(ctx context.Context) error {
	response, err := u.VmsStartWithResponse(ctx, u.name, nil, api.VmsStartJSONRequestBody{})
	if err != nil {
		return err
	}
	return u.waitForChange(ctx, response.JSON202)
}
