/** How this replica is right now, and how the other voters say that they are: asked at the moment that it matters, never remembered. */
import type { Member } from '@quorate/core/cluster/member';
import { type Fitness, FitnessSchema } from '@quorate/core/cluster/safety';
import type { EtcdMetrics } from '@quorate/etcd/parse-metrics';
import { withTimeout } from '@quorate/kit/abort';
import type { Here } from '../../../platform/context';

export type FitnessHere = Pick<Here, 'client' | 'clock' | 'etcd' | 'isServing'> & {
  readonly readMetrics: (signal: AbortSignal) => Promise<EtcdMetrics>;
};

/** A starved etcd is to be measured, not given up. */
const OWN_MS = 3_000;
/** By then it is known that it is slow. */
const FIGURES_MS = 400;
/** Who takes longer is of no use in a fail-over. */
const ASK_MS = 1_000;

export const createFitness = (
  { client, clock, etcd, isServing, readMetrics }: FitnessHere,
  isStopping: () => boolean,
) => {
  let before: EtcdMetrics['fsync'] = { count: 0, sumSeconds: 0 };
  let fsyncMs = 0;
  let leaving = 0;

  /** Of the writes since it was asked last; as it was, while the one that is under way has not ended. */
  const noteFsync = ({ fsync }: EtcdMetrics): void => {
    const since = fsync.count < before.count ? { count: 0, sumSeconds: 0 } : before;
    if (fsync.count > since.count)
      fsyncMs = Math.max(0, (1_000 * (fsync.sumSeconds - since.sumSeconds)) / (fsync.count - since.count));
    before = fsync;
  };

  /** Throws what etcd does. */
  const own = async (signal: AbortSignal): Promise<Fitness> => {
    const startedAt = clock.monotonic();
    // A member that gets a share of a processor answers at once while it has it: the page of its figures takes more than one share.
    const figures = readMetrics(withTimeout(signal, FIGURES_MS)).then(noteFsync, () => undefined);
    const [status] = await Promise.all([etcd.status({ signal, timeoutMs: OWN_MS }), figures]);
    return {
      memberId: status.memberId.toString(16),
      isServing: isServing() && !isStopping() && leaving === 0,
      raftAppliedIndex: status.raftAppliedIndex.toString(),
      fsyncMs,
      answerMs: clock.monotonic() - startedAt,
    };
  };

  const ask = ({ isSelf, replicaUrl }: Member, signal: AbortSignal): Promise<Fitness> =>
    isSelf
      ? own(signal)
      : client().call({
          url: replicaUrl ?? '',
          method: 'GET',
          path: '/v1/replica/fitness',
          schema: FitnessSchema,
          signal,
          timeoutMs: ASK_MS,
        });

  return {
    own,
    /** By id; without those that do not answer. */
    of: async (members: readonly Member[], signal: AbortSignal): Promise<ReadonlyMap<string, Fitness>> => {
      const answers = await Promise.allSettled(members.map((member) => ask(member, signal)));
      signal.throwIfAborted();
      return new Map(
        answers.flatMap((answer) =>
          answer.status === 'fulfilled' ? [[answer.value.memberId, answer.value] as const] : [],
        ),
      );
    },
    /** From now on nobody counts on this replica, until what is returned is called. */
    leave: (): (() => void) => {
      leaving += 1;
      return () => {
        leaving -= 1;
      };
    },
  };
};
export type FitnessMeter = ReturnType<typeof createFitness>;
