/**
 * One lost host loses no backup: what one replica has taken lies verified on the others, who list it and give it out when the host and its disk are gone.
 * When it is gone everywhere, it comes back from the object store.
 */
import { createHash } from 'node:crypto';
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { type Snapshot, SnapshotOutputSchema } from '@quorate/core/api/backups';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type ObjectStore, startObjectStore } from '../harness/object-store';
import { expectStatus } from '../harness/operator';
import type { Replica } from '../harness/replica';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { waitFor } from '../harness/wait-for';

/** In the configuration that all replicas share; each gets a directory of its own. */
const PLACEHOLDER = '/backups-of-this-replica';
/** A verification starts an etcd, and several may have to wait for their turn. */
const PROVEN_WITHIN_MS = 90_000;
const BUCKET = 'drill';

describe('backups of a host that is lost', () => {
  const present = useCluster('backup-copies', {
    count: 3,
    founders: 3,
    block: 83,
    story: true,
    // Copies are made of the file as it lies there; every replica proves that it can read it.
    config: {
      workers: {
        backup: { enabled: false, dir: PLACEHOLDER, copies: true, compression: 'gzip', encryption: 'cluster-key' },
      },
    },
  });
  let name: string;
  let objects: ObjectStore;
  const place = (): string => `s3:${BUCKET}@${new URL(String(objects.config.endpoint)).host}`;
  beforeAll(async () => {
    objects = await startObjectStore(BUCKET);
  });
  afterAll(() => objects.close());

  const dirOf = (replica: Replica): string => path.join(replica.dir, 'backups');
  const giveDirectory = (replica: Replica): void => {
    replica.ensureConfig();
    const own = `${JSON.stringify(dirOf(replica))}\n    s3: ${JSON.stringify(objects.config)}`;
    writeFileSync(
      replica.configFile,
      readFileSync(replica.configFile, 'utf8').replace(JSON.stringify(PLACEHOLDER), own),
    );
  };
  const shown = async (via: Replica): Promise<Snapshot> => {
    const answer = await via.call({ path: `/v1/backups/${name}`, token: present().adminToken() });
    return SnapshotOutputSchema.parse(expectStatus('showing the snapshot', answer, 200)).snapshot;
  };
  /** On disks. */
  const provenOn = ({ copies }: Snapshot): string[] =>
    copies
      .filter(({ replica, verification }) => replica !== place() && verification.state === 'verified')
      .map(({ replica }) => replica);
  const sha256 = (file: string): string => createHash('sha256').update(readFileSync(file)).digest('hex');

  it('lie verified on all replicas, soon after one has taken them', { timeout: 240_000 }, async () => {
    const cluster = present();
    for (const replica of cluster.replicas) giveDirectory(replica);
    const first = await cluster.found();
    expectSuccess('taking a snapshot', await first.quorate(['backup', 'create', '--replica', first.name, '--wait']));
    name = readdirSync(dirOf(first)).find((one) => one.endsWith('.db')) ?? '';
    const snapshot = await waitFor(
      async () => {
        const found = await shown(cluster.replica(2));
        return provenOn(found).length === 3 && found.copies.length === 4 ? found : undefined;
      },
      { timeoutMs: PROVEN_WITHIN_MS, everyMs: 500, what: 'three verified copies, and one in the object store' },
    );
    expect(snapshot.copies.map(({ replica, copiedFrom }) => [replica, copiedFrom === null])).toEqual([
      ...cluster.replicas.map((one) => [one.name, one === first]),
      [place(), false],
    ]);
    // One of the three has brought it there, with what is known of it.
    expect(objects.keys().map((key) => path.basename(key))).toEqual([
      name,
      `${name}.json`,
      expect.stringContaining(name),
    ]);
    expect(snapshot.encoding).toMatchObject({ compression: 'gzip', encryption: 'cluster-key' });
    expect(new Set(cluster.replicas.map((one) => sha256(path.join(dirOf(one), name))))).toEqual(
      new Set([snapshot.sha256]),
    );
  });

  it('are listed and given out by the others when it is gone with its disk', { timeout: 120_000 }, async () => {
    const cluster = present();
    const lost = cluster.replica(0);
    const second = cluster.replica(1);
    const third = cluster.replica(2);
    await lost.killAll();
    rmSync(dirOf(lost), { recursive: true });
    for (const via of [second, third]) {
      const snapshot = await waitFor(
        async () => {
          const found = await shown(via).catch(() => undefined);
          return found?.copies.find(({ replica }) => replica === lost.name)?.isReachable === false ? found : undefined;
        },
        { timeoutMs: 30_000, what: `${via.name} to see that the host is gone` },
      );
      expect([snapshot.state, provenOn(snapshot).filter((one) => one !== lost.name)]).toEqual([
        'verified',
        [second.name, third.name],
      ]);
      const to = path.join(cluster.dir, `from-${via.name}.db`);
      expectSuccess('the download', await via.quorate(['backup', 'download', name, '--to', to]));
      expect(sha256(to)).toBe(snapshot.sha256);
    }
  });

  it('come back to it from the others', { timeout: 180_000 }, async () => {
    const lost = present().replica(0);
    lost.start();
    await lost.waitReady();
    await waitFor(async () => provenOn(await shown(lost)).length === 3 && sha256(path.join(dirOf(lost), name)), {
      timeoutMs: PROVEN_WITHIN_MS,
      everyMs: 500,
      what: 'its copy to be back and verified',
    });
    expect((await shown(lost)).copies[0]).toMatchObject({
      replica: lost.name,
      copiedFrom: expect.stringMatching(/^quorate-[12]$/),
    });
  });

  it('come back from the object store when no host has them any more', { timeout: 180_000 }, async () => {
    const cluster = present();
    const first = cluster.replica(0);
    const second = cluster.replica(1);
    await Promise.all(cluster.replicas.map((one) => one.killAll()));
    for (const one of cluster.replicas) rmSync(dirOf(one), { recursive: true });
    for (const one of cluster.replicas) one.start();
    await Promise.all(cluster.replicas.map((one) => one.waitReady()));
    await waitFor(async () => (await shown(first)).copies.every(({ replica }) => replica === place()), {
      timeoutMs: 60_000,
      everyMs: 500,
      what: 'every replica to miss its file',
    });
    expectSuccess(
      'bringing it back',
      await second.quorate(['backup', 'fetch', name, '--replica', second.name, '--wait']),
    );
    await waitFor(async () => provenOn(await shown(first)).length === 3, {
      timeoutMs: PROVEN_WITHIN_MS,
      everyMs: 500,
      what: 'it to be on all three again',
    });
  });

  it('are deleted everywhere, by one that was away when it is back', { timeout: 180_000 }, async () => {
    const cluster = present();
    const first = cluster.replica(0);
    const second = cluster.replica(1);
    const third = cluster.replica(2);
    await third.killAll();
    await waitFor(
      async () => (await shown(first).catch(() => undefined))?.copies.some(({ isReachable }) => !isReachable),
      {
        timeoutMs: 30_000,
        what: 'it to be missed',
      },
    );
    expect((await first.quorate(['backup', 'delete', name, '--yes'])).code).not.toBe(0);
    expectSuccess('the deletion', await first.quorate(['backup', 'delete', name, '--yes', '--force']));
    third.start();
    await third.waitReady();
    await waitFor(
      async () => [first, second, third].every((one) => !readdirSync(dirOf(one)).some((file) => file.startsWith(name))),
      {
        timeoutMs: 30_000,
        what: 'the file to be gone on all replicas',
      },
    );
    await waitFor(async () => objects.keys().length === 0, {
      timeoutMs: 30_000,
      what: 'it to be gone from the object store',
    });
    await waitFor(
      async () => (await first.call({ path: `/v1/backups/${name}`, token: cluster.adminToken() })).status === 404,
      {
        timeoutMs: 10_000,
        what: 'it to be forgotten',
      },
    );
  });
});
