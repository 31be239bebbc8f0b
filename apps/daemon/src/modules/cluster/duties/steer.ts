/** What the leader does by itself: hands over when core says so, and ends maintenance whose time is over. Others only see whether they lead. */
import type { Duties } from '@quorate/core/cluster/duties';
import type { Member } from '@quorate/core/cluster/member';
import { reluctanceOf } from '@quorate/core/cluster/member-actions';
import { restartingNow } from '@quorate/core/cluster/safety';
import {
  isSlow,
  type Pace,
  planHandOver,
  SLOW_LOOKS,
  SLOW_REMEMBERED_MS,
} from '@quorate/core/cluster/steer-leadership';
import { isAppError } from '@quorate/core/errors/app-error';
import { runLoop } from '@quorate/kit/loop';
import type { Here } from '../../../platform/context';
import type { MembershipRoom } from '../membership/service';
import type { WithClusterStores } from '../stores';
import type { FitnessMeter } from './fitness';

export type SteerHere = Pick<Here, 'clock' | 'config' | 'etcd' | 'events' | 'logger' | 'observer' | 'signal'> &
  WithClusterStores;
export type SteerGiven = {
  readonly fitness: Pick<FitnessMeter, 'of' | 'own'>;
  /** Moves leadership from this member, with an event that holds the reason. */
  readonly handOver: MembershipRoom['handOverHere'];
};

/**
 * `reluctant`: it is to lead for less than a second, so it asks its etcd itself. `doubting`: the last look was slow. `again`: one quick answer does not end a
 * doubt, for a process that gets the processor in slices is quick whenever it is asked just before one.
 */
const LOOK_MS = { reluctant: 250, doubting: 500, again: 30, otherwise: 1_000 };

export const startSteering = (here: SteerHere, { fitness, handOver }: SteerGiven): void => {
  const { clock, observer } = here;
  const paces = createPaces(here, fitness);
  const steady = createSteadiness(here);
  const selfNow = () => observer.feed.get().members.find(({ isSelf }) => isSelf);
  const isReluctant = (self: Member | undefined): boolean => self !== undefined && reluctanceOf(self) > 0;
  /** What its etcd said last, while that was that it leads. */
  let led: ReturnType<typeof observer.etcdStatus> = null;
  /** One that is too slow to say so is taken to lead still, and to have written. */
  const ask = (signal: AbortSignal) =>
    here.etcd
      .status({ signal })
      .catch((error: unknown) =>
        led !== null && isAppError(error, 'TIMEOUT') ? { ...led, raftIndex: led.raftIndex + 1n } : null,
      );

  const run = async (signal: AbortSignal): Promise<void> => {
    const self = selfNow();
    // The observer gives an etcd up that is very slow.
    const seen = isReluctant(self) ? null : observer.etcdStatus();
    const status = seen ?? (isReluctant(self) || led !== null ? await ask(signal) : null);
    led = status !== null && status.leaderId === status.memberId ? status : null;
    if (self === undefined || status === null || led === null) {
      paces.forget();
      return steady.forget();
    }
    const members = observer.feed.get().members.map((member) => ({ ...member, isLeader: member.isSelf }));
    const measured = await paces.look({ members, raftIndex: status.raftIndex }, signal);
    const wish = planHandOver({
      nowMs: clock.now(),
      self,
      members,
      duties: observer.duties(),
      preferredSteadyMs: steady.ofPreferred(members),
      ...measured,
    });
    if (wish === null) return endOverdue(here, signal);
    steady.forget();
    await handOver({ to: wish.to, reason: wish.reason }, signal);
    paces.forget();
    if (wish.wasSlow)
      await here.stores.duties.change(async (duties) => ({ duties: withSlow(duties, self.name, clock.now()) }), signal);
  };
  runLoop({
    name: 'leadership',
    everyMs: () => (isReluctant(selfNow()) ? LOOK_MS.reluctant : paces.restMs()),
    backoff: { baseMs: LOOK_MS.reluctant, maxMs: 5_000 },
    signal: here.signal,
    logger: here.logger.child({ component: 'replica-maintenance' }),
    run,
  });
};

/** The own pace is measured while something is written, that of the others only when the own is slow: a quiet cluster costs nothing. */
const createPaces = ({ clock, config }: SteerHere, fitness: SteerGiven['fitness']) => {
  let ownPaces: readonly Pace[] = [];
  let tookMs = 0;
  let seenIndex: bigint | null = null;
  const isDoubting = (): boolean => ownPaces.length > 0 && ownPaces.length < SLOW_LOOKS;
  /** Null: it is not slow. */
  const slowPace = async (signal: AbortSignal): Promise<Pace | null> => {
    const askedAt = clock.monotonic();
    const own = await fitness.own(signal).catch((error: unknown): Pace => {
      if (!isAppError(error, 'TIMEOUT')) throw error;
      return { fsyncMs: ownPaces.at(-1)?.fsyncMs ?? 0, answerMs: clock.monotonic() - askedAt };
    });
    return isSlow(own, config.membership.slow_leader) ? own : null;
  };
  return {
    /** Until the next look. */
    restMs: () => (isDoubting() ? Math.max(0, LOOK_MS.doubting - tookMs) : LOOK_MS.otherwise),
    forget: () => {
      ownPaces = [];
    },
    look: async (
      { members, raftIndex }: { readonly members: readonly Member[]; readonly raftIndex: bigint },
      signal: AbortSignal,
    ) => {
      const others = members.filter(({ isSelf, role, phase }) => !isSelf && role === 'voter' && phase === 'ready');
      const isDue = others.length > 0 && (raftIndex !== seenIndex || isDoubting());
      seenIndex = raftIndex;
      const startedAt = clock.monotonic();
      let slow = isDue ? await slowPace(signal) : null;
      if (isDue && slow === null && ownPaces.length > 0)
        slow = await clock.sleep(LOOK_MS.again, signal).then(() => slowPace(signal));
      tookMs = clock.monotonic() - startedAt;
      ownPaces = slow === null ? [] : [...ownPaces, slow].slice(-SLOW_LOOKS);
      const told = ownPaces.length === 0 ? [] : [...(await fitness.of(others, signal))];
      return { ownPaces, paces: new Map<string, Pace>(told.filter(([, { isServing }]) => isServing)) };
    },
  };
};

/** Since when each other voter has been well, as this leader saw it. */
const createSteadiness = ({ clock, config, observer }: SteerHere) => {
  const since = new Map<string, number>();
  const isWell = ({ id, lagEntries }: Member): boolean => {
    const heard = observer.heard(id);
    return (
      heard?.isFresh === true &&
      heard.status.programs?.isServing !== false &&
      (lagEntries ?? 0) <= config.membership.promote_max_lag
    );
  };
  return {
    forget: () => since.clear(),
    ofPreferred: (members: readonly Member[]): number => {
      const nowMs = clock.monotonic();
      for (const member of members) {
        if (isWell(member)) since.set(member.id, since.get(member.id) ?? nowMs);
        else since.delete(member.id);
      }
      const sinceMs = since.get(members.find(({ leadership }) => leadership === 'preferred')?.id ?? '');
      return sinceMs === undefined || restartingNow(observer.feed.get().healthChecks).length > 0 ? 0 : nowMs - sinceMs;
    },
  };
};

const withSlow = (duties: Duties, name: string, atMs: number): Duties => ({
  ...duties,
  slow: [
    ...duties.slow.filter((one) => one.name !== name && atMs - one.atMs < SLOW_REMEMBERED_MS),
    { name, atMs: Math.round(atMs) },
  ],
});

/** A mark holds by its time alone; this only tells of its end, once. */
const endOverdue = async ({ clock, events, observer, stores }: SteerHere, signal: AbortSignal): Promise<void> => {
  const isOver = ({ untilMs }: Duties['maintenance'][number]): boolean => untilMs <= clock.now();
  if (!observer.duties().maintenance.some(isOver)) return;
  await stores.duties.change(async (duties) => {
    const over = duties.maintenance.filter(isOver);
    if (over.length === 0) return null;
    const told = over.map(({ name }) =>
      events.toPut(
        { type: 'member.maintenance-ended', subject: name, detail: 'The maintenance period expired' },
        signal,
      ),
    );
    return {
      duties: { ...duties, maintenance: duties.maintenance.filter((mark) => !over.includes(mark)) },
      besides: await Promise.all(told),
    };
  }, signal);
};
