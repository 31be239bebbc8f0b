/** The processes of one contender, and one load on all of them: from the first call to the end of the last job. */
import { type ChildProcess, fork } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { percentile } from '../bench/stats';
import { childEnv } from '../harness/paths';
import type { Role } from './contender';
import { type Load, preciseNow } from './load';
import type { Ask, Seen } from './queue-process';
import { serversCpuMs } from './servers-cpu';

export type Measured = {
  readonly enqueuedPerSecond: number;
  /** From the first call to the end of the last job; null when nobody worked. */
  readonly endToEndPerSecond: number | null;
  readonly pickUpP50Ms: number;
  readonly pickUpP99Ms: number;
  /** Of the largest process. */
  readonly peakRssBytes: number;
  /** Of the processes that enqueue and work, and of the servers below them. */
  readonly cpuMicrosPerJob: number;
  readonly serverMicrosPerJob: number;
};

export type Team = {
  readonly measure: (load: Load) => Promise<Measured>;
  /** Jobs that were run for each second, while the workers have more than they can do. */
  readonly watch: (ms: number) => Promise<{ readonly donePerSecond: number; readonly peakRssBytes: number }>;
  /** What each process has seen so far. */
  readonly look: () => Promise<readonly Seen[]>;
  /** SIGKILL to all of them; resolves to when. */
  readonly kill: () => number;
  readonly close: () => Promise<void>;
};

/** Jobs that wait when the callers end may take this long. */
const DRAIN_MS = 600_000;

/** Starts one process for each role; they are ready when this resolves. */
export const startTeam = async (roles: readonly Role[]): Promise<Team> => {
  const members = roles.map((role) => startMember(role));
  const close = async (): Promise<void> => void (await Promise.all(members.map(({ end }) => end())));
  try {
    await Promise.all(members.map(({ ready }) => ready));
  } catch (error) {
    await close();
    throw error;
  }
  const all = (ask: Ask): Promise<readonly Seen[]> => Promise.all(members.map((member) => member.ask(ask)));
  const isWorking = roles.some(({ work }) => work);
  return {
    measure: async (load) => {
      await all({ kind: 'forget' });
      const serversMs = serversCpuMs();
      let seen: readonly Seen[] = await Promise.all(
        members.map(({ ask }, at) => ask({ kind: 'load', load: shareOf(load, members.length, at) })),
      );
      const deadline = performance.now() + DRAIN_MS;
      const left = (): number => sum(seen, ({ sent, done }) => sent - done);
      while (isWorking && left() > 0) {
        if (performance.now() > deadline) throw new Error(`${left()} jobs were taken and never run`);
        await sleep(20);
        seen = await all({ kind: 'look' });
      }
      return measuredOf(seen, isWorking, serversCpuMs() - serversMs);
    },
    watch: async (ms) => {
      await all({ kind: 'forget' });
      const startedAt = performance.now();
      await sleep(ms);
      const seen = await all({ kind: 'look' });
      const donePerSecond = (sum(seen, ({ done }) => done) / (performance.now() - startedAt)) * 1_000;
      return { donePerSecond, peakRssBytes: Math.max(...seen.map(({ peakRssBytes }) => peakRssBytes)) };
    },
    look: () => all({ kind: 'look' }),
    kill: () => {
      const at = preciseNow();
      for (const { kill } of members) kill();
      return at;
    },
    close,
  };
};

const shareOf = (load: Load, members: number, at: number): Load => {
  // In turn, not all at the same moment.
  if (load.kind === 'pick-up')
    return {
      ...load,
      jobs: Math.ceil(load.jobs / members),
      everyMs: load.everyMs * members,
      afterMs: load.everyMs * at,
    };
  const callers = Math.max(1, Math.round(load.callers / members));
  return load.kind === 'count' ? { ...load, callers, jobs: Math.ceil(load.jobs / members) } : { ...load, callers };
};

const sum = <T>(items: readonly T[], of: (item: T) => number): number =>
  items.reduce((total, item) => total + of(item), 0);

const measuredOf = (seen: readonly Seen[], isWorking: boolean, serversMs: number): Measured => {
  const startedAt = Math.min(...seen.map((one) => one.startedAt));
  const sent = sum(seen, (one) => one.sent);
  const done = sum(seen, (one) => one.done);
  const perSecond = (jobs: number, until: number): number => (jobs / (until - startedAt)) * 1_000;
  const pickUps = seen.flatMap(({ pickUpMs }) => pickUpMs);
  return {
    enqueuedPerSecond: perSecond(sent, Math.max(...seen.map(({ sentAt }) => sentAt))),
    endToEndPerSecond: isWorking ? perSecond(done, Math.max(...seen.map(({ lastAt }) => lastAt))) : null,
    pickUpP50Ms: percentile(pickUps, 0.5),
    pickUpP99Ms: percentile(pickUps, 0.99),
    peakRssBytes: Math.max(...seen.map(({ peakRssBytes }) => peakRssBytes)),
    cpuMicrosPerJob: (sum(seen, ({ cpuMs }) => cpuMs) * 1_000) / Math.max(1, sent),
    serverMicrosPerJob: (serversMs * 1_000) / Math.max(1, sent),
  };
};

type Member = {
  readonly ready: Promise<Seen>;
  readonly ask: (ask: Ask) => Promise<Seen>;
  readonly kill: () => void;
  readonly end: () => Promise<void>;
};

const startMember = (role: Role): Member => {
  const child = fork(fileURLToPath(new URL('./bench-jobs-process.mjs', import.meta.url)), [JSON.stringify(role)], {
    env: childEnv(),
  });
  child.setMaxListeners(0);
  const exited = new Promise<void>((resolve) => child.once('exit', () => resolve()));
  return {
    ready: nextAnswer(child, role),
    ask: (ask) => {
      const answer = nextAnswer(child, role);
      child.send(ask);
      return answer;
    },
    kill: () => void child.kill('SIGKILL'),
    end: async () => {
      if (child.connected) child.send({ kind: 'close' } satisfies Ask);
      const done = new AbortController();
      await Promise.race([exited, sleep(10_000, undefined, { signal: done.signal }).catch(() => undefined)]);
      done.abort();
      if (child.exitCode === null) child.kill('SIGKILL');
      await exited;
    },
  };
};

const nextAnswer = (child: ChildProcess, { contender }: Role): Promise<Seen> =>
  new Promise((resolve, reject) => {
    const onExit = (code: number | null): void => reject(new Error(`the process of ${contender} ended with ${code}`));
    child.once('exit', onExit);
    child.once('message', (seen: Seen) => {
      child.off('exit', onExit);
      resolve(seen);
    });
  });
