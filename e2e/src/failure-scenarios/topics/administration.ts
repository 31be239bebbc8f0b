/**
 * Failure scenarios for administrative operations: repeated disaster recovery, a paused CA rotation, and the removal of
 * a replica that serves a dashboard or is assigned to a schedule.
 */
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { ADMINISTRATOR, readPassword } from '../../harness/administrator';
import type { Replica } from '../../harness/replica';
import { expectSuccess } from '../../harness/run-command';
import { waitFor } from '../../harness/wait-for';
import { defineClusterTopic } from '../cluster-topic';
import type { ScenarioContext } from '../scenario-context';

const WAIT = { timeoutMs: 120_000, everyMs: 500 };
const ALL = ['quorate-0', 'quorate-1', 'quorate-2'];

const runCli = async (replica: Replica, args: readonly string[]): Promise<string> => {
  const result = await replica.quorate(args, { timeoutMs: 60_000 });
  expectSuccess(`quorate ${args.slice(0, 3).join(' ')}`, result);
  return result.stdout;
};
const runCliJson = async (replica: Replica, args: readonly string[]) =>
  JSON.parse(await runCli(replica, [...args, '--json']));
const removeMember = (via: Replica, name: string) =>
  runCli(via, ['cluster', 'member', 'remove', name, '--force', '--yes']);

/** Gives a stopped replica that has joined the files that it has if it is killed just before its join is complete. */
const markJoinAsUnfinished = async ({ dataDir, name }: Replica): Promise<void> => {
  const { joinId } = JSON.parse(await readFile(join(dataDir, 'identity.json'), 'utf8'));
  const state = { v: 1, joinId, phase: 'started', name, replaceLocalData: true, setAside: null, response: null };
  await mkdir(join(dataDir, 'join'), { recursive: true });
  await writeFile(join(dataDir, 'join', 'state.json'), JSON.stringify(state));
};

/** Kills two of three replicas, recovers the cluster from the survivor, and lets the other two replicas rejoin. */
const loseAndRecover = async ({ cluster }: ScenarioContext, generation: number): Promise<void> => {
  const [survivor, ...lost] = cluster.replicas;
  if (survivor === undefined) throw new Error('there is no replica');
  await Promise.all(lost.map((replica) => replica.killAll()));
  if (generation > 2 && lost[0] !== undefined) await markJoinAsUnfinished(lost[0]);
  const canRecover = async () => (await runCliJson(survivor, ['cluster', 'recover', 'status'])).rejection === null;
  await waitFor(canRecover, { ...WAIT, description: `${survivor.name} to allow a recovery` });
  await runCli(survivor, [
    'cluster',
    'recover',
    'apply',
    '--confirm',
    `${survivor.name}-g${generation}`,
    '--accept-loss',
  ]);
  await waitFor(
    async () => (await runCliJson(survivor, ['cluster', 'recover', 'status'])).recovery?.outcome === 'done',
    {
      ...WAIT,
      description: `${survivor.name} to finish the recovery`,
    },
  );
  await survivor.waitReady(WAIT);
  await runCli(survivor, ['cluster', 'restore', 'accept', '--yes']);
  for (const replica of lost) replica.start();
  await cluster.waitVoters(survivor, ALL, WAIT.timeoutMs);
};

export const administration = defineClusterTopic({
  name: 'administration',
  title: 'Replica removal, repeated recovery and CA rotation',
  cluster: { block: 28, config: { rejoin: 'automatic' } },
  scenarios: [
    {
      name: 'lost-twice',
      fault:
        'Two of three replicas are lost, the cluster is recovered, and both replicas rejoin. The same two replicas are then lost again.',
      expected: 'The cluster can be recovered from the same replica a second time, with the same steps.',
      manualAction: 'Run "quorate cluster recover apply", or open Disaster recovery in the dashboard.',
      execute: async (context) => {
        await loseAndRecover(context, 2);
        const survivor = context.cluster.replica(0);
        await waitFor(async () => (await runCliJson(survivor, ['cluster', 'recover', 'status'])).recovery.isPast, {
          ...WAIT,
          description: 'the first recovery to be marked as past',
        });
        await loseAndRecover(context, 3);
        return `generation ${(await context.cluster.status(survivor)).generation}, ${ALL.length} voters`;
      },
    },
    {
      name: 'ca-held-for-clients',
      fault: 'The cluster CA is rotated while some clients still pin the old CA.',
      expected:
        'The rotation can be paused while the replicas trust and publish both CAs. After the rotation, a client that pins the old CA can look up the new CA.',
      manualAction: 'Run "quorate task resume ca.rotate" after you have updated the clients.',
      execute: async ({ cluster }) => {
        const replica = cluster.replica(0);
        await runCli(replica, ['cluster', 'rotate', '--ca', '--pause', '--yes', '--no-wait']);
        const rotation = () => runCliJson(replica, ['task', 'show', 'ca.rotate']);
        await waitFor(async () => (await rotation().catch(() => null))?.state === 'paused', {
          ...WAIT,
          description: 'every replica to trust both CAs',
        });
        const { from, to } = (await rotation()).result;
        const publishedCount = (await runCli(replica, ['cluster', 'certificate', 'show', '--ca'])).match(
          /BEGIN CERTIFICATE/g,
        )?.length;
        if (publishedCount !== 2) throw new Error(`${publishedCount} CAs are published`);
        await runCli(replica, ['task', 'resume', 'ca.rotate', '--no-wait']);
        await waitFor(async () => (await rotation().catch(() => null))?.state === 'succeeded', {
          ...WAIT,
          description: 'the CA to be replaced',
        });
        await replica.waitReady(WAIT);
        const { text } = await replica.call({ path: `/v1/ca/successor?of=${from}` });
        if (JSON.parse(text).successor !== to) throw new Error(`a client that pins ${from} receives ${text}`);
        return 'The paused rotation published both CAs. A lookup of the old CA returned the new CA.';
      },
    },
    {
      name: 'host-removed-under-its-page',
      fault: 'A replica is removed while a user is signed in to the dashboard on that replica.',
      expected: 'The dashboard can switch to any other replica, and the user stays signed in.',
      manualAction: null,
      needsNewCluster: true,
      execute: async ({ cluster }) => {
        const survivor = cluster.replica(0);
        const leaving = cluster.replica(2);
        const signIn = { userName: ADMINISTRATOR, password: readPassword(survivor) };
        const { transferCode } = JSON.parse(
          (await leaving.call({ method: 'POST', path: '/v1/session', body: signIn })).text,
        );
        const { publicUrl } = (await cluster.status(survivor)).members.find(({ name }) => name === leaving.name) ?? {
          publicUrl: null,
        };
        if (publicUrl === null) throw new Error(`${leaving.name} has no public URL`);
        await removeMember(survivor, leaving.name);
        const headers = { origin: new URL(publicUrl).origin, 'access-control-request-method': 'POST' };
        for (const replica of [survivor, cluster.replica(1)]) {
          const preflight = await replica.call({ method: 'OPTIONS', path: '/trpc/cluster.status', headers });
          if (preflight.headers['access-control-allow-origin'] !== headers.origin)
            throw new Error(`${replica.name} rejects the dashboard's origin: ${preflight.status}`);
        }
        const transfer = await survivor.call({
          method: 'POST',
          path: '/v1/session/transfer',
          body: { code: transferCode },
        });
        if (transfer.status !== 200) throw new Error(`the session transfer failed: ${transfer.text}`);
        return 'Both other replicas accepted the dashboard, and the user stayed signed in.';
      },
    },
    {
      name: 'work-for-a-host-that-is-gone',
      fault: 'A replica is removed while a schedule is configured to run its jobs only on that replica.',
      expected:
        'The removal plan lists the schedule, and a health check fails until the schedule is changed. Jobs do not accumulate.',
      manualAction: 'Run "quorate job schedule set NAME --replica …" to choose another replica.',
      needsNewCluster: true,
      execute: async (context) => {
        const { cluster } = context;
        const survivor = cluster.replica(0);
        const leaving = cluster.replica(2);
        const setSchedule = (...args: string[]) =>
          survivor.quorate(['job', 'schedule', 'set', 'often', ...args], { timeoutMs: 30_000 });
        const scheduleArgs = ['--every', '1s', '--kind', 'maintenance.compact', '--overlap', 'skip'];
        const unknownReplicaResult = await setSchedule(...scheduleArgs, '--replica', 'nosuch');
        if (unknownReplicaResult.code === 0 || !unknownReplicaResult.stderr.includes('nosuch'))
          throw new Error(`an unknown replica name was accepted: ${unknownReplicaResult.stdout}`);
        expectSuccess('quorate job schedule set', await setSchedule(...scheduleArgs, '--replica', leaving.name));
        const plan = await removeMember(survivor, leaving.name);
        if (!plan.includes('the schedule often')) throw new Error(`the plan does not list the schedule: ${plan}`);
        const isReported = async () =>
          (await cluster.status(survivor)).healthChecks.some(({ code }) => code === 'JOBS_WITHOUT_WORKER');
        await waitFor(isReported, { ...WAIT, description: 'JOBS_WITHOUT_WORKER to be reported' });
        expectSuccess('quorate job schedule set', await setSchedule('--replica', survivor.name));
        await waitFor(async () => !(await isReported()), { ...WAIT, description: 'JOBS_WITHOUT_WORKER to clear' });
        return 'The removal plan listed the schedule. The health check failed until the schedule was changed.';
      },
    },
  ],
});
