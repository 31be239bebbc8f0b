package provider

import (
	"slices"

	"terraform-provider-quorate/internal/api"
)

type deviceModel struct {
	Name *string `tfsdk:"name"`
	Boot *bool   `tfsdk:"boot"`
}

var deviceAttributes = attributes{
	"name": required.string("Name of a device that is granted to the project."),
	"boot": boolWithDefault(false, "Whether the VM tries to boot from the device before its boot order."),
}

func toDeviceRequests(devices []deviceModel) *[]api.VmDeviceRequest {
	requests := make([]api.VmDeviceRequest, len(devices))
	for index, device := range devices {
		requests[index] = api.VmDeviceRequest{Name: deref(device.Name), Boot: new(deref(device.Boot))}
	}
	return &requests
}

func toDeviceModels(devices []api.VmDevice) []deviceModel {
	models := make([]deviceModel, len(devices))
	for index, device := range devices {
		models[index] = deviceModel{Name: &device.Name, Boot: new(deref(device.Boot))}
	}
	return models
}

// losesDevice reports whether the VM gives up a device, which requires a stopped VM. A name can occur several times.
func losesDevice(prior, planned vmModel) bool {
	remaining := slices.Clone(planned.Devices)
	for _, device := range prior.Devices {
		index := slices.IndexFunc(remaining, func(other deviceModel) bool {
			return other.Name == nil || *other.Name == deref(device.Name)
		})
		if index < 0 {
			return true
		}
		remaining = slices.Delete(remaining, index, index+1)
	}
	return false
}
