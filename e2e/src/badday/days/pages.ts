/** Whoever looks after the cluster does so from the page of a host that goes; and what was meant for that host stays behind. */
import { ADMINISTRATOR, readPassword } from '../../harness/administrator';
import type { Replica } from '../../harness/replica';
import { expectSuccess } from '../../harness/run-command';
import { waitFor } from '../../harness/wait-for';
import { clusterTopic } from '../cluster-topic';
import type { Stage } from '../stage';

const WAIT = { timeoutMs: 120_000, everyMs: 500 };
const ALL = ['quorate-0', 'quorate-1', 'quorate-2'];

const ask = async (at: Replica, args: readonly string[]): Promise<string> => {
  const answer = await at.quorate(args, { timeoutMs: 60_000 });
  expectSuccess(`quorate ${args.slice(0, 3).join(' ')}`, answer);
  return answer.stdout;
};
const askJson = async (at: Replica, args: readonly string[]) => JSON.parse(await ask(at, [...args, '--json']));
const remove = (via: Replica, name: string) => ask(via, ['cluster', 'member', 'remove', name, '--force', '--yes']);

/** Two of three are lost; the one that is left goes on alone, and the others join it again. */
const loseAndRecover = async ({ cluster }: Stage, generation: number): Promise<void> => {
  const [left, ...lost] = cluster.replicas;
  if (left === undefined) throw new Error('there is no replica');
  await Promise.all(lost.map((one) => one.killAll()));
  const mayBegin = async () => (await askJson(left, ['recover', 'status'])).refusal === null;
  await waitFor(mayBegin, { ...WAIT, what: `${left.name} to say that it may go on alone` });
  await ask(left, ['recover', 'apply', '--confirm', `${left.name}-g${generation}`, '--accept-loss']);
  await waitFor(async () => (await askJson(left, ['recover', 'status'])).recovery?.outcome === 'done', {
    ...WAIT,
    what: `${left.name} to go on alone`,
  });
  await left.waitReady(WAIT);
  for (const one of lost) one.start();
  await cluster.waitVoters(left, ALL, WAIT.timeoutMs);
};

export const pages = clusterTopic({
  name: 'pages',
  about: 'Replica removal, repeated recovery and CA rotation',
  cluster: { block: 28, config: { rejoin: 'automatic' } },
  days: [
    {
      name: 'lost-twice',
      injected:
        'Two of three replicas are lost, the cluster is recovered, and both replicas rejoin. The same two replicas are then lost again.',
      promised: 'The cluster can be recovered from the same replica a second time, with the same steps.',
      by: 'Run "quorate recover apply", or open Disaster recovery in the dashboard.',
      play: async (stage) => {
        await loseAndRecover(stage, 2);
        const left = stage.cluster.replica(0);
        await waitFor(async () => (await askJson(left, ['recover', 'status'])).recovery.isPast, {
          ...WAIT,
          what: 'the first recovery to be past',
        });
        await loseAndRecover(stage, 3);
        return `generation ${(await stage.cluster.status(left)).generation}, ${ALL.length} voters`;
      },
    },
    {
      name: 'ca-held-for-clients',
      injected: 'The cluster CA is rotated while some clients still pin the old CA.',
      promised:
        'The rotation can be paused while the replicas trust and publish both CAs. After the rotation, a client that pins the old CA can look up the new CA.',
      by: 'Run "quorate ca rotate resume" after you have updated the clients.',
      play: async ({ cluster }) => {
        const at = cluster.replica(0);
        await ask(at, ['ca', 'rotate', 'start', '--pause', '--yes', '--no-wait']);
        const rotation = async () => (await askJson(at, ['ca', 'rotate', 'status'])).rotation;
        const isStepComplete = ({ isStepComplete }: { readonly isStepComplete: boolean }) => isStepComplete;
        await waitFor(async () => (await rotation().catch(() => null))?.replicas.every(isStepComplete) === true, {
          ...WAIT,
          what: 'every replica to trust both CAs',
        });
        const { phase, from, to } = await rotation();
        const handedOut = (await ask(at, ['ca', 'bundle'])).match(/BEGIN CERTIFICATE/g)?.length;
        if (phase !== 'trust-both' || handedOut !== 2)
          throw new Error(`it is at ${phase}, and ${handedOut} CAs are handed out`);
        await ask(at, ['ca', 'rotate', 'resume']);
        await waitFor(async () => (await rotation().catch(() => null))?.phase === 'done', {
          ...WAIT,
          what: 'the CA to be replaced',
        });
        await at.waitReady(WAIT);
        const { text } = await at.call({ path: `/v1/ca/successor?of=${from}` });
        if (JSON.parse(text).successor !== to) throw new Error(`whoever pins ${from} hears ${text}`);
        return 'The paused rotation published both CAs. A lookup of the old CA returned the new CA.';
      },
    },
    {
      name: 'host-removed-under-its-page',
      injected: 'A replica is removed while a user is signed in to the dashboard on that replica.',
      promised: 'The dashboard can switch to any other replica, and the user stays signed in.',
      by: 'nobody',
      usesUp: true,
      play: async ({ cluster }) => {
        const left = cluster.replica(0);
        const leaving = cluster.replica(2);
        const signIn = { userName: ADMINISTRATOR, password: readPassword(left) };
        const { transferCode } = JSON.parse(
          (await leaving.call({ method: 'POST', path: '/v1/session', body: signIn })).text,
        );
        const { publicUrl } = (await cluster.status(left)).members.find(({ name }) => name === leaving.name) ?? {
          publicUrl: null,
        };
        if (publicUrl === null) throw new Error(`${leaving.name} has told no public address`);
        await remove(left, leaving.name);
        const headers = { origin: new URL(publicUrl).origin, 'access-control-request-method': 'POST' };
        for (const one of [left, cluster.replica(1)]) {
          const preflight = await one.call({ method: 'OPTIONS', path: '/trpc/cluster.status', headers });
          if (preflight.headers['access-control-allow-origin'] !== headers.origin)
            throw new Error(`${one.name} refuses the page: ${preflight.status}`);
        }
        const handedOver = await left.call({
          method: 'POST',
          path: '/v1/session/transfer',
          body: { code: transferCode },
        });
        if (handedOver.status !== 200) throw new Error(`the session does not go on: ${handedOver.text}`);
        return 'Both other replicas accepted the dashboard, and the user stayed signed in.';
      },
    },
    {
      name: 'work-for-a-host-that-is-gone',
      injected: 'A replica is removed while a schedule is configured to run its jobs only on that replica.',
      promised:
        'The removal plan lists the schedule, and a health check fails until the schedule is changed. Jobs do not accumulate.',
      by: 'Run "quorate schedule set NAME --replica …" to choose another replica.',
      usesUp: true,
      play: async (stage) => {
        const { cluster } = stage;
        const left = cluster.replica(0);
        const leaving = cluster.replica(2);
        const set = (...args: string[]) => left.quorate(['schedule', 'set', 'often', ...args], { timeoutMs: 30_000 });
        const made = ['--every', '1s', '--kind', 'maintenance.compact', '--overlap', 'skip'];
        const wrong = await set(...made, '--replica', 'nosuch');
        if (wrong.code === 0 || !wrong.stderr.includes('nosuch'))
          throw new Error(`a name that nobody has is taken: ${wrong.stdout}`);
        expectSuccess('quorate schedule set', await set(...made, '--replica', leaving.name));
        const plan = await remove(left, leaving.name);
        if (!plan.includes('the schedule often')) throw new Error(`the plan does not name it: ${plan}`);
        const holds = async () =>
          (await cluster.status(left)).healthChecks.some(({ code }) => code === 'JOBS_WITHOUT_WORKER');
        await waitFor(holds, { ...WAIT, what: 'the condition' });
        expectSuccess('quorate schedule set', await set('--replica', left.name));
        await waitFor(async () => !(await holds()), { ...WAIT, what: 'the condition to end' });
        return 'The removal plan listed the schedule. The health check failed until the schedule was changed.';
      },
    },
  ],
});
