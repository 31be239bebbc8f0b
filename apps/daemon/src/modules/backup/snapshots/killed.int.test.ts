// @module-tag extended
import { spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, readdir, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import type { EncodingWish } from '@quorate/core/backup/encoding';
import { ManifestSchema } from '@quorate/core/backup/manifest';
import { manifestNameOf, snapshotTimeOf } from '@quorate/core/backup/snapshot-name';
import { inspectStored } from '@quorate/etcd/stored-snapshot';
import { sourceOf } from '@quorate/etcd/testing/source-of';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { createClusterKey } from '@quorate/pki/cluster-key';
import { createSnapshotKeys } from '@quorate/pki/snapshot-keys';
import { build } from 'esbuild';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { removeLeftovers, removeSnapshot } from './snapshot-dir';

const clusterKey = createClusterKey();
const keys = createSnapshotKeys(async () => ({ current: clusterKey, former: [] }));
const ENCODED: EncodingWish = { compression: 'gzip', encryption: 'cluster-key' };
const here = dirname(fileURLToPath(import.meta.url));
let etcd: TestEtcd;
let dir: string;
let script: string;

const begin = async (address: string): Promise<void> => {
  etcd = await startTestEtcd({ address });
  const value = new Uint8Array(100_000).fill(7);
  for (let i = 0; i < 60; i += 1)
    await etcd.client.txn({ compares: [], then: [{ kind: 'put', key: `/quorate/v1/things/${i}`, value }] });
  dir = await mkdtemp(join(tmpdir(), 'quorate-backup-'));
  script = join(await mkdtemp(join(tmpdir(), 'quorate-script-')), 'snapshot-loop.mjs');
  const js = "import { createRequire } from 'node:module'; const require = createRequire(import.meta.url);";
  const entryPoints = [join(here, 'testing/snapshot-loop.ts')];
  await build({
    entryPoints,
    outfile: script,
    bundle: true,
    platform: 'node',
    format: 'esm',
    target: 'node20',
    banner: { js },
  });
};
const end = async (): Promise<void> => {
  await etcd.stop();
  await rm(dir, { recursive: true, force: true });
  await rm(dirname(script), { recursive: true, force: true });
};

/** Lets a process take snapshots, and kills it so many bytes into one of them. */
const killWithin = async (
  share: number,
  encoding: EncodingWish = { compression: 'none', encryption: 'none' },
): Promise<void> => {
  const child = spawn(process.execPath, [script], { stdio: ['pipe', 'pipe', 'inherit'] });
  try {
    child.stdin.end(`${JSON.stringify({ dir, encoding, key: clusterKey.text, source: sourceOf(etcd.flags) })}\n`);
    const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
    expect((await lines.next()).value).toBe('begins');
    const startedAt = performance.now();
    const first = (await lines.next()).value;
    expect(first).toMatch(/^quorate-/);
    // One takes as long as another, about: so this falls anywhere within the next one.
    await new Promise((resolve) => setTimeout(resolve, share * (performance.now() - startedAt)));
  } finally {
    child.kill('SIGKILL');
    if (child.exitCode === null && child.signalCode === null) await once(child, 'exit');
  }
};

const readManifest = async (name: string) =>
  ManifestSchema.parse(JSON.parse(await readFile(join(dir, manifestNameOf(name)), 'utf8')));
const isWhole = (bytes: Buffer): boolean =>
  createHash('sha256').update(bytes.subarray(0, -32)).digest().equals(bytes.subarray(-32));

/** Spread over the time that a snapshot takes, at other points in each run. */
const KILLS = 5;
const ENCODED_KILLS = 4;

describe('a process that is killed while it takes snapshots', () => {
  beforeAll(() => begin('127.0.81.5'));
  afterAll(() => end());

  it(`leaves whole files alone under their names, at any of ${KILLS} points`, { timeout: 120_000 }, async () => {
    let unfinished = 0;
    for (let kill = 0; kill < KILLS; kill += 1) {
      await killWithin((kill + Math.random()) / KILLS);
      const entries = await readdir(dir);
      unfinished += entries.filter((entry) => entry.endsWith('.tmp')).length;
      const names = entries.filter((entry) => snapshotTimeOf(entry) !== null);
      expect(names.length).toBeGreaterThan(0);
      for (const name of names) {
        const bytes = await readFile(join(dir, name));
        expect(isWhole(bytes), name).toBe(true);
        // The very last one may have been killed before it got its manifest; of one second, nobody knows which that was.
        if (entries.includes(manifestNameOf(name)))
          expect((await readManifest(name)).sha256).toBe(createHash('sha256').update(bytes).digest('hex'));
        else expect(snapshotTimeOf(name)).toBe(Math.max(...names.map((one) => snapshotTimeOf(one) ?? 0)));
        await removeSnapshot(dir, name);
      }
    }
    // Otherwise nothing was tried: most of the time of a snapshot its file is unfinished.
    expect(unfinished).toBeGreaterThan(0);

    await removeLeftovers(dir, { replica: 'n1', nowMs: Date.now() + 3_600_000 });
    expect(await readdir(dir)).toEqual([]);
  });

  it(`leaves whole files alone that are compressed and encrypted, at any of ${ENCODED_KILLS} points`, {
    timeout: 120_000,
  }, async () => {
    let unfinished = 0;
    for (let kill = 0; kill < ENCODED_KILLS; kill += 1) {
      await killWithin((kill + Math.random()) / ENCODED_KILLS, ENCODED);
      const entries = await readdir(dir);
      unfinished += entries.filter((entry) => entry.endsWith('.tmp')).length;
      const names = entries.filter((entry) => snapshotTimeOf(entry) !== null);
      expect(names.length).toBeGreaterThan(0);
      for (const name of names) {
        const found = await inspectStored(join(dir, name), keys, new AbortController().signal);
        expect(found, name).toMatchObject({ problem: null, encoding: { ...ENCODED, keyId: clusterKey.key.keyId } });
        if (entries.includes(manifestNameOf(name))) expect((await readManifest(name)).encoding).toEqual(found.encoding);
        await removeSnapshot(dir, name);
      }
    }
    expect(unfinished).toBeGreaterThan(0);

    await removeLeftovers(dir, { replica: 'n1', nowMs: Date.now() + 3_600_000 });
    expect(await readdir(dir)).toEqual([]);
  });
});
