// @module-tag extended
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { createSnapshotHasher } from './snapshot-hasher';
import { createSnapshotStream } from './snapshot-stream';
import { findEtcdTool } from './testing/etcd-binary';
import { toSnapshotSource } from './testing/snapshot-source';
import { startTestEtcd, type TestEtcd } from './testing/start-test-etcd';

const KEYS = 40;
const VALUE_BYTES = 300_000;
const neverAborted = new AbortController().signal;
let etcd: TestEtcd;

beforeAll(async () => {
  etcd = await startTestEtcd({ address: '127.0.81.7' });
  for (let i = 0; i < KEYS; i += 1) await put(`/k/${i}`, i);
});
afterAll(() => etcd.stop());

const put = (key: string, byte: number) =>
  etcd.client.txn({ compares: [], then: [{ kind: 'put', key, value: new Uint8Array(VALUE_BYTES).fill(byte) }] });

type ReadMode = 'through the call' | 'from the file';
/** Streams a snapshot over gRPC only or from the database file. Chunks are copied, because buffers are reused. */
async function* snapshot(mode: ReadMode, { signal = neverAborted, stalledMs = 5_000 } = {}): AsyncGenerator<Buffer> {
  const source = toSnapshotSource(etcd.flags);
  const hasher = createSnapshotHasher();
  for await (const chunk of createSnapshotStream(mode === 'from the file' ? source : { ...source, etcdDir: null }, {
    stalledMs,
  })(signal, hasher)) {
    yield Buffer.from(chunk);
  }
  expect(hasher.end().hasValidFooter).toBe(true);
}
const collect = async (chunks: AsyncIterable<Buffer>): Promise<Buffer> => {
  const received: Buffer[] = [];
  for await (const chunk of chunks) received.push(chunk);
  return Buffer.concat(received);
};

describe.each(['through the call', 'from the file'] as const)('a snapshot streamed %s', (mode) => {
  it('contains the full database followed by its hash', async () => {
    const bytes = await collect(snapshot(mode));
    expect(bytes.length).toBe(Number((await etcd.client.status()).dbSizeBytes) + 32);
    expect(createHash('sha256').update(bytes.subarray(0, -32)).digest()).toEqual(bytes.subarray(-32));
  });

  it('can be abandoned and started again', async () => {
    for (let round = 0; round < 3; round += 1) for await (const chunk of snapshot(mode)) if (chunk.length > 0) break;
    expect((await collect(snapshot(mode))).length).toBeGreaterThan(KEYS * VALUE_BYTES);
  });

  it('fails with the abort reason, at the start and midway', async () => {
    for (const abortAfterBytes of [1, 5_000_000]) {
      const stopping = new AbortController();
      let bytes = 0;
      const consume = async () => {
        for await (const chunk of snapshot(mode, { signal: stopping.signal })) {
          bytes += chunk.length;
          if (bytes >= abortAfterBytes) stopping.abort(new AppError('STOPPING', { message: 'enough' }));
        }
      };
      await expect(consume()).rejects.toMatchObject({ code: 'STOPPING' });
      await expect(consume()).rejects.toMatchObject({ code: 'STOPPING' });
    }
  });

  it('fails when etcd is frozen, before the first byte and midway', async () => {
    const consume = async (freezeAfter: number) => {
      let bytes = 0;
      if (freezeAfter === 0) process.kill(etcd.pid(), 'SIGSTOP');
      for await (const chunk of snapshot(mode, { stalledMs: 500 })) {
        bytes += chunk.length;
        if (bytes >= freezeAfter) process.kill(etcd.pid(), 'SIGSTOP');
      }
    };
    for (const freezeAfter of [0, 100_000]) {
      await expect(consume(freezeAfter)).rejects.toMatchObject({ code: 'ETCD_UNAVAILABLE' });
      process.kill(etcd.pid(), 'SIGCONT');
    }
  });

  it('does not mistake a slow consumer for a stalled etcd', async () => {
    // This is longer than etcd needs to send its next message on a busy host.
    const stalledMs = 2_000;
    let chunks = 0;
    for await (const _ of snapshot(mode, { stalledMs })) {
      if (chunks === 0) await new Promise((resolve) => setTimeout(resolve, stalledMs + 300));
      chunks += 1;
    }
    expect(chunks).toBeGreaterThan(1);
  });

  it('fails when etcd is killed midway or is not running', async () => {
    const consume = async (onFirst: () => void) => {
      let count = 0;
      for await (const _ of snapshot(mode)) if (count++ === 0) onFirst();
    };
    // Most of the snapshot has not been sent yet when etcd is killed.
    await expect(consume(() => etcd.kill())).rejects.toMatchObject({ code: 'ETCD_UNAVAILABLE' });
    await expect(consume(() => undefined)).rejects.toMatchObject({ code: 'ETCD_UNAVAILABLE' });
    await etcd.restart();
    await expect(consume(() => undefined)).resolves.toBeUndefined();
  });
});

describe('a snapshot read from the database file', () => {
  /**
   * Returns etcdutl's summary of a snapshot: the hash of all keys and values, the revision, the key count and the size.
   */
  const snapshotStatus = (bytes: Buffer): unknown => {
    const file = join(etcd.flags.dataDir, '..', 'snapshot.db');
    writeFileSync(file, bytes);
    return JSON.parse(
      execFileSync(findEtcdTool('etcdutl'), ['snapshot', 'status', file, '-w', 'json'], { encoding: 'utf8', env: {} }),
    );
  };

  it('stays consistent while keys are overwritten and compacted', async () => {
    const before = await collect(snapshot('through the call'));
    const overwrite = async (byte: number) => {
      // Overwrite only some keys, because freed pages are not reused during the snapshot and count toward the quota.
      for (let i = 0; i < KEYS; i += 4) await put(`/k/${i}`, byte);
      await etcd.client.compact((await etcd.client.status()).revision);
    };
    const received: Buffer[] = [];
    let rounds = 0;
    for await (const chunk of snapshot('from the file')) {
      received.push(chunk);
      // Later rounds would reuse the pages that earlier rounds free. The first, smaller chunks arrive over gRPC.
      while (chunk.length > VALUE_BYTES && rounds < 6) await overwrite(100 + rounds++);
    }
    expect(rounds).toBe(6);
    expect(snapshotStatus(Buffer.concat(received))).toEqual(snapshotStatus(before));
    expect(snapshotStatus(await collect(snapshot('from the file')))).not.toEqual(snapshotStatus(before));
  });
});
