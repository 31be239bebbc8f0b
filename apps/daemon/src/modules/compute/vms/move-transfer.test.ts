import type { NodeLinks } from '@quorate/agent/client/links';
import { describe, expect, it } from 'vitest';
import { markNodes } from './move-transfer';
import type { Working } from './tasks';

const SIZE = 16 * 2 ** 20;
const PADDED = SIZE + 8_192;
const OLD = 1;
const NEW = 2;

type Situation = {
  /** Of the source and the target. */
  readonly protocols: readonly [number, number];
  /** The actual size of the source's process. */
  readonly size: number;
  readonly state?: string;
  readonly pausedByJobId?: string;
};

/** Marks a VM on two nodes that answer as their protocol version does. Resolves to the result and the inputs of all calls. */
const mark = async ({ protocols, size, state: initialState = 'running', pausedByJobId }: Situation) => {
  const spec = { id: 'id', name: 'web', memoryBytes: SIZE, snapshots: [] };
  const inputs: Record<string, unknown> = {};
  let state = initialState;
  const answer = (node: string, name: string): unknown => {
    const status = { state, isRestartNeeded: false };
    if (name === 'vm.pause') state = 'paused';
    if (name === 'vm.specs')
      return {
        vms: [
          protocols[0] === OLD
            ? { spec: { ...spec, memoryBytes: size }, status }
            : { spec, status, processMemoryBytes: size },
        ],
      };
    if (name === 'move.host')
      return { accel: 'tcg', version: '7.2.22', processor: '', protocol: protocols[node === 'a' ? 0 : 1] };
    return { isRunning: true, isPaused: state === 'paused', board: 'pc', pausesGuest: false };
  };
  const call = async ({ node, call: { name } }: { node: string; call: { name: string } }, input: unknown) => {
    inputs[name] = input;
    return answer(node, name);
  };
  const row = { spec, pausedByJobId };
  const recordPause = async () => void Object.assign(row, { pausedByJobId: 'job' });
  const deps = { links: { call } as unknown as NodeLinks, generation: 1, recordPause };
  const run = { id: 'job', log: () => undefined, progress: () => undefined, signal: new AbortController().signal };
  const at = {
    row,
    run,
    fenced: {},
    call: (what: { name: string }, input: unknown) => call({ node: 'a', call: what }, input),
  };
  const plan = { spec, copies: [{ disk: 0, from: {}, to: { pool: {} } }] };
  const result = await markNodes(
    deps,
    { from: 'a', to: 'b', pool: null, attempt: '', plan: plan as never },
    at as unknown as Working,
  );
  return { ...result, inputs, row };
};

describe('a migration with a 0.3.2 node', () => {
  it('pauses a VM on a 0.3.2 source, records that, and has the target resume it', async () => {
    const { inputs, luggage, how, row, memoryBytes } = await mark({ protocols: [OLD, NEW], size: SIZE });
    expect(Object.keys(inputs).slice(-2)).toEqual(['vm.pause', 'move.leave']);
    expect([luggage.isPaused, row.pausedByJobId, memoryBytes, how]).toEqual([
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
      how: ' (live migration)',
      inputs: { 'move.expect': { spec: { memoryBytes: SIZE } } },
    });
  });

  it('is refused for a VM that a full pool has paused', async () => {
    await expect(mark({ protocols: [NEW, OLD], size: PADDED, state: 'out-of-space' })).rejects.toThrow(
      'both nodes must run Quorate 0.4.0 or later',
    );
  });
});
