import { ConfigSchema } from '@quorate/core/config/schema';
import { expect, it } from 'vitest';
import { requirePublishablePort } from './published-port';

it.each([
  [{ forwardPorts: '' }, 'host b does not allow'],
  [{}, 'another process on b'],
])('lets a single node with %j prevent publishing only if it is trusted', async (facts, message) => {
  const publish = (isTrusted: boolean) => {
    const ready = { isAlive: true, capabilities: ['overlay'] };
    const call = async ({ node }: { node: string }) => ({ port: node === 'b' ? null : 30_080 });
    const deps = {
      config: ConfigSchema.parse({}),
      clock: { sleep: async () => undefined },
      links: { call, statusTimeoutMs: () => 5_000 },
      nodes: [
        { ...ready, name: 'a', isReplica: true },
        { ...ready, ...facts, name: 'b', isTrusted },
      ],
    } as unknown as Parameters<typeof requirePublishablePort>[0];
    return requirePublishablePort(deps, 30_080, new AbortController().signal);
  };
  await expect(publish(false)).resolves.toBeUndefined();
  await expect(publish(true)).rejects.toThrow(message);
});
