import { ConfigSchema } from '@quorate/core/config/schema';
import type { NodeInfo } from '@quorate/core/nodes/node';
import { createFakeClock } from '@quorate/kit/testing/fake-clock';
import { describe, expect, it } from 'vitest';
import { waitForFirstNode } from './wait-for-local-node';

const { signal } = new AbortController();
const NODE = { name: 'n1', state: 'ready', isAlive: true, memoryBytes: 2 ** 30, qemuVersion: '7.2.0' } as NodeInfo;

const arrange = (enabled: boolean) => {
  const clock = createFakeClock();
  const nodes: NodeInfo[] = [];
  const deps = { clock, config: ConfigSchema.parse({ node: { enabled } }), nodes: async () => nodes };
  const outcome = waitForFirstNode(deps, signal).then(
    () => 'continued',
    (error: unknown) => error,
  );
  return { clock, nodes, outcome };
};

describe('creating a VM in a cluster without nodes', () => {
  it('does not wait on a replica that is not a node', async () => {
    expect(await arrange(false).outcome).toBe('continued');
  });

  it("continues when the replica's own node registers", async () => {
    const { clock, nodes, outcome } = arrange(true);
    await clock.advance(5_000);
    expect(clock.sleepers()).toBe(1);
    nodes.push(NODE);
    await clock.advance(1_000);
    expect(await outcome).toBe('continued');
  });

  it('reports that the node has not registered, instead of suggesting a setting that is already enabled', async () => {
    const { clock, outcome } = arrange(true);
    await clock.advance(31_000);
    expect(await outcome).toMatchObject({
      code: 'STARTING',
      message: expect.stringContaining('has not registered yet'),
    });
  });
});
