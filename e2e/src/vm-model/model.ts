/**
 * The model of the drill `random-operations`: what the cluster must contain after each operation. A model is immutable,
 * so the model from before an operation is also the expected result of its cancellation or failure.
 */
import { MIB } from '@quorate/core/units';

/** The blocks of a disk that are not zero, by their index. A number is the byte that fills the block. */
export type Blocks = Readonly<Record<number, number | string>>;

export type Disk = {
  readonly slot: number;
  readonly pool: string;
  readonly sizeBytes: number;
  readonly isAttached: boolean;
  readonly blocks: Blocks;
};

/** `disks` are the disks that were attached when the snapshot was created. */
type Snapshot = { readonly name: string; readonly hasMemory: boolean; readonly disks: readonly Disk[] };

/**
 * Quorate chooses `id`, `nic` and `pid`. They are null until the next check has read them, and must not change after
 * that. Every check reads `image` again.
 */
export type ModelVm = {
  readonly id: string | null;
  /** The full name. */
  readonly name: string;
  readonly project: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly node: string;
  /** The MAC address and the IP address. */
  readonly nic: string | null;
  readonly pid: number | null;
  readonly image: string | null;
  readonly isRunning: boolean;
  readonly isIsolated: boolean;
  /** Ordered by slot. */
  readonly disks: readonly Disk[];
  readonly snapshots: readonly Snapshot[];
};

/** The security group of a project. It selects the VMs with the label `tier`, and denies all other inbound ports. */
export type Group = { readonly project: string; readonly tier: string; readonly openPorts: readonly number[] };

export type Model = {
  readonly vms: readonly ModelVm[];
  /** The VM backups, oldest first, each with the VM as it was. `id` is null until the next check has read it. */
  readonly backups: readonly { readonly id: string | null; readonly vm: ModelVm }[];
  /** Ordered by project. */
  readonly groups: readonly Group[];
};

export const NODES = ['n1', 'n2'];
export const PROJECTS = ['default', 'shop'];
export const POOLS = ['local', 'shared'];
export const BACKUP_POOL = 'vault';
/** A manifest replaces a VM if its image changes, which requires a second image. Both have the same content. */
export const SAVED_IMAGE = 'saved';
export const GROUP_NAME = 'guard';
/** The UDP ports to which the drill sends packets. */
export const PORTS = [7_001, 7_002];
export const NEW_DISK_BYTES = 2 * MIB;
export const BLOCK_BYTES = 4_096;
/** The first block of a system disk. */
export const BOOT_BLOCK = 'boot code';
/** The start of the names of the VMs that no operation touches. Each node has one, which must keep running. */
export const BYSTANDER_PREFIX = 'bystander-';

export const isBystander = ({ name }: ModelVm): boolean => name.startsWith(BYSTANDER_PREFIX);

export const listAttached = ({ disks }: ModelVm): Disk[] => disks.filter(({ isAttached }) => isAttached);

/** Returns the model with these changes to one of its VMs. */
export const withChangedVm = (model: Model, vm: ModelVm, changes: Partial<ModelVm>): Model => ({
  ...model,
  vms: model.vms.map((other) => (other.name === vm.name ? { ...other, ...changes } : other)),
});

/** Returns the model in which the selected VMs may have new processes. */
export const withNewProcesses = (model: Model, selects: (vm: ModelVm) => boolean): Model => ({
  ...model,
  vms: model.vms.map((vm) => (selects(vm) ? { ...vm, pid: null } : vm)),
});

export const isPortDenied = (model: Model, vm: ModelVm, port: number): boolean =>
  model.groups.some(
    ({ project, tier, openPorts }) => project === vm.project && tier === vm.labels['tier'] && !openPorts.includes(port),
  );

/**
 * Returns the ports that must stay closed throughout a change, because they are denied both before and after it. A
 * process with an ID that no model knows belongs to the VM that is being created.
 */
export const listAlwaysDeniedPorts = (models: readonly Model[], vmId: string): number[] => {
  const findVersions = (id: string | null) =>
    models.flatMap((model) => model.vms.filter((vm) => vm.id === id).map((vm) => ({ model, vm })));
  const known = findVersions(vmId);
  const versions = known.length > 0 ? known : findVersions(null);
  if (versions.length === 0) return [];
  return PORTS.filter((port) => versions.every(({ model, vm }) => isPortDenied(model, vm, port)));
};
