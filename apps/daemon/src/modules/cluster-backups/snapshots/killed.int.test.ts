// @module-tag extended
import { spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, readdir, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import type { EncodingOptions } from '@quorate/core/cluster-backups/snapshots/encoding';
import { ManifestSchema } from '@quorate/core/cluster-backups/snapshots/manifest';
import { manifestFileName, parseSnapshotTime } from '@quorate/core/cluster-backups/snapshots/snapshot-name';
import { inspectStoredSnapshot } from '@quorate/etcd/stored-snapshot';
import { toSnapshotSource } from '@quorate/etcd/testing/snapshot-source';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { createClusterKey } from '@quorate/pki/cluster-key';
import { createSnapshotKeys } from '@quorate/pki/snapshot-keys';
import { build } from 'esbuild';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { removeLeftovers, removeSnapshot } from './snapshot-dir';

const clusterKey = createClusterKey();
const keys = createSnapshotKeys(async () => ({ current: clusterKey, former: [] }));
const ENCODED: EncodingOptions = { compression: 'gzip', encryption: 'cluster-key' };
const testDir = dirname(fileURLToPath(import.meta.url));
let etcd: TestEtcd;
let dir: string;
let script: string;

const setUp = async (address: string): Promise<void> => {
  etcd = await startTestEtcd({ address });
  const value = new Uint8Array(100_000).fill(7);
  for (let i = 0; i < 60; i += 1)
    await etcd.client.txn({ compares: [], then: [{ kind: 'put', key: `/quorate/v1/things/${i}`, value }] });
  dir = await mkdtemp(join(tmpdir(), 'quorate-backup-'));
  script = join(await mkdtemp(join(tmpdir(), 'quorate-script-')), 'snapshot-loop.mjs');
  const js = "import { createRequire } from 'node:module'; const require = createRequire(import.meta.url);";
  const entryPoints = [join(testDir, 'testing/snapshot-loop.ts')];
  await build({
    entryPoints,
    outfile: script,
    bundle: true,
    platform: 'node',
    format: 'esm',
    target: 'node26',
    banner: { js },
  });
};
const tearDown = async (): Promise<void> => {
  await etcd.stop();
  await rm(dir, { recursive: true, force: true });
  await rm(dirname(script), { recursive: true, force: true });
};

/**
 * Starts a process that creates snapshots from a real etcd, and kills it after the given fraction of its second
 * snapshot.
 */
const killWithin = async (
  fraction: number,
  encoding: EncodingOptions = { compression: 'none', encryption: 'none' },
): Promise<void> => {
  const child = spawn(process.execPath, [script], { stdio: ['pipe', 'pipe', 'inherit'] });
  try {
    child.stdin.end(
      `${JSON.stringify({ dir, encoding, key: clusterKey.text, source: toSnapshotSource(etcd.flags) })}\n`,
    );
    const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
    expect((await lines.next()).value).toBe('begins');
    const startedAt = performance.now();
    const first = (await lines.next()).value;
    expect(first).toMatch(/^quorate-/);
    // Snapshots take about equally long, so the duration of the first one predicts that of the second.
    await new Promise((resolve) => setTimeout(resolve, fraction * (performance.now() - startedAt)));
  } finally {
    child.kill('SIGKILL');
    if (child.exitCode === null && child.signalCode === null) await once(child, 'exit');
  }
};

const readManifest = async (name: string) =>
  ManifestSchema.parse(JSON.parse(await readFile(join(dir, manifestFileName(name)), 'utf8')));
const hasValidFooter = (bytes: Buffer): boolean =>
  createHash('sha256').update(bytes.subarray(0, -32)).digest().equals(bytes.subarray(-32));

/** The number of kills. They are spread over the duration of a snapshot, with random offsets. */
const KILLS = 5;
const ENCODED_KILLS = 4;

describe('a process that is killed while it creates snapshots', () => {
  beforeAll(() => setUp('127.0.81.5'));
  afterAll(() => tearDown());

  it(`leaves only complete files under snapshot names, at ${KILLS} kill points`, { timeout: 120_000 }, async () => {
    let unfinished = 0;
    for (let kill = 0; kill < KILLS; kill += 1) {
      await killWithin((kill + Math.random()) / KILLS);
      const entries = await readdir(dir);
      unfinished += entries.filter((entry) => entry.endsWith('.tmp')).length;
      const names = entries.filter((entry) => parseSnapshotTime(entry) !== null);
      expect(names.length).toBeGreaterThan(0);
      for (const name of names) {
        const bytes = await readFile(join(dir, name));
        expect(hasValidFooter(bytes), name).toBe(true);
        // Only a snapshot from the latest second may lack its manifest, because the kill can occur between the two
        // writes.
        if (entries.includes(manifestFileName(name)))
          expect((await readManifest(name)).sha256).toBe(createHash('sha256').update(bytes).digest('hex'));
        else
          expect(parseSnapshotTime(name)).toBe(Math.max(...names.map((fileName) => parseSnapshotTime(fileName) ?? 0)));
        await removeSnapshot(dir, name);
      }
    }
    // At least one kill must have interrupted a write. Otherwise the test has checked nothing.
    expect(unfinished).toBeGreaterThan(0);

    await removeLeftovers(dir, { replica: 'n1', nowMs: Date.now() + 3_600_000 });
    expect(await readdir(dir)).toEqual([]);
  });

  it(`leaves only complete compressed and encrypted files, at ${ENCODED_KILLS} kill points`, {
    timeout: 120_000,
  }, async () => {
    let unfinished = 0;
    for (let kill = 0; kill < ENCODED_KILLS; kill += 1) {
      await killWithin((kill + Math.random()) / ENCODED_KILLS, ENCODED);
      const entries = await readdir(dir);
      unfinished += entries.filter((entry) => entry.endsWith('.tmp')).length;
      const names = entries.filter((entry) => parseSnapshotTime(entry) !== null);
      expect(names.length).toBeGreaterThan(0);
      for (const name of names) {
        const found = await inspectStoredSnapshot(join(dir, name), keys, new AbortController().signal);
        expect(found, name).toMatchObject({ problem: null, encoding: { ...ENCODED, keyId: clusterKey.key.keyId } });
        if (entries.includes(manifestFileName(name)))
          expect((await readManifest(name)).encoding).toEqual(found.encoding);
        await removeSnapshot(dir, name);
      }
    }
    expect(unfinished).toBeGreaterThan(0);

    await removeLeftovers(dir, { replica: 'n1', nowMs: Date.now() + 3_600_000 });
    expect(await readdir(dir)).toEqual([]);
  });
});
