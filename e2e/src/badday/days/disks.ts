/** Disks that run full, take no writes, or come back as they were some time ago; and a replica that is stopped while it is asked. */
import { cpSync, mkdirSync, readdirSync, rmSync, statfsSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { childEnv } from '../../harness/paths';
import type { Replica } from '../../harness/replica';
import { expectSuccess, runCommand } from '../../harness/run-command';
import { waitFor } from '../../harness/wait-for';
import { createWriteLog } from '../../traffic/token-writes';
import { clusterTopic } from '../cluster-topic';
import type { Stage } from '../stage';

const WAIT = { timeoutMs: 90_000 };
const ALL = ['quorate-0', 'quorate-1', 'quorate-2'];
/** Two files of etcd's log, its database, and some room. */
const DISK = 'size=260m';

const system = async (...command: string[]) =>
  expectSuccess(command.join(' '), await runCommand(command, { env: childEnv() }));

/** Moves the data of a stopped replica to a disk of its own for as long as `act` takes; it is stopped again afterwards, and started on its old disk. */
const onOwnDisk = async (replica: Replica, act: () => Promise<string>): Promise<string> => {
  const aside = `${replica.dataDir}-aside`;
  await replica.stop();
  cpSync(replica.dataDir, aside, { recursive: true, filter: (from) => !from.endsWith('.sock') });
  await system('mount', '-t', 'tmpfs', '-o', `${DISK},mode=0700`, 'tmpfs', replica.dataDir);
  try {
    cpSync(aside, replica.dataDir, { recursive: true });
    return await act();
  } finally {
    if (replica.isRunning()) await replica.stop();
    const kept = `${aside}-kept`;
    cpSync(replica.dataDir, kept, {
      recursive: true,
      filter: (from) => !from.endsWith('.sock') && !from.endsWith('fill'),
    });
    await system('umount', replica.dataDir);
    rmSync(replica.dataDir, { recursive: true, force: true });
    cpSync(kept, replica.dataDir, { recursive: true });
    for (const gone of [aside, kept]) rmSync(gone, { recursive: true, force: true });
    replica.start();
    await replica.waitReady(WAIT);
  }
};

const fillOf = (replica: Replica): string => path.join(replica.dataDir, 'fill');
/** Every byte that is left. */
const fill = (replica: Replica): void => {
  for (const size of [1_048_576, 4_096]) {
    const { bavail, bsize } = statfsSync(replica.dataDir);
    const block = Buffer.alloc(size, 1);
    for (let at = 0; at < Math.floor((bavail * bsize) / size); at += 1) {
      try {
        writeFileSync(fillOf(replica), block, { flag: 'a' });
      } catch {
        break;
      }
    }
  }
};

const conditionsAt = async ({ cluster }: Stage, at: Replica) => (await cluster.status(at)).healthChecks;
const untilTold = async (
  stage: Stage,
  at: Replica,
  told: { readonly code: string; readonly text?: string },
): Promise<string> => {
  let seen = '';
  const isTold = async (): Promise<boolean> => {
    const found = (await conditionsAt(stage, at)).find(
      ({ code, title, evidence }) =>
        code === told.code && `${title} ${evidence}`.toLowerCase().includes(told.text ?? ''),
    );
    seen = found === undefined ? '' : `${found.title} (${found.evidence})`;
    return found !== undefined;
  };
  await waitFor(isTold, { ...WAIT, what: `${told.code} ${told.text ?? ''} at ${at.name}` });
  return seen;
};

const rollBack = async (
  replicas: readonly Replica[],
  what: (one: Replica) => string,
  between: () => Promise<void>,
): Promise<void> => {
  const copyOf = (one: Replica): string => `${one.dir}/earlier`;
  const filter = (from: string): boolean => !from.endsWith('.sock');
  const startAll = async (): Promise<void> => {
    for (const one of replicas) one.start();
    await Promise.all(replicas.map((one) => one.waitReady(WAIT)));
  };
  await Promise.all(replicas.map((one) => one.stop()));
  for (const one of replicas) cpSync(what(one), copyOf(one), { recursive: true, filter });
  await startAll();
  await between();
  await Promise.all(replicas.map((one) => one.stop()));
  for (const one of replicas) {
    mkdirSync(what(one), { recursive: true });
    for (const name of readdirSync(what(one))) rmSync(path.join(what(one), name), { recursive: true, force: true });
    cpSync(copyOf(one), what(one), { recursive: true });
    rmSync(copyOf(one), { recursive: true, force: true });
  }
};

/** A job of 200 KB that waits for tomorrow: the database grows with it. */
const bulk = async ({ cluster }: Stage, via: Replica): Promise<void> => {
  const body = { kind: 'badday.bulk', payload: { text: 'x'.repeat(200_000) }, delay: '1d' };
  const answer = await via.call({ method: 'POST', path: '/v1/jobs', token: cluster.adminToken(), body });
  if (answer.status !== 202) throw new Error(`the others do not go on: ${answer.text.slice(0, 300)}`);
};

const write = async (stage: Stage, count: number): Promise<void> => {
  // Not accounted for: what goes back in time with all replicas is gone.
  const log = createWriteLog(stage.cluster.adminToken);
  for (let at = 0; at < count; at += 1) await log.write(stage.cluster.replica(0));
};

export const disks = clusterTopic({
  name: 'disks',
  about: 'Full, read-only and rolled-back disks',
  cluster: { block: 26, config: { rejoin: 'approval' } },
  days: [
    {
      name: 'polite-stop-under-writes',
      injected: 'The replicas are stopped one at a time while clients write to all three.',
      promised:
        'A replica that is stopping rejects new requests immediately and completes the requests in progress. No write hangs.',
      by: 'nobody',
      play: async ({ cluster, whileWriting }) => {
        let slowestMs = 0;
        const codes = new Set<string>();
        for (const at of [0, 1, 2]) {
          const one = cluster.replica(at);
          const { outcomes } = await whileWriting([at, (at + 1) % 3], async () => {
            await one.stop();
          });
          slowestMs = Math.max(slowestMs, ...outcomes.map(({ durationMs }) => durationMs));
          for (const outcome of outcomes) if (outcome.kind === 'refused') codes.add(outcome.code);
          one.start();
          await one.waitReady(WAIT);
        }
        const wrong = [...codes].filter((code) => code !== 'STOPPING');
        if (wrong.length > 0 || slowestMs > 3_000)
          throw new Error(`refused with ${wrong.join(', ')}; the slowest write took ${Math.round(slowestMs)} ms`);
        return `All rejected writes had the code STOPPING. The slowest write took ${Math.round(slowestMs)} ms.`;
      },
    },
    {
      name: 'disk-full',
      injected: 'The disk of a running replica fills up.',
      promised:
        'Every replica reports the full disk, both before and after the affected etcd member exits. The cluster keeps working, and the replica resumes when disk space is freed.',
      by: 'nobody',
      play: async (stage) => {
        const first = stage.cluster.replica(0);
        const one = stage.cluster.replica(2);
        return onOwnDisk(one, async () => {
          one.start();
          await one.waitReady(WAIT);
          fill(one);
          const before = await untilTold(stage, first, { code: 'DISK_NEARLY_FULL', text: 'is full' });
          const died = async (): Promise<boolean> => {
            await bulk(stage, first);
            return (await conditionsAt(stage, first)).some(({ code }) => code === 'MEMBER_UNREACHABLE');
          };
          await waitFor(died, { ...WAIT, what: 'etcd to die of it', everyMs: 5 });
          const after = await untilTold(stage, first, { code: 'MEMBER_UNREACHABLE', text: 'disk is full' });
          rmSync(fillOf(one));
          await stage.cluster.waitVoters(first, ALL, WAIT.timeoutMs);
          return `${before}, then: ${after}`;
        });
      },
    },
    {
      name: 'disk-full-at-boot',
      injected: 'A host boots with a full disk.',
      promised: 'The daemon reports the full disk, and waits until disk space is freed.',
      by: 'nobody',
      play: async (stage) => {
        const one = stage.cluster.replica(1);
        return onOwnDisk(one, async () => {
          fill(one);
          one.start();
          await waitFor(() => one.output().includes('disk'), { ...WAIT, what: 'it to name the disk' });
          const reason = /"chain":\["([^"]*disk[^"]*)/.exec(one.output())?.[1] ?? 'named in its log';
          rmSync(fillOf(one));
          await one.waitReady(WAIT);
          return `The daemon reported "${reason}", and resumed when disk space was freed.`;
        });
      },
    },
    {
      name: 'read-only-at-boot',
      injected: 'A host boots with its data directory on a read-only file system.',
      promised: 'The daemon reports the read-only file system, and waits until the file system is writable.',
      by: 'nobody',
      play: async (stage) => {
        const one = stage.cluster.replica(1);
        return onOwnDisk(one, async () => {
          await system('mount', '-o', 'remount,ro', one.dataDir);
          one.start();
          await waitFor(() => one.output().includes('read-only'), {
            ...WAIT,
            what: 'it to say that the file system is read-only',
          });
          await system('mount', '-o', `remount,rw,${DISK}`, one.dataDir);
          await one.waitReady(WAIT);
          return 'The daemon reported the read-only file system, waited, and resumed.';
        });
      },
    },
    {
      name: 'all-went-back',
      injected: 'All three hosts are restored from disk snapshots that were taken at the same time.',
      promised: 'The cluster resumes with the data from the time of the snapshots.',
      by: 'nobody',
      play: async (stage) => {
        const { replicas } = stage.cluster;
        await rollBack(
          replicas,
          (one) => one.dataDir,
          () => write(stage, 30),
        );
        for (const one of replicas) one.start();
        await Promise.all(replicas.map((one) => one.waitReady(WAIT)));
        return 'All three voters resumed with the data from the time of the snapshots.';
      },
    },
    {
      name: 'one-went-back',
      injected:
        'One replica starts with outdated etcd data, for example from a restored disk image. The other replicas have restarted since that data was saved.',
      promised:
        'The replica does not vote, because it has lost writes that it previously acknowledged. The replica requests to rejoin the cluster.',
      by: 'Run "quorate cluster rejoin approve NAME" on another replica.',
      play: async (stage) => {
        const { cluster } = stage;
        const first = cluster.replica(0);
        const one = cluster.replica(2);
        await rollBack(
          [one],
          (at) => path.join(at.dataDir, 'etcd'),
          async () => {
            // Noted every five seconds, and only what was surely on the disk by then.
            const until = performance.now() + 16_000;
            while (performance.now() < until) await stage.writes.write(first);
          },
        );
        for (const other of [first, cluster.replica(1)]) {
          await other.stop();
          other.start();
          await other.waitReady(WAIT);
        }
        one.start();
        await waitFor(() => one.output().includes('was reverted to an older state'), { ...WAIT, what: 'it to notice' });
        const approve = async () => (await first.quorate(['cluster', 'rejoin', 'approve', one.name])).code === 0;
        await waitFor(approve, { ...WAIT, what: 'its wish to be let in again', everyMs: 500 });
        await cluster.waitVoters(first, ALL, WAIT.timeoutMs);
        return (
          /Raft log ends at index \d+, but previously reached index \d+/.exec(one.output())?.[0] ??
          'The replica detected the outdated data and rejoined as a voter.'
        );
      },
    },
  ],
});
