/** One process of the benchmark: opens one contender, puts loads on it when it is told to, and counts what it runs. Ends with its parent. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Contender, Handler, Open, Role } from './contender';
import { openBullMq } from './contenders/bullmq';
import { openGraphile } from './contenders/graphile-worker';
import { openOurs, openRaw } from './contenders/ours';
import { openPgBoss } from './contenders/pg-boss';
import { type Load, preciseNow, runLoad } from './load';

const OPEN = {
  ours: openOurs,
  beside: openOurs,
  raw: openRaw,
  bullmq: openBullMq,
  'graphile-worker': openGraphile,
  'pg-boss': openPgBoss,
} satisfies Record<Role['contender'], Open>;

export type Ask =
  | { readonly kind: 'load'; readonly load: Load }
  | { readonly kind: 'look' }
  | { readonly kind: 'forget' }
  | { readonly kind: 'close' };
export type Seen = {
  readonly sent: number;
  readonly startedAt: number;
  readonly sentAt: number;
  readonly done: number;
  readonly lastAt: number;
  readonly pickUpMs: readonly number[];
  readonly peakRssBytes: number;
  readonly cpuMs: number;
};

const RSS_EVERY_MS = 100;
/** Times kept of single jobs; under load they tell nothing. */
const PICK_UPS = 2_000;

/** Serves the parent over the channel of the process. */
export const serveAsProcess = async (role: Role): Promise<void> => {
  const seen = { sent: 0, startedAt: 0, sentAt: 0, done: 0, lastAt: 0, pickUpMs: [] as number[], peakRssBytes: 0 };
  let cpu = process.cpuUsage();
  const handler: Handler = async ({ at }) => {
    const pickUpMs = preciseNow() - at;
    if (seen.pickUpMs.length < PICK_UPS) seen.pickUpMs.push(pickUpMs);
    if (role.jobMs > 0) await sleep(role.jobMs);
    seen.done += 1;
    seen.lastAt = preciseNow();
  };
  const queue = await OPEN[role.contender](role, handler);
  const watching = setInterval(() => {
    seen.peakRssBytes = Math.max(seen.peakRssBytes, process.memoryUsage.rss());
  }, RSS_EVERY_MS);
  const answer = (): Seen => {
    const { user, system } = process.cpuUsage(cpu);
    return { ...seen, cpuMs: (user + system) / 1_000 };
  };
  const forget = (): void => {
    Object.assign(seen, { sent: 0, startedAt: 0, sentAt: 0, done: 0, lastAt: 0, pickUpMs: [], peakRssBytes: 0 });
    cpu = process.cpuUsage();
  };
  const load = async (wish: Load): Promise<void> => {
    seen.startedAt = preciseNow();
    await runLoad(queue, wish, (jobs) => {
      seen.sent += jobs;
    });
    seen.sentAt = preciseNow();
  };
  process.on('message', (ask: Ask) => void obey(ask));
  const obey = async (ask: Ask): Promise<void> => {
    if (ask.kind === 'load') await load(ask.load);
    if (ask.kind === 'forget') forget();
    if (ask.kind === 'close') return end(queue, watching);
    process.send?.(answer());
  };
  process.on('disconnect', () => process.exit(1));
  process.send?.(answer());
};

const end = async (queue: Contender, watching: NodeJS.Timeout): Promise<void> => {
  clearInterval(watching);
  await Promise.race([queue.close().catch(() => undefined), sleep(5_000)]);
  process.exit(0);
};
