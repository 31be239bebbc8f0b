// @module-tag extended
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { createFooterSum } from './footer-sum';
import { createSnapshotStream } from './snapshot-stream';
import { findEtcdTool } from './testing/etcd-binary';
import { sourceOf } from './testing/source-of';
import { startTestEtcd, type TestEtcd } from './testing/start-test-etcd';

const KEYS = 40;
const VALUE_BYTES = 300_000;
const never = new AbortController().signal;
let etcd: TestEtcd;

beforeAll(async () => {
  etcd = await startTestEtcd({ address: '127.0.81.7' });
  for (let i = 0; i < KEYS; i += 1) await put(`/k/${i}`, i);
});
afterAll(() => etcd.stop());

const put = (key: string, byte: number) =>
  etcd.client.txn({ compares: [], then: [{ kind: 'put', key, value: new Uint8Array(VALUE_BYTES).fill(byte) }] });

type Way = 'through the call' | 'from the file';
/** Chunks are copied: a buffer may be filled again. */
async function* snapshot(way: Way, { signal = never, stalledMs = 5_000 } = {}): AsyncGenerator<Buffer> {
  const source = sourceOf(etcd.flags);
  const sum = createFooterSum();
  for await (const chunk of createSnapshotStream(way === 'from the file' ? source : { ...source, etcdDir: null }, {
    stalledMs,
  })(signal, sum)) {
    yield Buffer.from(chunk);
  }
  expect(sum.end().isWhole).toBe(true);
}
const all = async (chunks: AsyncIterable<Buffer>): Promise<Buffer> => {
  const read: Buffer[] = [];
  for await (const chunk of chunks) read.push(chunk);
  return Buffer.concat(read);
};

describe.each(['through the call', 'from the file'] as const)('the stream of a snapshot, %s', (way) => {
  it('is the whole database with the hash of it at the end', async () => {
    const bytes = await all(snapshot(way));
    expect(bytes.length).toBe(Number((await etcd.client.status()).dbSizeBytes) + 32);
    expect(createHash('sha256').update(bytes.subarray(0, -32)).digest()).toEqual(bytes.subarray(-32));
  });

  it('may be left in the middle, and begun again', async () => {
    for (let round = 0; round < 3; round += 1) for await (const chunk of snapshot(way)) if (chunk.length > 0) break;
    expect((await all(snapshot(way))).length).toBeGreaterThan(KEYS * VALUE_BYTES);
  });

  it('ends with the reason of its signal, at its beginning and in the middle', async () => {
    for (const enough of [1, 5_000_000]) {
      const stopping = new AbortController();
      let bytes = 0;
      const reading = async () => {
        for await (const chunk of snapshot(way, { signal: stopping.signal })) {
          bytes += chunk.length;
          if (bytes >= enough) stopping.abort(new AppError('STOPPING', { message: 'enough' }));
        }
      };
      await expect(reading()).rejects.toMatchObject({ code: 'STOPPING' });
      await expect(reading()).rejects.toMatchObject({ code: 'STOPPING' });
    }
  });

  it('fails when etcd is frozen, before the first byte and in the middle', async () => {
    const reading = async (freezeAfter: number) => {
      let bytes = 0;
      if (freezeAfter === 0) process.kill(etcd.pid(), 'SIGSTOP');
      for await (const chunk of snapshot(way, { stalledMs: 500 })) {
        bytes += chunk.length;
        if (bytes >= freezeAfter) process.kill(etcd.pid(), 'SIGSTOP');
      }
    };
    for (const freezeAfter of [0, 100_000]) {
      await expect(reading(freezeAfter)).rejects.toMatchObject({ code: 'ETCD_UNAVAILABLE' });
      process.kill(etcd.pid(), 'SIGCONT');
    }
  });

  it('does not take a reader that is slow for an etcd that is', async () => {
    // More than etcd needs for its next part on a busy machine.
    const stalledMs = 2_000;
    let chunks = 0;
    for await (const _ of snapshot(way, { stalledMs })) {
      if (chunks === 0) await new Promise((resolve) => setTimeout(resolve, stalledMs + 300));
      chunks += 1;
    }
    expect(chunks).toBeGreaterThan(1);
  });

  it('fails when etcd dies in the middle, and when there is none', async () => {
    const reading = async (onFirst: () => void) => {
      let count = 0;
      for await (const _ of snapshot(way)) if (count++ === 0) onFirst();
    };
    // Most of it is still to come when etcd is gone.
    await expect(reading(() => etcd.kill())).rejects.toMatchObject({ code: 'ETCD_UNAVAILABLE' });
    await expect(reading(() => undefined)).rejects.toMatchObject({ code: 'ETCD_UNAVAILABLE' });
    await etcd.restart();
    await expect(reading(() => undefined)).resolves.toBeUndefined();
  });
});

describe('a snapshot from the file', () => {
  /** What upstream's tool finds in it: a hash over every key and value, revision, keys, size. */
  const statusOf = (bytes: Buffer): unknown => {
    const file = join(etcd.flags.dataDir, '..', 'snapshot.db');
    writeFileSync(file, bytes);
    return JSON.parse(
      execFileSync(findEtcdTool('etcdutl'), ['snapshot', 'status', file, '-w', 'json'], { encoding: 'utf8', env: {} }),
    );
  };

  it('is that of its beginning, although everything is overwritten and compacted meanwhile', async () => {
    const before = await all(snapshot('through the call'));
    const overwrite = async (byte: number) => {
      // Few enough of them: what is freed stays taken while the snapshot is read, and counts for the quota.
      for (let i = 0; i < KEYS; i += 4) await put(`/k/${i}`, byte);
      await etcd.client.compact((await etcd.client.status()).revision);
    };
    const read: Buffer[] = [];
    let rounds = 0;
    for await (const chunk of snapshot('from the file')) {
      read.push(chunk);
      // Pages that one round frees are what the later ones write to. The first chunks, smaller ones, come through the call.
      while (chunk.length > VALUE_BYTES && rounds < 6) await overwrite(100 + rounds++);
    }
    expect(rounds).toBe(6);
    expect(statusOf(Buffer.concat(read))).toEqual(statusOf(before));
    expect(statusOf(await all(snapshot('from the file')))).not.toEqual(statusOf(before));
  });
});
