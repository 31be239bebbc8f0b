/** Snapshots and restores, each beside what upstream's own tools take for the same data in the same minutes, and beside another build. */
import { statSync } from 'node:fs';
import path from 'node:path';
import type { Cluster } from '../harness/cluster';
import type { Replica } from '../harness/replica';
import { expectSuccess } from '../harness/run-command';
import { withBenchCluster } from './bench-cluster';
import { fillDatabase } from './fill-database';
import { partInTurn } from './in-turn';
import type { BenchScene } from './part';
import { quorateEndpoints } from './quorate-endpoints';
import { get, newestSnapshot, takeSnapshot, verifiedIn } from './snapshots';
import { formatMs } from './stats';
import { restoreByHand, saveAlone } from './upstream-backup';
import { startWriteStream } from './write-stream';

const MEGABYTES = { snapshot: 256, look: 1_000, restore: 100 } as const;
const VOTERS = 3;
/** The first snapshot also pays for what the daemon loads for it. */
const TAKEN = 3;
const ratio = (value: number): string => value.toFixed(2);
const wanted = { ratio: 0.5, beside: '9d9fb8d' };

export const snapshotFigures = partInTurn({
  name: 'snapshots',
  maxRounds: 3,
  figures: {
    plain: { what: `snapshot of ${MEGABYTES.snapshot} MB, × "etcdctl snapshot save"`, format: ratio, limit: 0.6 },
    gzip: { what: 'the same compressed, of records in JSON', format: ratio, limit: 1 },
    gzipSize: { what: '… and its size, × that of the plain one', format: ratio, limit: 0.5 },
  },
  measure: async (scene) => {
    const plain = await besideUpstream(scene, { content: 'random', compression: 'none' });
    const gzip = await besideUpstream(scene, { content: 'records', compression: 'gzip' });
    return { plain: plain.time, gzip: gzip.time, gzipSize: gzip.size };
  },
});

export const lookIntoSnapshot = partInTurn({
  name: 'look',
  maxRounds: 2,
  figures: { look: { what: `a look into a snapshot of ${MEGABYTES.look} MB: first page`, format: formatMs, wanted } },
  measure: (scene) =>
    withSnapshots(scene, { voters: 1, compression: 'none' }, async (cluster) => {
      const replica = cluster.replica(0);
      await fillDatabase(replica, MEGABYTES.look);
      const name = await verifiedSnapshot(cluster, replica);
      const startedAt = performance.now();
      await get(cluster, replica, `/v1/backups/${name}/records/kinds`);
      return { look: performance.now() - startedAt };
    }),
});

export const restoreOfCluster = partInTurn({
  name: 'restore',
  maxRounds: 3,
  figures: {
    restore: {
      what: `restore of ${MEGABYTES.restore} MB on ${VOTERS} replicas, from the command to its end`,
      format: formatMs,
      wanted,
    },
    outage: { what: '… no write for', format: formatMs },
    byHand: {
      what: `… × stopping ${VOTERS} members by hand, "etcdutl snapshot restore" and a start`,
      format: ratio,
      limit: 1,
    },
    unstopped: { what: '… × the same without the stopping', format: ratio },
  },
  measure: (scene) =>
    withSnapshots(scene, { voters: VOTERS, compression: 'none' }, async (cluster) => {
      const replica = cluster.replica(1);
      await fillDatabase(cluster.replica(0), MEGABYTES.restore);
      const file = path.join(scene.dir, 'by-hand.db');
      await saveAlone(replica, file);
      const { stopMs, restoreMs } = await restoreByHand(scene, file, VOTERS);
      scene.say(`by hand: stopped in ${formatMs(stopMs)}, restored and started in ${formatMs(restoreMs)}`);
      const name = await verifiedSnapshot(cluster, replica);
      const writing = startWriteStream(quorateEndpoints(cluster), { timeoutMs: 1_000 });
      const { durationMs } = expectSuccess(
        'the restore',
        await replica.quorate(['restore', 'apply', name, '--yes'], { timeoutMs: 120_000 }),
      );
      const { longestStallMs } = await writing.stop();
      return {
        restore: durationMs,
        outage: longestStallMs,
        byHand: longestStallMs / (stopMs + restoreMs),
        unstopped: longestStallMs / restoreMs,
      };
    }),
});

type Kept = { readonly voters: number; readonly compression: 'none' | 'gzip' };

const withSnapshots = <T>(
  scene: BenchScene,
  { voters, compression }: Kept,
  measure: (cluster: Cluster) => Promise<T>,
): Promise<T> =>
  withBenchCluster(
    scene,
    { voters, config: { workers: { backup: { enabled: false, dir: dirOf(scene), compression } } } },
    measure,
  );

const dirOf = ({ dir }: BenchScene): string => path.join(dir, 'snapshots');

const verifiedSnapshot = async (cluster: Cluster, replica: Replica): Promise<string> => {
  await takeSnapshot(cluster, replica);
  await verifiedIn(cluster, replica);
  return (await newestSnapshot(cluster, replica)).name;
};

type Wish = Pick<Kept, 'compression'> & { readonly content: 'random' | 'records' };

/** The fastest of each: whatever else runs on the machine only adds to it. */
const besideUpstream = (
  scene: BenchScene,
  { content, compression }: Wish,
): Promise<{ readonly time: number; readonly size: number }> =>
  withSnapshots(scene, { voters: 1, compression }, async (cluster) => {
    const replica = cluster.replica(0);
    await fillDatabase(replica, MEGABYTES.snapshot, content);
    const file = path.join(scene.dir, 'upstream.db');
    const ours: number[] = [];
    const theirs: number[] = [];
    let name = '';
    for (let at = 0; at < TAKEN; at += 1) {
      theirs.push(await saveAlone(replica, file));
      name = await verifiedSnapshot(cluster, replica);
      ours.push((await newestSnapshot(cluster, replica)).durationMs);
    }
    const size = statSync(path.join(dirOf(scene), name)).size / statSync(file).size;
    scene.say(
      `${compression}: ${ours.map(formatMs).join(', ')}; "etcdctl snapshot save" ${theirs.map(formatMs).join(', ')}`,
    );
    return { time: Math.min(...ours) / Math.min(...theirs), size };
  });
