/**
 * Failure scenarios in which a disk is full, read-only or rolled back to an older state. One scenario stops replicas
 * while clients write to them.
 */
import { cpSync, mkdirSync, readdirSync, rmSync, statfsSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { childEnv } from '../../harness/paths';
import type { Replica } from '../../harness/replica';
import { expectSuccess, runCommand } from '../../harness/run-command';
import { waitFor } from '../../harness/wait-for';
import { createWriteLog } from '../../traffic/token-writes';
import { defineClusterTopic } from '../cluster-topic';
import type { ScenarioContext } from '../scenario-context';

const WAIT = { timeoutMs: 90_000 };
const ALL = ['quorate-0', 'quorate-1', 'quorate-2'];
/** The tmpfs size, which fits two etcd WAL files, the database and some free space. */
const TMPFS_SIZE = 'size=260m';

const runOrThrow = async (...command: string[]) =>
  expectSuccess(command.join(' '), await runCommand(command, { env: childEnv() }));

/**
 * Stops the replica and moves its data to a small tmpfs while `action` runs. Afterward, copies the data back and starts
 * the replica on its original disk.
 */
const withSmallDisk = async (replica: Replica, action: () => Promise<string>): Promise<string> => {
  const originalCopy = `${replica.dataDir}-aside`;
  await replica.stop();
  cpSync(replica.dataDir, originalCopy, { recursive: true, filter: (from) => !from.endsWith('.sock') });
  await runOrThrow('mount', '-t', 'tmpfs', '-o', `${TMPFS_SIZE},mode=0700`, 'tmpfs', replica.dataDir);
  try {
    cpSync(originalCopy, replica.dataDir, { recursive: true });
    return await action();
  } finally {
    if (replica.isRunning()) await replica.stop();
    const finalCopy = `${originalCopy}-kept`;
    cpSync(replica.dataDir, finalCopy, {
      recursive: true,
      filter: (from) => !from.endsWith('.sock') && !from.endsWith('fill'),
    });
    await runOrThrow('umount', replica.dataDir);
    rmSync(replica.dataDir, { recursive: true, force: true });
    cpSync(finalCopy, replica.dataDir, { recursive: true });
    for (const copy of [originalCopy, finalCopy]) rmSync(copy, { recursive: true, force: true });
    replica.start();
    await replica.waitReady(WAIT);
  }
};

const fillerPath = (replica: Replica): string => path.join(replica.dataDir, 'fill');
/** Fills all free space on the replica's disk. */
const fillDisk = (replica: Replica): void => {
  for (const size of [1_048_576, 4_096]) {
    const { bavail, bsize } = statfsSync(replica.dataDir);
    const block = Buffer.alloc(size, 1);
    for (let index = 0; index < Math.floor((bavail * bsize) / size); index += 1) {
      try {
        writeFileSync(fillerPath(replica), block, { flag: 'a' });
      } catch {
        break;
      }
    }
  }
};

const listHealthChecks = async ({ cluster }: ScenarioContext, replica: Replica) =>
  (await cluster.status(replica)).healthChecks;
/** Waits for a health check with the expected code and lowercase text, and returns its title and evidence. */
const waitForHealthCheck = async (
  context: ScenarioContext,
  replica: Replica,
  expected: { readonly code: string; readonly text?: string },
): Promise<string> => {
  let description = '';
  const isReported = async (): Promise<boolean> => {
    const found = (await listHealthChecks(context, replica)).find(
      ({ code, title, evidence }) =>
        code === expected.code && `${title} ${evidence}`.toLowerCase().includes(expected.text ?? ''),
    );
    description = found === undefined ? '' : `${found.title} (${found.evidence})`;
    return found !== undefined;
  };
  await waitFor(isReported, {
    ...WAIT,
    description: `${replica.name} to report ${expected.code} ${expected.text ?? ''}`,
  });
  return description;
};

/**
 * Saves a directory of each replica, runs `between`, and then restores the saved copies. The replicas are left stopped.
 */
const rollBack = async (
  replicas: readonly Replica[],
  getDirectory: (replica: Replica) => string,
  between: () => Promise<void>,
): Promise<void> => {
  const savedCopyPath = (replica: Replica): string => `${replica.dir}/earlier`;
  const filter = (from: string): boolean => !from.endsWith('.sock');
  const startAll = async (): Promise<void> => {
    for (const replica of replicas) replica.start();
    await Promise.all(replicas.map((replica) => replica.waitReady(WAIT)));
  };
  await Promise.all(replicas.map((replica) => replica.stop()));
  for (const replica of replicas) cpSync(getDirectory(replica), savedCopyPath(replica), { recursive: true, filter });
  await startAll();
  await between();
  await Promise.all(replicas.map((replica) => replica.stop()));
  for (const replica of replicas) {
    mkdirSync(getDirectory(replica), { recursive: true });
    for (const name of readdirSync(getDirectory(replica)))
      rmSync(path.join(getDirectory(replica), name), { recursive: true, force: true });
    cpSync(savedCopyPath(replica), getDirectory(replica), { recursive: true });
    rmSync(savedCopyPath(replica), { recursive: true, force: true });
  }
};

/** Grows the database by enqueueing a 200 KB job that is delayed for one day. */
const enqueueLargeJob = async ({ cluster }: ScenarioContext, via: Replica): Promise<void> => {
  const body = { kind: 'drill.bulk', payload: { text: 'x'.repeat(200_000) }, delay: '1d' };
  const response = await via.call({ method: 'POST', path: '/v1/jobs', token: cluster.adminToken(), body });
  if (response.status !== 202) throw new Error(`the other replicas rejected a write: ${response.text.slice(0, 300)}`);
};

const writeUntracked = async (context: ScenarioContext, count: number): Promise<void> => {
  // Use a separate write log, because these writes are expected to be lost when all replicas are rolled back.
  const log = createWriteLog(context.cluster.adminToken);
  for (let index = 0; index < count; index += 1) await log.write(context.cluster.replica(0));
};

export const disks = defineClusterTopic({
  name: 'disks',
  title: 'Full, read-only and rolled-back disks',
  cluster: { block: 26, config: { rejoin: 'approval' } },
  scenarios: [
    {
      name: 'polite-stop-under-writes',
      fault: 'The replicas are stopped one at a time while clients write to all three.',
      expected:
        'A replica that is stopping rejects new requests immediately and completes the requests in progress. No write hangs.',
      manualAction: null,
      execute: async ({ cluster, whileWriting }) => {
        let slowestMs = 0;
        const codes = new Set<string>();
        for (const replicaIndex of [0, 1, 2]) {
          const replica = cluster.replica(replicaIndex);
          const { outcomes } = await whileWriting([replicaIndex, (replicaIndex + 1) % 3], async () => {
            await replica.stop();
          });
          slowestMs = Math.max(slowestMs, ...outcomes.map(({ durationMs }) => durationMs));
          for (const outcome of outcomes) if (outcome.kind === 'refused') codes.add(outcome.code);
          if (outcomes.some((outcome) => outcome.kind === 'unknown' && outcome.error.startsWith('AbortError')))
            throw new Error(`a write got no response until the client gave up, while ${replica.name} was stopping`);
          replica.start();
          await replica.waitReady(WAIT);
        }
        const unexpectedCodes = [...codes].filter((code) => code !== 'STOPPING');
        if (unexpectedCodes.length > 0) throw new Error(`writes were rejected with ${unexpectedCodes.join(', ')}`);
        return `All rejected writes had the code STOPPING. The slowest write took ${Math.round(slowestMs)} ms.`;
      },
    },
    {
      name: 'disk-full',
      fault: 'The disk of a running replica fills up.',
      expected:
        'Every replica reports the full disk, both before and after the affected etcd member exits. The cluster keeps working, and the replica resumes when disk space is freed.',
      manualAction: null,
      execute: async (context) => {
        const first = context.cluster.replica(0);
        const replica = context.cluster.replica(2);
        return withSmallDisk(replica, async () => {
          replica.start();
          await replica.waitReady(WAIT);
          fillDisk(replica);
          const before = await waitForHealthCheck(context, first, { code: 'DISK_UNHEALTHY', text: 'is full' });
          const hasEtcdExited = async (): Promise<boolean> => {
            await enqueueLargeJob(context, first);
            return (await listHealthChecks(context, first)).some(({ code }) => code === 'MEMBER_UNREACHABLE');
          };
          await waitFor(hasEtcdExited, { ...WAIT, description: 'etcd to exit because the disk is full', everyMs: 5 });
          const after = await waitForHealthCheck(context, first, { code: 'MEMBER_UNREACHABLE', text: 'disk is full' });
          rmSync(fillerPath(replica));
          await context.cluster.waitVoters(first, ALL, WAIT.timeoutMs);
          return `${before}, then: ${after}`;
        });
      },
    },
    {
      name: 'disk-full-at-boot',
      fault: 'A host boots with a full disk.',
      expected: 'The daemon reports the full disk, and waits until disk space is freed.',
      manualAction: null,
      execute: async (context) => {
        const replica = context.cluster.replica(1);
        return withSmallDisk(replica, async () => {
          fillDisk(replica);
          replica.start();
          await waitFor(() => replica.output().includes('disk'), {
            ...WAIT,
            description: 'the replica to report the full disk',
          });
          const reason = /"chain":\["([^"]*disk[^"]*)/.exec(replica.output())?.[1] ?? 'named in its log';
          rmSync(fillerPath(replica));
          await replica.waitReady(WAIT);
          return `The daemon reported "${reason}", and resumed when disk space was freed.`;
        });
      },
    },
    {
      name: 'read-only-at-boot',
      fault: 'A host boots with its data directory on a read-only file system.',
      expected: 'The daemon reports the read-only file system, and waits until the file system is writable.',
      manualAction: null,
      execute: async (context) => {
        const replica = context.cluster.replica(1);
        return withSmallDisk(replica, async () => {
          await runOrThrow('mount', '-o', 'remount,ro', replica.dataDir);
          replica.start();
          await waitFor(() => replica.output().includes('read-only'), {
            ...WAIT,
            description: 'the replica to report that the file system is read-only',
          });
          await runOrThrow('mount', '-o', `remount,rw,${TMPFS_SIZE}`, replica.dataDir);
          await replica.waitReady(WAIT);
          return 'The daemon reported the read-only file system, waited, and resumed.';
        });
      },
    },
    {
      name: 'all-went-back',
      fault: 'All three hosts are restored from disk snapshots that were taken at the same time.',
      expected: 'The cluster resumes with the data from the time of the snapshots.',
      manualAction: null,
      execute: async (context) => {
        const { replicas } = context.cluster;
        await rollBack(
          replicas,
          (replica) => replica.dataDir,
          () => writeUntracked(context, 30),
        );
        for (const replica of replicas) replica.start();
        await Promise.all(replicas.map((replica) => replica.waitReady(WAIT)));
        return 'All three voters resumed with the data from the time of the snapshots.';
      },
    },
    {
      name: 'one-went-back',
      fault:
        'One replica starts with outdated etcd data, for example from a restored disk image. The other replicas have restarted since that data was saved.',
      expected:
        'The replica does not vote, because it has lost writes that it previously acknowledged. The replica requests to rejoin the cluster.',
      manualAction: 'Run "quorate cluster member rejoin --approve NAME" on another replica.',
      execute: async (context) => {
        const { cluster } = context;
        const first = cluster.replica(0);
        const replica = cluster.replica(2);
        await rollBack(
          [replica],
          ({ dataDir }) => path.join(dataDir, 'etcd'),
          async () => {
            // The Raft index is recorded every five seconds, and only up to entries that are known to be on disk.
            const until = performance.now() + 16_000;
            while (performance.now() < until) await context.writes.write(first);
          },
        );
        for (const other of [first, cluster.replica(1)]) {
          await other.stop();
          other.start();
          await other.waitReady(WAIT);
        }
        replica.start();
        await waitFor(() => replica.output().includes('was reverted to an older state'), {
          ...WAIT,
          description: 'the replica to detect the outdated data',
        });
        const approve = async () =>
          (await first.quorate(['cluster', 'member', 'rejoin', '--approve', replica.name])).code === 0;
        await waitFor(approve, { ...WAIT, description: 'the rejoin request', everyMs: 500 });
        await cluster.waitVoters(first, ALL, WAIT.timeoutMs);
        return (
          /Raft log ends at index \d+, but previously reached index \d+/.exec(replica.output())?.[0] ??
          'The replica detected the outdated data and rejoined as a voter.'
        );
      },
    },
  ],
});
