/** Runs the client library through a relay that stops forwarding on its open connections, but accepts new ones. */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { createNodeClient } from '@quorate/client/node-client';
import { createQuorateClient } from '@quorate/client/quorate-client';
import { runWorker } from '@quorate/client/worker';
import { describe, expect, it } from 'vitest';
import { useRealApi } from '../../main/testing/real-api';
import type { AppRouter } from '../router';

const ADDRESS = '127.0.60.77';
/** This is less than the timeouts that would end a wait anyway. */
const POLL = { timeout: 20_000, interval: 100 };

const api = useRealApi(ADDRESS);
const getToken = () => api.as.admin.authorization.replace('Bearer ', '');

const startRelay = async () => {
  const pairs: (readonly [Socket, Socket])[] = [];
  const server = createServer((client) => {
    const replica = connect(8080, ADDRESS);
    pairs.push([client, replica]);
    for (const socket of [client, replica]) socket.on('error', () => undefined);
    client.pipe(replica).pipe(client);
  });
  await once(server.listen(0, ADDRESS), 'listening');
  return {
    url: `http://${ADDRESS}:${(server.address() as AddressInfo).port}`,
    silence: (what: 'everything' | 'responses'): void => {
      for (const [client, replica] of pairs)
        for (const socket of what === 'everything' ? [client, replica] : [replica]) socket.unpipe().resume();
    },
    [Symbol.dispose]: (): void => {
      server.close();
      for (const socket of pairs.flat()) socket.destroy();
    },
  };
};

describe.concurrent.for([
  { transport: 'websocket', create: createNodeClient<AppRouter> },
  { transport: 'http', create: createQuorateClient<AppRouter> },
])('a client whose $transport connections die silently', { timeout: 60_000 }, ({ transport, create }) => {
  const connectTo = (url: string) => create({ endpoints: [url], credentials: getToken(), learns: false });

  it('continues its worker, its wait and its watch without losing an attempt', async ({ expect }) => {
    using relay = await startRelay();
    const client = connectTo(relay.url);
    const direct = connectTo(api.url).api;
    const kind = `silent.${transport}`;
    const prefix = `${transport}/`;
    const stop = new AbortController();
    const attempts: number[] = [];
    const events: unknown[] = [];
    const kinds = { [kind]: (_payload: unknown, { attempt }: { attempt: number }) => void attempts.push(attempt) };
    const worker = runWorker({ client, name: transport, kinds, signal: stop.signal });
    client.api.kv.watch.subscribe({ prefix }, { signal: stop.signal, onData: (event) => events.push(event) });
    try {
      await direct.jobs.enqueue.mutate({ kind });
      await expect.poll(() => [attempts.length, events.length > 0], POLL).toEqual([1, true]);
      const { job } = await direct.jobs.enqueue.mutate({ kind, delay: '2s' });
      const waited = client.waitForJob(job.id, { timeoutMs: POLL.timeout });
      await client.api.cluster.status.query();

      relay.silence('everything');
      await direct.kv.put.mutate({ key: `${prefix}after`, value: '' });

      expect(await waited).toMatchObject({ id: job.id });
      expect(attempts).toEqual([1, 1]);
      await expect.poll(() => JSON.stringify(events), POLL).toContain(`${prefix}after`);
    } finally {
      stop.abort();
      await worker;
    }
  });

  it('applies a mutation once if only its response is lost', async () => {
    using relay = await startRelay();
    const { kv } = connectTo(relay.url).api;
    const key = `once-${transport}`;
    await kv.put.mutate({ key: `${key}-before`, value: '' });

    relay.silence('responses');
    // A second application would fail, because the key exists by then.
    const written = await kv.put.mutate(
      { key, value: 'x', ifVersion: 0 },
      { signal: AbortSignal.timeout(POLL.timeout) },
    );

    expect(await kv.get.query({ key })).toMatchObject(written);
  });
});
