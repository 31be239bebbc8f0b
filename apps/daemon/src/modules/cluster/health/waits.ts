/** What waits for somebody: work that only one replica may do, and replicas that ask to come back. Known at any moment, as of the last look. */
import type { BoundWork } from '@quorate/core/jobs/waits-for';
import type { RejoinRow } from '@quorate/core/join/rejoin';
import { runLoop } from '@quorate/kit/loop';
import type { Here } from '../../../platform/context';
import type { SchedulesStore } from '../../jobs/schedules/store';
import { createQueuesReader, type QueueCounts } from '../../jobs/store/read-store';
import { readCrew } from '../../jobs/store/worker-store';
import type { WithJobsStores } from '../../jobs/stores';
import type { WithClusterStores } from '../stores';

export type WaitsDeps = {
  readonly schedules: Pick<SchedulesStore, 'follow'>;
  readonly queues: (signal: AbortSignal) => Promise<readonly QueueCounts[]>;
  readonly rejoins: (signal: AbortSignal) => Promise<readonly RejoinRow[]>;
  /** Kinds that some worker from outside runs. */
  readonly takenKinds: (signal: AbortSignal) => Promise<ReadonlySet<string>>;
};

export type Waits = {
  /** Kinds of ready jobs that no worker takes; with a name, of that queue. */
  readonly idleKinds: (queue?: string) => readonly string[];
  /** By replica, whether that is a member or not; and by kind, where no worker takes it for a while. */
  readonly boundWork: () => readonly BoundWork[];
  /** Everything that is to run at some time. */
  readonly all: () => { readonly schedules: number; readonly jobs: number };
  /** Replicas about which nobody has decided. */
  readonly rejoins: () => readonly Pick<RejoinRow, 'name' | 'reason' | 'askedAtMs'>[];
  /** Hears of schedules until the signal aborts. Throws as a watch does: follow anew. */
  readonly follow: (signal: AbortSignal) => Promise<void>;
  readonly look: (signal: AbortSignal) => Promise<void>;
};

const WAITING = ['queued', 'scheduled', 'retrying'] as const;
/** Looks in a row after which a kind that nobody takes is worth a word: its worker may only be restarting. */
const IDLE_LOOKS = 4;
/** Between looks at what waits for one replica alone; of schedules a watch tells. */
const LOOK_EVERY_MS = 10_000;
const FOLLOW_AGAIN_MS = 1_000;

export const createWaits = (deps: WaitsDeps): Waits => {
  /** Names of schedules that are not paused → of the replica that each is for, if it names one. */
  const scheduled = new Map<string, string | null>();
  let waiting = 0;
  let jobs: ReadonlyMap<string, number> = new Map();
  let rejoins: readonly RejoinRow[] = [];
  let idle: ReadonlyMap<string, { readonly jobs: number; readonly queues: readonly string[]; readonly looks: number }> =
    new Map();
  const lookForIdle = async (queues: readonly QueueCounts[], signal: AbortSignal): Promise<void> => {
    const ready = queues.filter(({ record, counts }) => record.kind !== undefined && counts.queued > 0);
    const taken = ready.length === 0 ? new Set<string>() : await deps.takenKinds(signal);
    const kinds = new Set(
      ready.flatMap(({ record: { kind } }) => (kind === undefined || taken.has(kind) ? [] : [kind])),
    );
    idle = new Map(
      [...kinds].sort().map((kind) => {
        const own = ready.filter(({ record }) => record.kind === kind);
        const jobs = own.reduce((sum, { counts }) => sum + counts.queued, 0);
        return [kind, { jobs, queues: own.map(({ record }) => record.name), looks: (idle.get(kind)?.looks ?? 0) + 1 }];
      }),
    );
  };
  return {
    idleKinds: (queue) =>
      [...idle].flatMap(([kind, { queues }]) => (queue === undefined || queues.includes(queue) ? [kind] : [])),
    boundWork: () => [
      ...[...new Set([...scheduled.values(), ...jobs.keys()])]
        .filter((replica) => replica !== null)
        .toSorted()
        .map((replica) => ({
          replica,
          schedules: [...scheduled].flatMap(([name, one]) => (one === replica ? [name] : [])).sort(),
          waitingJobs: jobs.get(replica) ?? 0,
        })),
      ...[...idle].flatMap(([kind, { jobs: waitingJobs, looks }]) =>
        looks < IDLE_LOOKS ? [] : [{ replica: '', kind, schedules: [], waitingJobs }],
      ),
    ],
    all: () => ({ schedules: scheduled.size, jobs: waiting }),
    rejoins: () => rejoins,
    follow: async (signal) => {
      scheduled.clear();
      for await (const { name, found } of deps.schedules.follow(signal)) {
        const row = found?.stored?.value;
        if (row === undefined || row.isPaused) scheduled.delete(name);
        else scheduled.set(name, row.job.replica ?? null);
      }
    },
    look: async (signal) => {
      const [queues, rows] = await Promise.all([deps.queues(signal), deps.rejoins(signal)]);
      waiting = queues.reduce((sum, { counts }) => sum + waitingIn(counts), 0);
      jobs = waitingByReplica(queues);
      rejoins = rows.filter(({ state }) => state === 'waiting');
      await lookForIdle(queues, signal);
    },
  };
};

const waitingIn = (counts: QueueCounts['counts']): number => WAITING.reduce((sum, phase) => sum + counts[phase], 0);

const waitingByReplica = (queues: readonly QueueCounts[]): ReadonlyMap<string, number> => {
  const sums = new Map<string, number>();
  for (const { record, counts } of queues) {
    const waiting = waitingIn(counts);
    if (record.replica !== undefined && waiting > 0)
      sums.set(record.replica, (sums.get(record.replica) ?? 0) + waiting);
  }
  return sums;
};

/** Knows nothing until it is followed. */
export const openWaits = ({ etcd, stores }: Pick<Here, 'etcd'> & WithClusterStores & WithJobsStores): Waits =>
  createWaits({
    schedules: stores.schedules,
    queues: createQueuesReader(etcd),
    rejoins: (signal) => stores.rejoins.list({ signal }),
    takenKinds: async (signal) => (await readCrew(etcd, signal)).kinds,
  });

/** Looks from now on; ends with this run. */
export const followWaits = ({
  logger,
  observer,
  signal,
  waits,
}: Pick<Here, 'logger' | 'observer' | 'signal'> & { readonly waits: Waits }): void => {
  // Looks at kinds that nobody takes are counted.
  const calm = () => (waits.idleKinds().length > 0 ? null : observer.calm());
  runLoop({ name: 'pending work check', everyMs: LOOK_EVERY_MS, calm, signal, logger, run: waits.look });
  runLoop({ name: 'replica-bound schedules', everyMs: FOLLOW_AGAIN_MS, signal, logger, run: waits.follow });
};
