package provider

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/hashicorp/terraform-plugin-framework-validators/mapvalidator"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"

	"terraform-provider-quorate/internal/api"
)

const systemSlot = "0"

type diskModel struct {
	Image          *string `tfsdk:"image"`
	SizeMiB        *int64  `tfsdk:"size_mib"`
	Pool           *string `tfsdk:"pool"`
	Bus            *string `tfsdk:"bus"`
	IOPS           *int64  `tfsdk:"iops"`
	BytesPerSecond *int64  `tfsdk:"bytes_per_second"`
	Serial         *string `tfsdk:"serial"`
	SectorFormat   *string `tfsdk:"sector_format"`
	WWN            *string `tfsdk:"wwn"`
	Backup         *bool   `tfsdk:"backup"`
}

// disksAttribute is a map, because removing an entry from a list would apply the later entries to other disks.
func disksAttribute() schema.Attribute {
	isSlot := matches(`^[1-9]?\d$`, "must be the number of a slot")
	return schema.MapNestedAttribute{
		Description: "Attached disks by slot. Slot 0 is the system disk.",
		Required:    true,
		Validators:  []validator.Map{mapvalidator.KeysAre(isSlot), mapvalidator.NoNullValues()},
		NestedObject: schema.NestedAttributeObject{Attributes: attributes{
			"image":            automatic.string("Image to create the disk from. A new disk without an image is empty."),
			"size_mib":         automatic.int("Size in MiB. A disk cannot shrink."),
			"pool":             automatic.string("Storage pool. A change for disk 0 migrates all disks of the VM."),
			"bus":              automatic.enum("Bus.", "virtio", "scsi", "sata"),
			"iops":             optional.int("Limit for the operations per second."),
			"bytes_per_second": optional.int("Limit for the throughput."),
			"serial":           automatic.string("Serial number that the guest sees."),
			"sector_format":    automatic.enum("Logical and physical sector size.", "512n", "512e", "4kn"),
			"wwn":              automatic.string("World Wide Name of a SCSI or SATA disk, as 16 hexadecimal digits, or an empty text for none."),
			"backup":           automatic.bool("Whether VM backups include the disk. They always include disk 0."),
		}},
	}
}

// slotNumber parses a key that the schema has validated.
func slotNumber(slot string) int64 {
	number, _ := strconv.ParseInt(slot, 10, 64)
	return number
}

func sortedSlots(disks map[string]diskModel) []string {
	return slices.SortedFunc(maps.Keys(disks), func(a, b string) int { return cmp.Compare(slotNumber(a), slotNumber(b)) })
}

func (d diskModel) toRequest() api.DiskRequest {
	limits := &api.DiskLimitsRequest{Iops: d.IOPS, BytesPerSecond: toSize(d.BytesPerSecond, "B")}
	size := toSize(d.SizeMiB, "MiB")
	return api.DiskRequest{
		Image: d.Image, Size: size, Pool: d.Pool, Bus: d.Bus, Limits: limits,
		Serial: d.Serial, SectorFormat: d.SectorFormat, Wwn: omitEmpty(d.WWN), Backup: d.Backup,
	}
}

func toDiskModels(prior map[string]diskModel, disks []api.VmDisk) map[string]diskModel {
	models := map[string]diskModel{}
	for _, disk := range disks {
		slot := strconv.FormatInt(disk.Slot, 10)
		// A disk that was restored from a backup no longer names its image. That must not cause a replacement.
		image := cmp.Or(imageNames.toReference(prior[slot].Image, fromNullable(disk.Image)), prior[slot].Image)
		models[slot] = diskModel{
			Image:          image,
			SizeMiB:        new(disk.SizeBytes / mib),
			Pool:           &disk.Pool,
			Bus:            &disk.Bus,
			IOPS:           deref(disk.Limits).Iops,
			BytesPerSecond: deref(disk.Limits).BytesPerSecond,
			Serial:         disk.Serial,
			SectorFormat:   cmp.Or(disk.SectorFormat, new("512n")),
			WWN:            new(deref(disk.Wwn)),
			Backup:         cmp.Or(disk.Backup, new(true)),
		}
	}
	return models
}

// allDisks returns the attached and the unused disks of a VM.
func allDisks(prior map[string]diskModel, vm *api.Vm) map[string]diskModel {
	return toDiskModels(prior, slices.Concat(vm.Status.Disks, deref(vm.Status.UnusedDisks)))
}

func hasNewImage(prior, planned diskModel) bool {
	return planned.Image != nil && !imageNames.isSame(prior.Image, planned.Image)
}

// checkDisks rejects disk changes that would destroy data or that Quorate cannot apply. planned is nil if it is unknown.
func checkDisks(existing, planned map[string]diskModel) error {
	if _, ok := planned[systemSlot]; !ok && planned != nil {
		return errors.New(`"disks" must contain the system disk, which has the key 0`)
	}
	targetPool := ifChanged(existing[systemSlot].Pool, planned[systemSlot].Pool)
	taken := slices.Concat(sortedSlots(existing), sortedSlots(planned))
	for _, slot := range sortedSlots(planned) {
		disk := planned[slot]
		switch current, exists := existing[slot]; {
		case !exists:
			for lower := range int(slotNumber(slot)) {
				if !slices.Contains(taken, strconv.Itoa(lower)) {
					return fmt.Errorf("a new disk gets the lowest free slot: change the key of disk %s to %d", slot, lower)
				}
			}
		case hasNewImage(current, disk):
			return fmt.Errorf("changing the image of disk %s would destroy its data: add a disk in a new slot instead", slot)
		case disk.SizeMiB != nil && *disk.SizeMiB < *current.SizeMiB:
			return fmt.Errorf(`disk %s cannot shrink: set its "size_mib" to at least %d`, slot, *current.SizeMiB)
		case ifChanged(cmp.Or(targetPool, current.Pool), disk.Pool) != nil:
			return fmt.Errorf(`the disks of a VM migrate together: set the same new "pool" for disk 0 and disk %s`, slot)
		}
	}
	return nil
}

func (u vmUpdate) updateDisks(ctx context.Context) error {
	vm, err := u.getVM(ctx)
	if err != nil {
		return err
	}
	existing := allDisks(u.prior.Disks, vm)
	for _, slot := range sortedSlots(u.planned.Disks) {
		if current, exists := existing[slot]; exists {
			err = u.updateDisk(ctx, slot, current)
		} else {
			err = u.addDisk(ctx, slot)
		}
		if err != nil {
			return err
		}
	}
	for _, slot := range sortedSlots(existing) {
		if err := u.attachOrDetachDisk(ctx, slot); err != nil {
			return err
		}
	}
	return nil
}

func (u vmUpdate) addDisk(ctx context.Context, slot string) error {
	disk := u.planned.Disks[slot]
	response, err := u.VmsAddDiskWithResponse(ctx, u.name, nil, api.VmsAddDiskJSONRequestBody{
		Slot:         new(slotNumber(slot)),
		Image:        disk.Image,
		SizeBytes:    toBytes(disk.SizeMiB),
		Pool:         disk.Pool,
		Bus:          disk.Bus,
		Serial:       disk.Serial,
		SectorFormat: disk.SectorFormat,
		Wwn:          omitEmpty(disk.WWN),
		Backup:       disk.Backup,
		Limits:       &api.DiskLimits{Iops: disk.IOPS, BytesPerSecond: disk.BytesPerSecond},
	})
	if err != nil {
		return err
	}
	return u.waitForTask(ctx, response.JSON202)
}

func (u vmUpdate) updateDisk(ctx context.Context, slot string, current diskModel) error {
	planned := u.planned.Disks[slot]
	if deref(planned.SizeMiB) > *current.SizeMiB {
		body := api.VmsResizeJSONRequestBody{Disk: new(slotNumber(slot)), SizeBytes: *toBytes(planned.SizeMiB)}
		response, err := u.VmsResizeWithResponse(ctx, u.name, nil, body)
		if err != nil {
			return err
		}
		if err := u.waitForTask(ctx, response.JSON202); err != nil {
			return err
		}
	}
	body := api.VmsEditDiskJSONRequestBody{
		// The comparison uses the prior bus, so that it does not undo the effect of a new profile.
		Bus:            ifChanged(u.prior.Disks[slot].Bus, planned.Bus),
		Serial:         ifChanged(current.Serial, planned.Serial),
		SectorFormat:   ifChanged(current.SectorFormat, planned.SectorFormat),
		Wwn:            nullableIfChanged(omitEmpty(current.WWN), omitEmpty(cmp.Or(planned.WWN, current.WWN))),
		Backup:         ifChanged(current.Backup, planned.Backup),
		Iops:           nullableIfChanged(current.IOPS, planned.IOPS),
		BytesPerSecond: nullableIfChanged(current.BytesPerSecond, planned.BytesPerSecond),
	}
	if isZero(body) {
		return nil
	}
	response, err := u.VmsEditDiskWithResponse(ctx, u.name, slotNumber(slot), nil, body)
	if err != nil {
		return err
	}
	return u.waitForChange(ctx, response.JSON202)
}

func (u vmUpdate) attachOrDetachDisk(ctx context.Context, slot string) error {
	_, isAttached := u.prior.Disks[slot]
	_, isPlanned := u.planned.Disks[slot]
	if isAttached == isPlanned {
		return nil
	}
	if isPlanned {
		response, err := u.VmsAttachDiskWithResponse(ctx, u.name, slotNumber(slot), nil)
		if err != nil {
			return err
		}
		return u.waitForChange(ctx, response.JSON202)
	}
	response, err := u.VmsDetachDiskWithResponse(ctx, u.name, slotNumber(slot), nil)
	if err != nil {
		return err
	}
	return u.waitForChange(ctx, response.JSON202)
}
