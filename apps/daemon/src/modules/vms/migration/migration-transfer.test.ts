// Tests how a migration decides between a live transfer and a restart, with stubbed node calls.

import type { NodeLinks } from '@quorate/agent/client/links';
import { describe, expect, it } from 'vitest';
import type { CommittingTask } from '../state/task-handler';
import { markNodes } from './migration-transfer';

const SIZE = 16 * 2 ** 20;
const PROCESS = { machineType: 'pc-q35-7.2', memoryBytes: SIZE + 8_192 };

type Scenario = {
  readonly acceptedDowntime?: 'pause' | 'restart';
  readonly isRestartNeeded?: boolean;
  /** Why the target cannot open the KVM device. */
  readonly kvmProblem?: string;
};

/** Marks a running VM on two fake nodes. */
const mark = ({ acceptedDowntime, isRestartNeeded = false, kvmProblem }: Scenario) => {
  const spec = { id: 'id', name: 'web', memoryBytes: SIZE, snapshots: [] };
  const call = async ({ node, call: { name } }: { node: string; call: { name: string } }) => {
    if (name === 'vm.specs') return { vms: [{ spec, status: { state: 'running', isRestartNeeded } }] };
    const host = { accel: 'tcg', version: '7.2.22', cpuName: '', networkBackend: 'overlay' };
    if (name === 'migration.host') return node === 'a' ? host : { ...host, kvmProblem };
    return { isRunning: true, isPaused: false, process: PROCESS, pausesGuest: false };
  };
  const run = { id: 'job', log: () => undefined, progress: () => undefined, signal: new AbortController().signal };
  const plan = { spec, copies: [{ disk: 0, from: {}, to: { pool: {} } }] };
  return markNodes(
    { links: { call } as unknown as NodeLinks, generation: 1 },
    { from: 'a', to: 'b', pool: null, attempt: '', acceptedDowntime, plan: plan as never },
    { run, fenced: {}, commit: async () => undefined } as unknown as CommittingTask,
  );
};

it('rejects a target that has lost its KVM device', async () => {
  await expect(mark({ kvmProblem: 'no /dev/kvm' })).rejects.toMatchObject({
    code: 'NODE_UNSCHEDULABLE',
    message: 'the target host cannot run VM web, because KVM is not available: no /dev/kvm',
  });
});

describe('a migration that was planned without a restart', () => {
  it('fails instead of restarting the VM', async () => {
    expect(await mark({})).toMatchObject({
      eventSuffix: ' (live migration)',
      handover: { process: PROCESS },
    });
    await expect(mark({ isRestartNeeded: true })).rejects.toThrow('cannot be live-migrated');
    await expect(mark({ acceptedDowntime: 'pause', isRestartNeeded: true })).rejects.toThrow('requires a restart');
    await expect(mark({ acceptedDowntime: 'restart', isRestartNeeded: true })).resolves.toBeDefined();
  });
});
