import type { MigrationMark } from '@quorate/core/vms/migration-calls';
import { describe, expect, it } from 'vitest';
import type { VmsDeps } from '../state/deps';
import { getMigrationVerdict } from './migration-verdict';

const { signal } = new AbortController();
const localVolume = (name: string) =>
  ({ pool: { name: 'local', type: 'dir', path: null }, name, format: 'qcow2' }) as const;
const OLD = localVolume('old');
const NEW = localVolume('new');
const mark: MigrationMark = { attempt: '00000001', role: 'source', peer: 'b', generation: 1, volumes: [OLD] };
const migrated = {
  spec: { id: 'vm', disks: [{ volume: NEW }], seed: null },
  node: 'b',
  lastMigration: { attempt: mark.attempt },
};

/** `peer` is the VM state that the target reports, or null if the target does not respond. */
type Scenario = {
  readonly record?: object;
  readonly peer: string | null;
  readonly isPeerRemoved?: true;
  readonly isDeleted?: true;
  readonly generation?: number;
  readonly role?: MigrationMark['role'];
};

const getVerdict = ({ record, peer, isPeerRemoved, isDeleted, generation = 1, role = 'source' }: Scenario) => {
  const deps = {
    generation,
    store: {
      read: async () => ({ find: () => (record ? [{ value: record }] : []), unreadable: () => [] }),
      operations: { listForVm: async () => [] },
      wasDeleted: async () => isDeleted ?? false,
    },
    links: {
      call: async () =>
        peer === null ? Promise.reject(new Error('node is unreachable')) : { vms: [{ id: 'vm', state: peer }] },
    },
    nodes: async () => (isPeerRemoved ? [] : [{ name: 'b' }]),
  };
  return getMigrationVerdict(deps as unknown as VmsDeps, { id: 'vm', mark: { ...mark, role }, node: 'a', signal });
};

it('finishes a migration between the pools of one node only if the restored record includes its commit', async () => {
  const record = { ...migrated, node: 'a' };
  const restored = { role: 'both', peer: null, generation: 2 } as const;
  expect(await getVerdict({ ...restored, record })).toEqual({ kind: 'keep', spec: migrated.spec });
  const earlier = { ...record, lastMigration: undefined };
  expect(await getVerdict({ ...restored, record: earlier })).toEqual({ kind: 'keep', spec: null });
});

describe('the verdict for the source of a migration', () => {
  const before = { spec: { ...migrated.spec, disks: [{ volume: OLD }] }, node: 'a' };
  it.each<[string, Scenario, object]>([
    [
      'keeps the disks until the target has taken over the VM',
      { record: migrated, peer: 'migrating' },
      { kind: 'reserved' },
    ],
    [
      'deletes the disks once the target has taken over',
      { record: migrated, peer: 'running' },
      { kind: 'remove', unused: [OLD] },
    ],
    [
      'keeps the VM stopped if the target node and the record were deleted',
      { peer: null, isPeerRemoved: true },
      { kind: 'keep', spec: null, isStale: true },
    ],
    ['deletes the disks if the VM was deleted', { peer: null, isDeleted: true }, { kind: 'remove', unused: [OLD] }],
    [
      'does not resume on the old disks if the VM has returned to this node',
      { record: { ...migrated, node: 'a' }, peer: null },
      { kind: 'keep', spec: migrated.spec, isStale: true },
    ],
    ['waits for the target after a restore', { record: before, peer: null, generation: 2 }, { kind: 'open' }],
    [
      'yields to a target that runs it, whatever a restored record says',
      { record: before, peer: 'running', generation: 2 },
      { kind: 'remove', unused: [] },
    ],
  ])('%s', async (_, scenario, verdict) => {
    expect(await getVerdict(scenario)).toEqual(verdict);
  });
});
