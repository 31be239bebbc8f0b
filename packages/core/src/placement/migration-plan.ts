/**
 * Pure functions that the migration job uses to decide which volumes to copy and whether the guest can keep running.
 */

import { compareNatural } from '../text/natural-order';
import type { PlannedMigration } from '../vms/downtime';
import { MIGRATION_PAUSE_REASON } from '../vms/guest-memory';
import type { MigrationHost } from '../vms/migration-calls';
import type { NetworkBackend } from '../vms/network-backend';
import {
  getVolumePrefix,
  isPausedByDisk,
  locateMemoryVolume,
  type PoolLocation,
  type VmSpec,
  type VmStatus,
  type Volume,
} from '../vms/vm';
import { getVmSettings } from '../vms/vm-settings';
import { DEVICE_RULES, findDeviceReason, type PlanVolume } from './devices';

/** A volume to copy. `disk` is the slot of an attached disk or variable store, or null if QEMU does not write to it. */
type Copy = { readonly disk: number | null; readonly from: Volume; readonly to: Volume };
/** The VM's spec after a migration, and the volumes to copy. */
export type MigrationPlan = { readonly spec: VmSpec; readonly copies: readonly Copy[] };

type MigrationOptions = {
  /**
   * The attempt's ID. It is part of each copy's name, so a partial copy from an earlier attempt is never mistaken for a
   * complete one.
   */
  readonly attempt: string;
  readonly isSameNode: boolean;
  /** The target pool, or null if each volume stays in its current pool. */
  readonly pool: PoolLocation | null;
  readonly isShared: (pool: string) => boolean;
};

/** Plans a migration. The returned spec still has the old ISO volume, which the caller must provide on the target. */
export const planMigration = (
  spec: VmSpec,
  { attempt, isSameNode, pool, isShared }: MigrationOptions,
): MigrationPlan => {
  const copies: Copy[] = [];
  const planVolume: PlanVolume = (from, disk, label) => {
    const targetPool = pool ?? from.pool;
    if (targetPool.name === from.pool.name && (isSameNode || isShared(targetPool.name))) return from;
    const to = {
      ...from,
      pool: targetPool,
      name: `${getVolumePrefix(spec)}-${label}-${attempt}.${from.format}`,
    };
    copies.push({ disk, from, to });
    return to;
  };
  const changes = DEVICE_RULES.map((rules) => rules.planMigration?.(spec, planVolume));
  const snapshots = spec.snapshots.map((snapshot, index) => {
    const { memory } = snapshot;
    const volume = memory && locateMemoryVolume(spec, memory.volumeName);
    if (memory === undefined || volume === undefined) return snapshot;
    return { ...snapshot, memory: { ...memory, volumeName: planVolume(volume, null, `memory${index}`).name } };
  });
  return { spec: Object.assign({ ...spec, snapshots }, ...changes), copies };
};

/** The VM's process on the source node. `hosts` are the source and the target. */
export type SourceProcess = {
  readonly status: Pick<VmStatus, 'bootIso' | 'detail' | 'isRestartNeeded' | 'networkBackend' | 'state'>;
  readonly hosts: readonly [MigrationHost, MigrationHost];
};

/**
 * Chooses how a VM is migrated. The preview, the request and every attempt of the job use this function.
 *
 * @param process - Null if the VM has no process.
 */
export const chooseMigrationMethod = (
  plan: MigrationPlan,
  { process, isSameNode }: { readonly process: SourceProcess | null; readonly isSameNode: boolean },
): Pick<PlannedMigration, 'method' | 'reason'> => {
  if (process === null) return { method: 'offline', reason: null };
  const { status, hosts } = process;
  if (isPausedByDisk(status.state))
    return { method: 'live', reason: 'its storage has paused the guest, which resumes after the migration' };
  const blocker = findLiveMigrationBlocker({ ...plan, ...status, hosts, isSameNode });
  if (blocker !== null) return { method: 'restart', reason: blocker };
  return hosts[0].pausesGuest ? { method: 'pause', reason: MIGRATION_PAUSE_REASON } : { method: 'live', reason: null };
};

type LiveMigrationInput = MigrationPlan & {
  readonly hosts: readonly [MigrationHost, MigrationHost];
  readonly isSameNode: boolean;
  readonly isRestartNeeded: boolean;
  /** The backend of the source's process, if that process has a NIC in an overlay network. */
  readonly networkBackend?: NetworkBackend | undefined;
};

/** Returns why the VM cannot be migrated while it runs, as a message for users, or null if it can. */
export const findLiveMigrationBlocker = (input: LiveMigrationInput): string | null => {
  const { spec, copies, isSameNode } = input;
  if (isSameNode) return 'live migration between storage pools on the same host is not supported';
  if (spec.snapshots.length > 0 && copies.length > 0) return 'live migration cannot copy disks that have snapshots';
  return findMemoryMigrationBlocker(input);
};

/** Returns why a new process on the target cannot load the memory of the source's process, or null if it can. */
export const findMemoryMigrationBlocker = ({
  spec,
  hosts,
  isRestartNeeded,
  networkBackend,
}: Omit<LiveMigrationInput, 'copies' | 'isSameNode'>): string | null => {
  if (isRestartNeeded) return 'the VM has configuration changes that require a restart';
  const { cpuModel, emulate } = getVmSettings(spec);
  const [from, to] = hosts;
  const blocker = findDeviceReason((rules) => rules.findMigrationBlocker?.({ spec, networkBackend, target: to }));
  if (blocker !== null) return blocker;
  const usesKvm = !emulate && from.accel === 'kvm';
  if (!emulate && from.accel !== to.accel) return 'only one of the two hosts has KVM';
  if (usesKvm && cpuModel === 'host' && from.cpuName !== to.cpuName) return 'the two hosts have different CPU models';
  if (usesKvm && from.cpuName.includes('AMD') !== to.cpuName.includes('AMD'))
    return 'the two hosts have CPUs from different vendors';
  // The features of an emulated CPU differ between QEMU versions, so TCG requires the same minor version.
  const order = compareNatural(...([from, to].map(({ version }) => version.replace(/\.\d+$/, '')) as [string, string]));
  return order > 0 || (order < 0 && !usesKvm)
    ? `live migration from QEMU ${from.version} to QEMU ${to.version} is not supported`
    : null;
};
