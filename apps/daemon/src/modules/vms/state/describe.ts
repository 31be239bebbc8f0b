/** Converts the record of a VM to the spec that responses, audit entries and manifests show. */
import type { VmDiskInfo } from '@quorate/core/api/vm-disks';
import type { Vm } from '@quorate/core/api/vms';
import { getLabelFields } from '@quorate/core/resources/metadata';
import { toSize } from '@quorate/core/resources/size';
import type { VmNic, VmSpec } from '@quorate/core/vms/vm';
import { getAllDisks, getAttachedDisks, getDiskBus, getDiskSerial, type SlottedDisk } from '@quorate/core/vms/vm-disks';
import { getVmSettings } from '@quorate/core/vms/vm-settings';
import type { VmRecord, VmReport } from '../../resources/definitions/vm';
import { getRequestedPowerState } from './change-state';

type Spec = Vm['spec'];
/** The names of the images to insert into the CD drives. Null or undefined inserts nothing. */
export type IsoNames = Partial<Record<'iso' | 'secondIso', string | null | undefined>>;

/** Returns the lists of placement rules that are not empty, or undefined if all are empty. */
export const omitEmptyLists = (placement: Spec['placement'] = {}): Spec['placement'] => {
  const lists = Object.entries(placement).filter(([, list]) => list?.length);
  return lists.length === 0 ? undefined : Object.fromEntries(lists);
};

/**
 * Returns the spec of a VM. It contains no secrets and no locations of pools, so every viewer can read it. `spread` has
 * the stored IDs, which `describeSpread` converts to names.
 *
 * @param toImageName - Converts the full name of an image. By default, all references have full names.
 */
export const describeVm = (record: VmRecord, toImageName = (fullName: string) => fullName): Spec => {
  const { spec } = record;
  const { spread, ...placement } = spec.placement ?? { spread: [] };
  return {
    cpus: spec.cpus,
    memory: toSize(spec.memoryBytes),
    disks: getAllDisks(spec).map(
      ({ slot, sizeBytes, image, volume, bus, sectorFormat, wwn, serial, limits, backup }) => ({
        slot,
        size: toSize(sizeBytes),
        image: image === null ? undefined : toImageName(image),
        pool: volume.pool.name,
        bus,
        sectorFormat,
        wwn,
        serial,
        limits: limits && { ...limits, bytesPerSecond: toSize(limits.bytesPerSecond) },
        backup,
        detached: spec.unusedDisks?.some((disk) => disk.slot === slot) || undefined,
      }),
    ),
    iso: spec.iso ? toImageName(spec.iso.image) : undefined,
    secondIso: spec.secondIso && toImageName(spec.secondIso.image),
    nics: spec.nics.map(describeNic),
    devices: spec.devices?.map(({ name, boot }) => ({ name, boot })),
    cloudInit: spec.loginUser === undefined ? undefined : { user: spec.loginUser },
    placement: omitEmptyLists(placement),
    spread: spread.length > 0 ? spread : undefined,
    ha: spec.ha,
    powerState: getRequestedPowerState(record) ?? record.desired,
    ...getVmSettings(spec),
  };
};

/** Returns `before` or `after` of an audit entry. `isos` are the images that the request's job will insert. */
export const toAuditedVm = (record: VmRecord, isos: IsoNames = {}) => {
  const spec = describeVm(record);
  return {
    metadata: getLabelFields(record.metadata),
    spec: { ...spec, iso: isos.iso ?? spec.iso, secondIso: isos.secondIso ?? spec.secondIso },
  };
};

/** Returns the `subject` of an audit entry, which adds the entry to the VM's activity. */
export const toAuditSubject = ({ id, project }: Pick<VmSpec, 'id' | 'project'>, jobId?: string) => ({
  subject: { id, project, ...(jobId && { jobId }) },
});

/** Returns the fields of the status about a VM's disks. `report` is the last report of the VM's node. */
export const toDiskStatus = (spec: VmSpec, report: VmReport | null) => {
  const toInfo = (disk: SlottedDisk): VmDiskInfo => ({
    slot: disk.slot,
    pool: disk.volume.pool.name,
    volume: disk.volume.name,
    sizeBytes: disk.sizeBytes,
    image: disk.image,
    bus: getDiskBus(spec, disk),
    sectorFormat: disk.sectorFormat,
    wwn: disk.wwn,
    serial: getDiskSerial(disk),
    limits: disk.limits,
    backup: disk.backup,
    isPending: report?.pendingDiskSlots?.includes(disk.slot) ?? false,
  });
  return {
    disks: getAttachedDisks(spec).map(toInfo),
    unusedDisks: spec.unusedDisks?.map(toInfo),
    bootIso: report?.bootIso,
    restore: toRestoreStatus(spec, report),
    imported: spec.imported,
  };
};

/** Returns the progress of an instant restore's background copy, or undefined if the VM has none. */
export const toRestoreStatus = ({ restore }: VmSpec, report: VmReport | null): Vm['status']['restore'] => {
  if (restore === undefined) return undefined;
  const reported = report?.restore?.id === restore.id ? report.restore : undefined;
  const { state = 'waiting', percent = 0, detail = null } = reported ?? {};
  return { backup: restore.backup, state, percent, detail, canUndo: restore.previous !== undefined };
};

/** The filters are settings only on a bridge. */
const describeNic = (nic: VmNic): Spec['nics'][number] => ({
  network: nic.network.name,
  address: nic.address ?? undefined,
  mac: nic.mac,
  forwards: nic.forwards.length > 0 ? nic.forwards : undefined,
  model: nic.model,
  linkDown: nic.linkDown,
  defaultRoute: nic.defaultRoute,
  vlan: nic.vlan,
  trunks: nic.trunks,
  rateLimitMbps: nic.rateLimitMbps,
  securityGroups: nic.network.type === 'bridge' ? (nic.securityGroups ?? false) : undefined,
  antiSpoofing: nic.network.type === 'bridge' ? (nic.antiSpoofing ?? false) : undefined,
  allowedAddresses: nic.allowedAddresses,
});
