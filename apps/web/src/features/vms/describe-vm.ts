/**
 * Pure functions and tables that provide the dashboard's text about a VM: its state, and how it is protected if its
 * node fails.
 */

import type { Pool } from '@quorate/core/api/pools';
import type { Vm } from '@quorate/core/api/vms';
import { NEEDS_CONFIRMATION_TEXT } from '@quorate/core/storage/fencing';
import { POOL_TYPES } from '@quorate/core/storage/pool-types';
import type { VmState } from '@quorate/core/vms/vm';
import type { Tone } from '../../ui/tone';

type StateDisplay = {
  readonly label: string;
  readonly tone: Tone;
  /** For a state that needs the user's attention: what the state means and what to do. */
  readonly meaning?: string;
};

export const VM_STATE_DISPLAY: Readonly<Record<VmState, StateDisplay>> = {
  running: { label: 'running', tone: 'ok' },
  creating: { label: 'creating', tone: 'info' },
  starting: { label: 'starting', tone: 'info' },
  migrating: { label: 'migrating', tone: 'info' },
  paused: { label: 'paused', tone: 'info' },
  stopped: { label: 'stopped', tone: 'neutral' },
  'powered-off': { label: 'powered off', tone: 'neutral' },
  crashed: {
    label: 'crashed',
    tone: 'critical',
    meaning:
      "The VM's QEMU process exited unexpectedly. Start the VM again. Its disks are in the same state as after a power failure.",
  },
  panicked: {
    label: 'panicked',
    tone: 'critical',
    meaning: 'The guest kernel panicked. Check the console for the cause, then reset the VM.',
  },
  'out-of-space': {
    label: 'out of space',
    tone: 'critical',
    meaning:
      'The VM is paused because its storage pool is full. No data is lost. Free up space and resume the VM, or migrate the VM to another pool.',
  },
  'io-error': {
    label: 'disk error',
    tone: 'critical',
    meaning: 'The VM is paused because of a disk I/O error. Fix the storage, then resume the VM.',
  },
  stalled: {
    label: 'stalled',
    tone: 'critical',
    meaning:
      'The guest spends at least a fifth of its time waiting for its disks. It continues when the storage responds.',
  },
  unresponsive: {
    label: 'unresponsive',
    tone: 'warning',
    meaning: "The VM's QEMU process is running but not responding. If this continues, power off the VM.",
  },
  unknown: {
    label: 'unknown',
    tone: 'warning',
    meaning:
      'The VM may still be running. VMs keep running when the Quorate daemon on their host is stopped or unreachable.',
  },
  missing: {
    label: 'missing',
    tone: 'critical',
    meaning:
      'No host has this VM. It may have been deleted before a cluster restore. If its host is not listed, add that host. Otherwise, delete the VM.',
  },
};

/**
 * Explains what happens to a VM that was running when its node stopped responding.
 *
 * @param isHostDown - True while the check `HOST_DOWN` fails for the VM's host, by which incidents also call a VM down.
 */
export const describeUnreachableVm = (
  { ha, powerState }: Pick<Vm['spec'], 'ha' | 'powerState'>,
  isHostDown: boolean,
): string => {
  const restarts = ha && powerState !== 'stopped';
  if (isHostDown) return `The VM is down until ${restarts ? 'HA restarts it on another host' : 'its host returns'}.`;
  const outlook = restarts
    ? 'As soon as the VM can no longer run on its host, it is restarted on another host, if possible.'
    : 'VMs keep running if only the Quorate daemon on their host is stopped or unreachable.';
  return `The VM cannot be reached, and may be down. ${outlook}`;
};

/** Says what an outage does to an HA VM in this pool. `isSelfFencing` comes from the status of a running VM. */
export const describeFencing = (pool: Pool | undefined, isSelfFencing = false): string => {
  if (!pool?.spec.shared)
    return "High availability requires a shared storage pool, so that another host can access the VM's disks.";
  if (POOL_TYPES[pool.spec.type].capabilities.fencing === 'blocklist' && !isSelfFencing)
    return 'The VM keeps running without quorum, as long as its host reaches Ceph.';
  const wait =
    pool.status.fencing === 'confirmation' ? ` HA VMs in pool ${pool.metadata.name} ${NEEDS_CONFIRMATION_TEXT}.` : '';
  return `The VM is powered off if its host has no quorum for about 20 seconds.${wait}`;
};
