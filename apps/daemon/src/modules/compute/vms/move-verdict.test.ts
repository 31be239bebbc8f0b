import type { MoveMark } from '@quorate/core/compute/move-calls';
import { describe, expect, it } from 'vitest';
import type { VmsDeps } from './deps';
import { judge } from './move-verdict';

const { signal } = new AbortController();
const volumeOf = (name: string) =>
  ({ pool: { name: 'local', type: 'dir', path: null }, name, format: 'qcow2' }) as const;
const OLD = volumeOf('old');
const NEW = volumeOf('new');
const mark: MoveMark = { attempt: '00000001', role: 'source', peer: 'b', generation: 1, volumes: [OLD] };
const moved = {
  spec: { id: 'vm', disks: [{ volume: NEW }], seed: null },
  node: 'b',
  movedBy: { attempt: mark.attempt },
};

/** `peer`: what the target says of the machine; null: it does not answer. */
type World = {
  readonly row?: object;
  readonly peer: string | null;
  readonly isPeerRemoved?: true;
  readonly isDeleted?: true;
  readonly generation?: number;
};

const verdictIn = ({ row, peer, isPeerRemoved, isDeleted, generation = 1 }: World) => {
  const deps = {
    generation,
    store: {
      look: async () => ({ vms: row ? [{ value: row }] : [], unreadable: [] }),
      wasDeleted: async () => isDeleted ?? false,
    },
    links: {
      call: async () => (peer === null ? Promise.reject(new Error('away')) : { vms: [{ id: 'vm', state: peer }] }),
    },
    nodes: async () => (isPeerRemoved ? [] : [{ name: 'b' }]),
  };
  return judge(deps as unknown as VmsDeps, { id: 'vm', mark, node: 'a', signal });
};

describe('the source of a move', () => {
  const before = { spec: { ...moved.spec, disks: [{ volume: OLD }] }, node: 'a' };
  it.each<[string, World, object]>([
    [
      'keeps its disks while the target has not taken the machine up',
      { row: moved, peer: 'migrating' },
      { is: 'promised' },
    ],
    ['removes them when it has', { row: moved, peer: 'running' }, { is: 'elsewhere', unused: [OLD] }],
    [
      'keeps them, stopped, when the target was removed with the record',
      { peer: null, isPeerRemoved: true },
      { is: 'here', spec: null, isStale: true },
    ],
    ['removes them when the machine was deleted', { peer: null, isDeleted: true }, { is: 'elsewhere', unused: [OLD] }],
    [
      'does not go on on them when the machine has come back',
      { row: { ...moved, node: 'a' }, peer: null },
      { is: 'here', spec: moved.spec, isStale: true },
    ],
    ['waits for the target after a restore', { row: before, peer: null, generation: 2 }, { is: 'open' }],
    [
      'yields to a target that runs it, whatever a restored record says',
      { row: before, peer: 'running', generation: 2 },
      { is: 'elsewhere', unused: [] },
    ],
  ])('%s', async (_, world, verdict) => {
    expect(await verdictIn(world)).toEqual(verdict);
  });
});
