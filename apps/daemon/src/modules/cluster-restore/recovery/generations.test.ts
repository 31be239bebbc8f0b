// Tests which generations a fenced replica reports, and what cancels a report. The monitors call each other directly.

import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { GenerationQuerySchema } from '@quorate/core/cluster-restore/recovery/generation';
import type { RestorePhase } from '@quorate/core/cluster-restore/restore/operation';
import { isAppError } from '@quorate/core/errors/app-error';
import { ORIGINAL_CLUSTER } from '@quorate/core/suspension/lineage';
import { silentLogger } from '@quorate/kit/logger';
import { expect, it, onTestFinished, vi } from 'vitest';
import { createLocalStateFile } from '../../cluster/suspension/local-state';
import { dismissNewerGeneration } from './generation-evidence';
import { createGenerationMonitor, type GenerationMonitor } from './generations';

const CLUSTER_ID = '0123456789abcdef';
const RESTORED_AT_MS = Date.now() - 60_000;
const REPORT = { holder: 'restored', generation: 2, sinceMs: RESTORED_AT_MS, issuedAtMs: RESTORED_AT_MS };
/** Another generation with the same number, which started after the old replicas had lost their quorum. */
const LATER = { ...REPORT, holder: 'later', sinceMs: RESTORED_AT_MS + 30_000, issuedAtMs: RESTORED_AT_MS + 30_000 };

type ReplicaOptions = {
  readonly dataDir?: string;
  readonly generation?: number;
  readonly sinceMs?: number;
  readonly role?: 'voter' | 'standby';
  /** The replica's phase in the restore to generation 2. */
  readonly phase?: RestorePhase;
  readonly hasQuorum?: boolean;
  readonly isSuspended?: boolean;
  /** True if the replica has not read the suspension record from etcd yet. */
  readonly isStarting?: boolean;
  readonly peers?: Readonly<Record<string, GenerationMonitor>>;
  /** The replicas that this replica can reach, but that are not members of its cluster. */
  readonly others?: Readonly<Record<string, GenerationMonitor>>;
};

/** Creates a data directory. With `hadQuorum`, its replica had quorum when the restore started. */
const createDataDir = async ({ hadQuorum = false } = {}): Promise<string> => {
  const dataDir = await mkdtemp(join(tmpdir(), 'quorate-generations-'));
  onTestFinished(() => rm(dataDir, { recursive: true, force: true, maxRetries: 5 }));
  const spans = hadQuorum ? [{ fromMs: 0, toMs: RESTORED_AT_MS + 10_000 }] : [];
  const history = { v: 1, clusterId: CLUSTER_ID, generation: 1, spans, outlived: [] };
  await writeFile(join(dataDir, 'quorum-history.json'), JSON.stringify(history));
  return dataDir;
};

const createReplica = async (options: ReplicaOptions = {}) => {
  const { generation = 1, sinceMs = null, role = 'voter', phase, hasQuorum = false, peers = {} } = options;
  const dataDir = options.dataDir ?? (await createDataDir());
  const stopping = new AbortController();
  onTestFinished(() => stopping.abort());
  const status = { members: [], servedBy: { role }, quorum: { hasQuorum }, leaderId: '1' };
  const call = async ({ url, path }: { readonly url: string; readonly path: string }) => {
    const query = GenerationQuerySchema.parse(Object.fromEntries(new URLSearchParams(path.split('?')[1])));
    return (peers[url] ?? options.others?.[url])?.describe({ ...query, name: 'caller', generation });
  };
  const operation = { toGeneration: 2, startedAtMs: RESTORED_AT_MS };
  const monitor = await createGenerationMonitor({
    access: { blockCredentials: () => () => undefined },
    cachedMembers: [{ name: 'self', role, replicaUrl: null }],
    client: () => ({ call }),
    clusterId: CLUSTER_ID,
    gate: { isOpen: () => !options.isSuspended && !options.isStarting, isKnown: () => !options.isStarting },
    generation,
    generationSinceMs: sinceMs,
    isEtcdRunning: () => true,
    isMember: async () => true,
    journal: { current: () => (phase === undefined ? null : { phase, operation }) },
    logger: silentLogger,
    observer: { feed: { get: () => status, watch: () => [status] }, members: () => [], rebuildStatus: () => undefined },
    otherReplicaUrls: () => Object.keys(peers),
    paths: { dataDir },
    revokedCertificates: { list: () => null },
    self: () => ({ name: 'self', replicaUrl: 'self' }),
    signal: stopping.signal,
    suspension: { record: () => null },
  } as unknown as Parameters<typeof createGenerationMonitor>[0]);
  if (hasQuorum) {
    monitor.untilFenced().catch(() => undefined);
    await expect.poll(() => monitor.describe({ name: 'caller', generation, isCompeting: false }).hasQuorum).toBe(true);
  }
  return { ...monitor, check: () => monitor.assertNotFenced(stopping.signal) };
};

/** Fences a replica that reaches both `other` and a restored replica in the given phase. */
const fenceNextTo = async (other: GenerationMonitor, phase: RestorePhase, options?: ReplicaOptions): Promise<void> => {
  const restored = await createReplica({ generation: 2, sinceMs: RESTORED_AT_MS, phase });
  const fenced = await createReplica({ ...options, peers: { restored, other } });
  await expect(fenced.check()).rejects.toMatchObject({ code: 'GENERATION_FENCED' });
  expect(restored.reportedGeneration()).toBeNull();
};

it('reports a finished restore to the other old replicas', async () => {
  const other = await createReplica();
  await fenceNextTo(other, 'done');
  expect(other.reportedGeneration()).toEqual({ holder: 'restored', newerGeneration: 2, isBlocking: true });
});

it.each(['switched', 'failed', 'returning'] as const)('does not report a restore in the phase %s', async (phase) => {
  const other = await createReplica();
  await fenceNextTo(other, phase);
  expect(other.reportedGeneration()).toBeNull();
});

it('blocks a standby that was left out, although it had quorum when the restore started', async () => {
  const other = await createReplica({ role: 'standby', dataDir: await createDataDir({ hadQuorum: true }) });
  await fenceNextTo(other, 'done', { role: 'standby', dataDir: await createDataDir({ hadQuorum: true }) });
  expect(other.reportedGeneration()).toMatchObject({ isBlocking: true });
});

it('does not block a voter that kept running next to a restored copy', async () => {
  const other = await createReplica({ dataDir: await createDataDir({ hadQuorum: true }) });
  await fenceNextTo(other, 'done');
  expect(other.reportedGeneration()).toMatchObject({ isBlocking: false });
});

it('cancels the report of a restore only if a majority has rolled it back', async () => {
  const standby = await createReplica({ role: 'standby' });
  await fenceNextTo(standby, 'done');
  const minority = await createReplica({ phase: 'aborted', peers: { standby } });
  await minority.check();
  await minority.check();
  expect(standby.reportedGeneration()).not.toBeNull();
  const majority = await createReplica({ phase: 'aborted', hasQuorum: true, peers: { standby } });
  await majority.check();
  await majority.check();
  expect([majority.reportedGeneration(), standby.reportedGeneration()]).toEqual([null, null]);
});

it('keeps the report of a later restore that has the number of an aborted one', async () => {
  const replica = await createReplica({ phase: 'aborted', hasQuorum: true });
  replica.reportNewerGeneration(LATER);
  await replica.check();
  expect(replica.reportedGeneration()).toMatchObject({ isBlocking: true });
});

it.each([1, 2, 3])('drops the report after joining generation %i, which started later', async (generation) => {
  const dataDir = await createDataDir();
  const other = await createReplica();
  await fenceNextTo(other, 'done');
  await (await createReplica({ dataDir, peers: { other } })).check();
  expect((await createReplica({ dataDir })).reportedGeneration()).not.toBeNull();
  const rejoined = await createReplica({ dataDir, generation, sinceMs: RESTORED_AT_MS + 1, peers: { other } });
  await rejoined.check();
  expect(rejoined.reportedGeneration()).toBeNull();
});

it('does not report a suspended copy', async () => {
  const other = await createReplica();
  const copy = await createReplica({ generation: 2, sinceMs: RESTORED_AT_MS, isSuspended: true });
  await expect((await createReplica({ peers: { copy, other } })).check()).rejects.toThrow();
  expect(other.reportedGeneration()).toBeNull();
});

it('reports a replica that is still starting only if its cluster was not suspended before', async () => {
  const other = await createReplica();
  const options = { dataDir: await createDataDir(), generation: 2, sinceMs: RESTORED_AT_MS, isStarting: true };
  const fence = async () => {
    const restored = await createReplica(options);
    await expect((await createReplica({ peers: { restored, other } })).check()).rejects.toThrow();
  };
  await fence();
  expect(other.reportedGeneration()).toBeNull();
  await createLocalStateFile(options.dataDir, CLUSTER_ID, silentLogger).update({ row: ORIGINAL_CLUSTER });
  await fence();
  expect(other.reportedGeneration()).toMatchObject({ isBlocking: true });
});

it('ignores a dismissed generation, but not a later one with the same number', async () => {
  const dataDir = await createDataDir();
  const other = await createReplica();
  other.reportNewerGeneration(REPORT);
  await (await createReplica({ dataDir, peers: { other } })).check();
  expect(await dismissNewerGeneration(dataDir)).toBe(2);
  await (await createReplica({ dataDir, peers: { other } })).check();
  other.reportNewerGeneration({ ...REPORT, issuedAtMs: LATER.issuedAtMs });
  expect(other.reportedGeneration()).toBeNull();
  other.reportNewerGeneration(LATER);
  expect(other.reportedGeneration()).toEqual({ holder: 'later', newerGeneration: 2, isBlocking: true });
});

it('blocks for a generation that has the number of a copy that it has outlived', async () => {
  const copy = await createReplica({ generation: 2, sinceMs: RESTORED_AT_MS });
  const replica = await createReplica({ dataDir: await createDataDir({ hadQuorum: true }), peers: { copy } });
  expect((await replica.check()).competingReplica).not.toBeNull();
  replica.reportNewerGeneration({ ...REPORT, issuedAtMs: LATER.issuedAtMs });
  expect(replica.reportedGeneration()).toMatchObject({ isBlocking: false });
  replica.reportNewerGeneration(LATER);
  expect(replica.reportedGeneration()).toMatchObject({ holder: 'later', isBlocking: true });
});

it('keeps blocking when it outlives the generations that follow a missed one', async () => {
  const replica = await createReplica({ hasQuorum: true });
  replica.reportNewerGeneration(REPORT);
  for (let generation = 3; generation < 20; generation += 1)
    replica.reportNewerGeneration({ holder: 'node', generation, sinceMs: Date.now(), issuedAtMs: Date.now() });
  expect(replica.reportedGeneration()).toEqual({ holder: 'restored', newerGeneration: 2, isBlocking: true });
});

it.each([
  { isSuspended: false, isFenced: true },
  { isSuspended: true, isFenced: false },
])('announces itself to its former peers after a rejoin or a restore: %o', async ({ isSuspended, isFenced }) => {
  const dataDir = await createDataDir();
  const other = await createReplica();
  await fenceNextTo(other, 'switched', { dataDir, role: 'standby' });
  await other.check();
  const restored = { generation: 2, sinceMs: RESTORED_AT_MS, hasQuorum: true, isSuspended };
  const peer = await createReplica(restored);
  const describe = vi.fn(peer.describe);
  const rejoined = await createReplica({
    ...restored,
    dataDir,
    peers: { peer: { ...peer, describe } },
    others: { other },
  });
  // The first check starts before the quorum is known, so it announces nothing. A report that arrives after its request
  // starts another check, whose announcements come before its requests.
  await expect.poll(() => describe).toHaveBeenCalled();
  rejoined.reportNewerGeneration({ ...LATER, generation: 3 });
  await expect.poll(() => describe.mock.calls.some(([{ evidence }]) => evidence?.reports.length === 1)).toBe(true);
  expect(
    await other.check().then(
      () => false,
      (error) => isAppError(error, 'GENERATION_FENCED'),
    ),
  ).toBe(isFenced);
});

/** Creates a replica whose last known suspension record names the lineage. */
const createInLineage = async (lineage: string, options: ReplicaOptions) => {
  const dataDir = options.dataDir ?? (await createDataDir());
  await createLocalStateFile(dataDir, CLUSTER_ID, silentLogger).update({ row: { ...ORIGINAL_CLUSTER, lineage } });
  return createReplica({ ...options, dataDir });
};

it.each([2, 3])('blocks generation %i after a later restore to generation 2, until it rejoins', async (generation) => {
  const restoredOptions = { generation: 2, sinceMs: RESTORED_AT_MS };
  const oldOptions = { generation, sinceMs: RESTORED_AT_MS - 60_000 };
  const restored = await createInLineage('g2-0a0a0a', restoredOptions);
  const dataDir = await createDataDir();
  const old = await createInLineage('', { ...oldOptions, dataDir, peers: { restored } });
  await old.check();
  const other = await createInLineage('', { ...oldOptions, peers: { old } });
  await other.check();
  const report = { holder: 'restored', newerGeneration: 2, isBlocking: true };
  expect([old, other, restored].map((replica) => replica.reportedGeneration())).toEqual([report, report, null]);
  const rejoined = await createInLineage('g2-0a0a0a', { ...restoredOptions, dataDir });
  expect(rejoined.reportedGeneration()).toBeNull();
});

it('does not report a peer that has undone a restore a little later', async () => {
  const peer = await createInLineage('', { generation: 3, sinceMs: RESTORED_AT_MS + 5_000 });
  const replica = await createInLineage('', { generation: 3, sinceMs: RESTORED_AT_MS, peers: { peer } });
  await replica.check();
  expect(replica.reportedGeneration()).toBeNull();
});

it('withdraws the report of such a peer when both know the current lineage', async () => {
  const peer = await createInLineage('g3-0a0a0a', { generation: 3, sinceMs: RESTORED_AT_MS + 5_000 });
  const options = { dataDir: await createDataDir(), generation: 3, sinceMs: RESTORED_AT_MS, peers: { peer } };
  const outdated = await createInLineage('', options);
  await outdated.check();
  const other = await createInLineage('g3-0a0a0a', { generation: 3, sinceMs: RESTORED_AT_MS, peers: { outdated } });
  await other.check();
  expect(other.reportedGeneration()).toMatchObject({ isBlocking: true });
  const current = await createInLineage('g3-0a0a0a', { ...options, peers: { peer, other } });
  await current.check();
  await current.check();
  expect([current.reportedGeneration(), other.reportedGeneration()]).toEqual([null, null]);
});

it('ignores the announcement of a higher generation that it has replaced', async () => {
  const restored = await createReplica({ generation: 2, sinceMs: RESTORED_AT_MS });
  const announcement = { url: 'old', sinceMs: RESTORED_AT_MS - 1, ageMs: 60_001 };
  restored.describe({ name: 'old', generation: 3, isCompeting: false, announcement });
  expect((await restored.check()).competingReplica).toBeNull();
});
