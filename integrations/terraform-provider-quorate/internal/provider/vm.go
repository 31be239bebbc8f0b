package provider

import (
	"cmp"
	"context"
	"slices"

	"github.com/hashicorp/terraform-plugin-framework/resource"

	"terraform-provider-quorate/internal/api"
)

func newVM() resource.Resource {
	return &managed[vmModel]{
		typeName: "quorate_vm", noun: "VM", names: resourceNames,
		description: "A VM with its disks and NICs. A new image for disk 0 replaces the VM.",
		attributes:  vmAttributes(),
		create:      createVM, read: readVM, update: updateVM, delete: deleteVM,
		retain: retainVM, check: checkVM,
	}
}

func createVM(ctx context.Context, op *operation, planned vmModel) error {
	var disks []api.DiskRequest
	for _, slot := range sortedSlots(planned.Disks) {
		disks = append(disks, planned.Disks[slot].toRequest())
	}
	cloudInit := deref(planned.CloudInit)
	spec := api.VmSpecRequest{
		Cpus:               planned.CPUs,
		Memory:             toSize(planned.MemoryMiB, "MiB"),
		Arch:               planned.Arch,
		BootOrder:          planned.BootOrder,
		SmbiosUuid:         planned.SMBIOSUUID,
		Clock:              planned.Clock,
		CpuModel:           planned.CPUModel,
		Emulate:            planned.Emulate,
		Firmware:           planned.Firmware,
		HardwareVersion:    planned.HardwareVersion,
		Profile:            planned.Profile,
		SecureBoot:         planned.SecureBoot,
		Tpm:                planned.TPM,
		Disks:              &disks,
		Nics:               toNICRequests(planned.NICs),
		Devices:            toDeviceRequests(planned.Devices),
		Iso:                planned.ISO,
		SecondIso:          planned.SecondISO,
		PowerState:         planned.PowerState,
		Ha:                 planned.HA,
		DeletionProtection: planned.DeletionProtection,
		NeedsHa:            planned.NeedsHA,
		NeedsBackup:        planned.NeedsBackup,
		Isolated:           planned.Isolated,
		OnPanic:            planned.OnPanic,
		StartOrder:         planned.StartOrder,
		StartDelay:         planned.StartDelay,
		WaitForGuestAgent:  planned.WaitForGuestAgent,
		Node:               planned.Node,
		Placement:          placementChange(nil, planned.Placement),
		// The VM gets only the SSH keys that the configuration lists.
		CloudInit: &api.CloudInitRequest{
			UseSavedKeys:   new(false),
			User:           cloudInit.User,
			Password:       cloudInit.Password,
			SshKeys:        omitNil(cloudInit.SSHKeys),
			UserData:       nullableIfChanged(nil, cloudInit.UserData),
			UserDataBase64: cloudInit.UserDataBase64,
			NetworkConfig:  nullableIfChanged(nil, cloudInit.NetworkConfig),
			AllowInvalid:   cloudInit.AllowInvalid,
		},
	}
	body := api.VmsCreateJSONRequestBody{Metadata: planned.toRequest(op.name), Spec: &spec}
	response, err := op.VmsCreateWithResponse(ctx, nil, body)
	if err != nil {
		return err
	}
	op.isCreated = true
	return op.waitForTask(ctx, response.JSON202)
}

// placementChange returns the request for the planned rules, or nil if the rules have not changed.
func placementChange(prior, planned *placementModel) *api.PlacementRequest {
	toRequest := func(rules placementModel) *api.PlacementRequest {
		return &api.PlacementRequest{
			RequiredNodeSelectors:  new(orEmpty(rules.RequiredNodeSelectors)),
			PreferredNodeSelectors: new(orEmpty(rules.PreferredNodeSelectors)),
			RequiredAntiAffinity:   new(orEmpty(rules.RequiredAntiAffinity)),
			PreferredAntiAffinity:  new(orEmpty(rules.PreferredAntiAffinity)),
		}
	}
	return ifChanged(toRequest(deref(prior)), toRequest(deref(planned)))
}

func (op *operation) getVM(ctx context.Context) (*api.Vm, error) {
	response, err := op.VmsGetWithResponse(ctx, op.name, nil)
	if err != nil {
		return nil, err
	}
	return response.JSON200, nil
}

func isStopped(vm *api.Vm) bool {
	return slices.Contains([]string{stopped, "powered-off", "crashed"}, vm.Status.State)
}

func readVM(ctx context.Context, op *operation, prior vmModel) (vmModel, error) {
	vm, err := op.getVM(ctx)
	if err != nil {
		return prior, err
	}
	memoryMiB, err := parseMiB(vm.Spec.Memory)
	if err != nil {
		return prior, err
	}
	current := prior
	current.Metadata = prior.refreshed(vm.Metadata)
	current.Hardware = Hardware{
		CPUs:            &vm.Spec.Cpus,
		MemoryMiB:       &memoryMiB,
		Arch:            vm.Spec.Arch,
		BootOrder:       vm.Spec.BootOrder,
		SMBIOSUUID:      vm.Spec.SmbiosUuid,
		Clock:           cmp.Or(vm.Spec.Clock, new("auto")),
		CPUModel:        vm.Spec.CpuModel,
		Emulate:         vm.Spec.Emulate,
		Firmware:        vm.Spec.Firmware,
		HardwareVersion: vm.Spec.HardwareVersion,
		Profile:         vm.Spec.Profile,
		SecureBoot:      vm.Spec.SecureBoot,
		TPM:             vm.Spec.Tpm,
	}
	current.Disks = toDiskModels(prior.Disks, vm.Status.Disks)
	current.NICs = toNICModels(prior.NICs, vm.Status.Nics)
	current.Devices = toDeviceModels(deref(vm.Spec.Devices))
	current.ISO = imageNames.toReference(prior.ISO, vm.Spec.Iso)
	current.SecondISO = imageNames.toReference(prior.SecondISO, vm.Spec.SecondIso)
	current.HA = &vm.Spec.Ha
	current.DeletionProtection = new(deref(vm.Spec.DeletionProtection))
	current.NeedsHA = new(vm.Spec.NeedsHa == nil || *vm.Spec.NeedsHa)
	current.NeedsBackup = new(vm.Spec.NeedsBackup == nil || *vm.Spec.NeedsBackup)
	current.Isolated = new(deref(vm.Spec.Isolated))
	current.OnPanic = vm.Spec.OnPanic
	current.StartOrder = &vm.Spec.StartOrder
	current.StartDelay = new(deref(vm.Spec.StartDelay))
	current.WaitForGuestAgent = new(deref(vm.Spec.WaitForGuestAgent))
	current.CurrentNode = &vm.Status.Node
	current.RestartNeeded = &vm.Status.IsRestartNeeded
	if prior.Node != nil {
		current.Node = &vm.Status.Node
	}
	if isStopped(vm) {
		current.PowerState = new(stopped)
	} else if vm.Status.State != "unknown" && vm.Status.State != "creating" {
		current.PowerState = new(running)
	}
	rules := deref(vm.Spec.Placement)
	placement := &placementModel{
		orEmpty(deref(rules.RequiredNodeSelectors)), orEmpty(deref(rules.PreferredNodeSelectors)),
		orEmpty(deref(rules.RequiredAntiAffinity)), orEmpty(deref(rules.PreferredAntiAffinity)),
	}
	if placementChange(prior.Placement, placement) != nil {
		current.Placement = placement
	}
	return current, nil
}

func deleteVM(ctx context.Context, op *operation) error {
	response, err := op.VmsDeleteWithResponse(ctx, op.name, &api.VmsDeleteParams{Confirm: &op.name})
	if err != nil {
		return err
	}
	return op.waitForTask(ctx, response.JSON202)
}
