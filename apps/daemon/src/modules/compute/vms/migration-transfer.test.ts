// Tests how a migration treats nodes that run 0.3.2 (protocol version 1), with stubbed node calls.

import type { NodeLinks } from '@quorate/agent/client/links';
import { describe, expect, it } from 'vitest';
import { markNodes } from './migration-transfer';
import type { TaskContext } from './tasks';

const SIZE = 16 * 2 ** 20;
const PADDED = SIZE + 8_192;
const OLD = 1;
const NEW = 2;

type Scenario = {
  /** The protocol versions of the source and the target. */
  readonly protocols: readonly [number, number];
  /** The actual memory size of the source's process. */
  readonly size: number;
  readonly state?: string;
  readonly pausedByJobId?: string;
  readonly liveOnly?: boolean;
  readonly isRestartNeeded?: boolean;
  /** Why the target cannot open the KVM device. */
  readonly kvmProblem?: string;
};

/**
 * Marks a VM on two fake nodes that respond according to their protocol version. Returns the result and the inputs of
 * all calls.
 */
const mark = async ({
  protocols,
  size,
  state: initialState = 'running',
  pausedByJobId,
  liveOnly,
  isRestartNeeded = false,
  kvmProblem,
}: Scenario) => {
  const spec = { id: 'id', name: 'web', memoryBytes: SIZE, snapshots: [] };
  const inputs: Record<string, unknown> = {};
  let state = initialState;
  const respond = (node: string, name: string): unknown => {
    const status = { state, isRestartNeeded };
    if (name === 'vm.pause') state = 'paused';
    if (name === 'vm.specs')
      return {
        vms: [
          protocols[0] === OLD
            ? { spec: { ...spec, memoryBytes: size }, status }
            : { spec, status, processMemoryBytes: size },
        ],
      };
    const host = { accel: 'tcg', version: '7.2.22', processor: '' };
    if (name === 'move.host')
      return node === 'a' ? { ...host, protocol: protocols[0] } : { ...host, protocol: protocols[1], kvmProblem };
    return { isRunning: true, isPaused: state === 'paused', board: 'pc', pausesGuest: false };
  };
  const call = async ({ node, call: { name } }: { node: string; call: { name: string } }, input: unknown) => {
    inputs[name] = input;
    return respond(node, name);
  };
  const record = { spec, pausedByJobId };
  const recordPause = async () => void Object.assign(record, { pausedByJobId: 'job' });
  const deps = { links: { call } as unknown as NodeLinks, generation: 1, recordPause };
  const run = { id: 'job', log: () => undefined, progress: () => undefined, signal: new AbortController().signal };
  const task = {
    record,
    run,
    fenced: {},
    call: (nodeCall: { name: string }, input: unknown) => call({ node: 'a', call: nodeCall }, input),
  };
  const plan = { spec, copies: [{ disk: 0, from: {}, to: { pool: {} } }] };
  const result = await markNodes(
    deps,
    { from: 'a', to: 'b', pool: null, attempt: '', liveOnly, plan: plan as never },
    task as unknown as TaskContext,
  );
  return { ...result, inputs, record };
};

it('rejects a target that has lost its KVM device', async () => {
  await expect(mark({ protocols: [NEW, NEW], size: SIZE, kvmProblem: 'no /dev/kvm' })).rejects.toMatchObject({
    code: 'NODE_UNSCHEDULABLE',
    message: 'the target node cannot run VM web, because KVM is not available: no /dev/kvm',
  });
});

describe('a migration with a 0.3.2 node', () => {
  it('pauses a VM on a 0.3.2 source, records that, and has the target resume it', async () => {
    const { inputs, luggage, eventSuffix, record, memoryBytes } = await mark({ protocols: [OLD, NEW], size: SIZE });
    expect(Object.keys(inputs).slice(-2)).toEqual(['vm.pause', 'move.leave']);
    expect([luggage.isPaused, record.pausedByJobId, memoryBytes, eventSuffix]).toEqual([
      false,
      'job',
      SIZE,
      expect.stringContaining('paused while'),
    ]);
  });

  it.each([
    ['an earlier attempt', 'job', false],
    ['another job', 'other', true],
    ['a user', undefined, true],
  ])('resumes a paused VM only if this job paused it: %s', async (_, pausedByJobId, staysPaused) => {
    const { luggage } = await mark({
      protocols: [OLD, NEW],
      size: SIZE,
      state: 'paused',
      ...(pausedByJobId && { pausedByJobId }),
    });
    expect(luggage.isPaused).toBe(staysPaused);
  });

  it('gives a 0.3.2 target the actual memory size in the spec, and takes it from there on the way back', async () => {
    expect((await mark({ protocols: [NEW, OLD], size: PADDED })).inputs['move.expect']).toMatchObject({
      spec: { memoryBytes: PADDED },
    });
    const back = await mark({ protocols: [OLD, NEW], size: PADDED });
    expect(back).toMatchObject({
      memoryBytes: PADDED,
      eventSuffix: ' (live migration)',
      inputs: { 'move.expect': { spec: { memoryBytes: SIZE } } },
    });
  });

  it('is rejected for a VM that is paused because its pool is full', async () => {
    await expect(mark({ protocols: [NEW, OLD], size: PADDED, state: 'out-of-space' })).rejects.toThrow(
      'both nodes must run Quorate 0.4.0 or later',
    );
  });
});

describe('a live-only migration', () => {
  it('fails instead of restarting the VM', async () => {
    const scenario = { protocols: [NEW, NEW], size: SIZE, liveOnly: true } as const;
    expect(await mark(scenario)).toMatchObject({ eventSuffix: ' (live migration)' });
    await expect(mark({ ...scenario, isRestartNeeded: true })).rejects.toThrow('cannot be live-migrated');
  });
});
