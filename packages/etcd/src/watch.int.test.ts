// Tests watches against a real etcd. A TCP proxy breaks connections at chosen byte offsets.

import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { EtcdClient, WatchBatch, WatchEvent } from './api';
import { bytes, text } from './testing/bytes';
import { etcdctl } from './testing/etcdctl';
import { startTestEtcd, type TestEtcd } from './testing/start-test-etcd';
import { startTcpProxy, type TcpProxy } from './testing/tcp-proxy';

let etcd: TestEtcd;
let proxy: TcpProxy;
let client: EtcdClient;
let behindProxy: EtcdClient;
beforeAll(async () => {
  etcd = await startTestEtcd({ address: '127.0.21.5' });
  proxy = await startTcpProxy(etcd.flags.clientUrl, '127.0.21.6');
  client = etcd.client;
  behindProxy = etcd.connect(proxy.url);
}, 30_000);
afterAll(async () => {
  behindProxy?.close();
  await proxy?.close();
  await etcd?.stop();
});

const write = (key: string, value: string) =>
  client.txn({ compares: [], then: [{ kind: 'put', key, value: bytes(value) }] });
const writeUntilDone = async (key: string, value: string) => {
  await expect
    .poll(
      () =>
        write(key, value).then(
          () => true,
          () => false,
        ),
      { timeout: 10_000, interval: 10 },
    )
    .toBe(true);
};

type Collected = {
  readonly batches: WatchBatch[];
  readonly events: () => WatchEvent[];
  readonly stop: () => void;
  readonly done: Promise<void>;
};

/** Starts a watch in the background and collects its batches. `done` rejects if the watch throws. */
const collect = (watchClient: EtcdClient, prefix: string, fromRevision?: bigint): Collected => {
  const abort = new AbortController();
  const batches: WatchBatch[] = [];
  const run = async () => {
    for await (const batch of watchClient.watch({
      prefix,
      signal: abort.signal,
      ...(fromRevision === undefined ? {} : { fromRevision }),
    }))
      batches.push(batch);
  };
  return { batches, events: () => batches.flatMap((batch) => batch.events), stop: () => abort.abort(), done: run() };
};

const values = (events: readonly WatchEvent[]) => events.map((event) => text(event.kv.value));

describe('a watch', () => {
  it('yields only the puts and deletes under its prefix, in order', async () => {
    const { revision } = await write('order/before', 'x');
    const collected = collect(client, 'order/', revision + 1n);
    await client.txn({
      compares: [],
      then: [
        { kind: 'put', key: 'order/a', value: bytes('1') },
        { kind: 'put', key: 'order/b', value: bytes('2') },
      ],
    });
    await write('other/c', '3');
    const last = await client.txn({ compares: [], then: [{ kind: 'delete', key: 'order/a' }] });
    await expect.poll(() => collected.events().length).toBe(3);
    expect(collected.events().map((event) => [event.kind, event.kv.key])).toEqual([
      ['put', 'order/a'],
      ['put', 'order/b'],
      ['delete', 'order/a'],
    ]);
    expect(collected.events()[0]?.kv.modRevision).toBe(collected.events()[1]?.kv.modRevision);
    expect(collected.events()[2]?.kv.modRevision).toBe(last.revision);
    collected.stop();
    await collected.done;
  });

  it('starts at the current revision by default', async () => {
    await write('now/old', 'old');
    const collected = collect(client, 'now/');
    await expect.poll(async () => (await writeAndCount(collected)) > 0).toBe(true);
    expect(values(collected.events())).not.toContain('old');
    collected.stop();
    await collected.done;
  });
  const writeAndCount = async (collected: Collected) => {
    await write('now/new', 'new');
    return collected.events().length;
  };

  it('ends without an error when its signal aborts while it is idle', async () => {
    const collected = collect(client, 'idle/');
    collected.stop();
    await expect(collected.done).resolves.toBeUndefined();
    expect(collected.batches).toEqual([]);
  });

  it('closes its stream when the consumer exits the loop', async () => {
    const { revision } = await write('leave/a', '1');
    for await (const batch of client.watch({
      prefix: 'leave/',
      fromRevision: revision,
      signal: new AbortController().signal,
    })) {
      expect(batch.events).toHaveLength(1);
      break;
    }
    expect((await client.get('leave/a'))?.modRevision).toBe(revision);
  });
});

describe('a watch over broken connections', () => {
  const count = 3_000;
  /** The value of each write, by revision. */
  const history = new Map<bigint, string>();
  beforeAll(async () => {
    for (let at = 0; at < count; at += 100)
      await Promise.all(
        Array.from({ length: 100 }, async (_, index) => {
          const value = String(at + index).padEnd(100);
          history.set((await write(`history/${at + index}`, value)).revision, value);
        }),
      );
  });
  const expected = () => [...history].sort(([a], [b]) => Number(a - b));

  it.each([
    ['right after the stream was opened', [1_700], 2],
    // The amount of data that is read before each disconnect depends on timing, so not all five disconnects may happen.
    ['again and again during the catch-up', [5_000, 160_000, 60_000, 200_000, 5_000], 3],
  ])(
    'delivers each event exactly once when connections break %s',
    async (_when, byteLimits, connections) => {
      const before = proxy.connections();
      proxy.cut();
      proxy.dropConnectionsAfter(byteLimits);
      const collected = collect(behindProxy, 'history/', expected()[0]?.[0]);
      await expect.poll(() => collected.events().length, { timeout: 15_000 }).toBeGreaterThanOrEqual(count);
      expect(collected.events().map((event) => [event.kv.modRevision, text(event.kv.value)])).toEqual(expected());
      expect(proxy.connections() - before).toBeGreaterThanOrEqual(connections);
      collected.stop();
      await collected.done;
    },
    20_000,
  );

  it('delivers each event exactly once when the connection breaks within a fragmented response', async () => {
    const large = 'x'.repeat(200_000);
    const { revision } = await write('large/0', `0${large}`);
    for (let index = 1; index < 20; index += 1) await write(`large/${index}`, `${index}${large}`);
    proxy.cut();
    proxy.dropConnectionsAfter([2_000_000, 2_500_000]);
    const collected = collect(behindProxy, 'large/', revision);
    await expect.poll(() => collected.events().length, { timeout: 15_000 }).toBeGreaterThanOrEqual(20);
    expect(collected.events().map((event) => event.kv.key)).toEqual(
      Array.from({ length: 20 }, (_, index) => `large/${index}`),
    );
    collected.stop();
    await collected.done;
  }, 20_000);

  it('delivers each event exactly once across etcd restarts', async () => {
    const { revision } = await write('killed/0', '0');
    const collected = collect(client, 'killed/', revision);
    for (let round = 1; round <= 3; round += 1) {
      await writeUntilDone(`killed/${round}`, `${round}a`);
      etcd.kill();
      await etcd.restart();
      await writeUntilDone(`killed/${round}`, `${round}b`);
    }
    await writeUntilDone('killed/end', 'end');
    await expect.poll(() => values(collected.events()).at(-1), { timeout: 10_000 }).toBe('end');
    const revisions = collected.events().map((event) => event.kv.modRevision);
    const history = await changesSince(revision);
    expect(revisions).toEqual(history);
    collected.stop();
    await collected.done;
  }, 40_000);
  /** Every write in this test changes one key under the prefix, so the revisions are consecutive. */
  const changesSince = async (revision: bigint) => {
    const { revision: now } = await client.range({ prefix: 'killed/' });
    return Array.from({ length: Number(now - revision) + 1 }, (_, index) => revision + BigInt(index));
  };
});

describe('a watch on compacted history', () => {
  it('throws TIMEOUT with the compaction revision', async () => {
    const { revision } = await write('compacted/a', '1');
    const now = (await write('compacted/a', '2')).revision;
    etcdctl(etcd.flags, 'compact', String(now));
    const collected = collect(client, 'compacted/', revision);
    await expect(collected.done).rejects.toMatchObject({
      code: 'TIMEOUT',
      data: { etcd: 'compacted', compactRevision: String(now) },
    });
  });

  it('works if it starts after the compaction revision', async () => {
    const { revision } = await write('compacted/b', '1');
    etcdctl(etcd.flags, 'compact', String(revision));
    const collected = collect(client, 'compacted/', revision + 1n);
    await write('compacted/b', '2');
    await expect.poll(() => values(collected.events())).toEqual(['2']);
    collected.stop();
    await collected.done;
  });
});
