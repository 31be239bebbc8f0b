/** The serving replica dies or freezes: until the page shows the status of another one, and until its stream lives again. */
import type { Page } from '@playwright/test';
import type { Cluster } from '../harness/cluster';
import { servingReplica, signIn, withBenchPage } from './bench-browser';
import { type BenchPart, type Figure, figureBelow } from './part';
import { formatMs, median } from './stats';

const LIMIT_MS = 2_000;
const FAULTS = {
  'killed (SIGKILL)': (replica) => replica.killAll(),
  'frozen (SIGSTOP)': async (replica) => replica.pause(),
} as const satisfies Record<string, (replica: Cluster['replicas'][number]) => Promise<void>>;
type Fault = keyof typeof FAULTS;
type Move = { readonly answeredMs: number; readonly liveMs: number };

export const pageMoves: BenchPart = {
  name: 'moves',
  run: (context) =>
    withBenchPage(context, 'page moves to another replica', async ({ cluster, browser }) => {
      const { page } = await browser.openPage();
      await signIn(page, { cluster, at: cluster.replica(0).publicUrl });
      const figures: Figure[] = [];
      for (const fault of Object.keys(FAULTS) as Fault[]) {
        const moves: Move[] = [];
        for (let round = 1; round <= context.rounds; round += 1) {
          const move = await oneMove(page, cluster, fault);
          moves.push(move);
          context.say(
            `serving replica ${fault} ${round}/${context.rounds}: a call answered after ${formatMs(move.answeredMs)}, live after ${formatMs(move.liveMs)}`,
          );
        }
        figures.push(
          row(
            `serving replica ${fault} → a call of the page answered`,
            moves.map((move) => move.answeredMs),
          ),
          row(
            `serving replica ${fault} → its stream live again`,
            moves.map((move) => move.liveMs),
          ),
        );
      }
      return figures;
    }),
};

/** Held against the slowest: the promise is for every time. */
const row = (what: string, times: readonly number[]): Figure =>
  figureBelow(`${what}, slowest of ${times.length}`, Math.max(...times), {
    limit: LIMIT_MS,
    format: formatMs,
    note: `median ${formatMs(median(times))}`,
  });

const oneMove = async (page: Page, cluster: Cluster, fault: Fault): Promise<Move> => {
  const left = await servingReplica(page, cluster);
  const answered = page.waitForResponse(
    (response) =>
      response.status() === 200 &&
      response.url().includes('/trpc/') &&
      !response.url().includes('watch') &&
      !response.url().startsWith(left.publicUrl),
  );
  const answeredAt = answered.then(() => Date.now());
  const liveAt = watchLive(page, left.name);
  // Registered in the page before anything is done to the replica.
  await page.evaluate(() => undefined);
  const startedAt = Date.now();
  const gone = FAULTS[fault](left);
  const move = { answeredMs: (await answeredAt) - startedAt, liveMs: (await liveAt) - startedAt };
  await gone;
  if (left.isRunning()) left.resume();
  else left.start();
  await left.waitReady();
  await cluster.waitVoters(
    await servingReplica(page, cluster),
    cluster.replicas.map((replica) => replica.name),
  );
  return move;
};

/** The time of the first frame that names another replica and calls its stream live. */
const watchLive = (page: Page, leftName: string): Promise<number> =>
  page.evaluate(
    (name) =>
      new Promise<number>((resolve) => {
        const look = () => {
          const header = document.querySelector('header');
          const stream = header?.querySelector('[role="status"][aria-label="Live stream"]')?.textContent;
          const isElsewhere = /Served by/.test(header?.textContent ?? '') && !header?.textContent?.includes(name);
          if (stream === 'Live' && isElsewhere) resolve(performance.timeOrigin + performance.now());
          else requestAnimationFrame(look);
        };
        look();
      }),
    leftName,
  );
